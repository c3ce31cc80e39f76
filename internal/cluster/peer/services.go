package peer

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/session"
	"github.com/supervisord/supervisord/internal/state"
)

// Services holds the components that serve calls from other daemons. All calls
// must be safe for concurrent use. Leader-only calls return an
// exchange.NotLeaderError on other hosts.
type Services struct {
	Log       Log
	Members   Members
	Telemetry Telemetry
	Leader    Leader
	// Tasks, Data and Certs are nil on a host that does not provide them.
	Tasks    Tasks
	Data     Data
	Images   Images
	Adoption Adoption
	Certs    Certs
	Logs     Logs
	Cache    Cache
	// History is nil on a host that records no history.
	History History
	// Frames is nil on a host that does not provide the leader's frames.
	Frames Frames
	// Project and SavedLogs may be nil.
	Project   Project
	SavedLogs SavedLogs
	// Checks, Migrations and Owners may be nil.
	Checks     Checks
	Migrations Migrations
	Owners     Owners
	// Registry, Gauge and LongRequests may be nil.
	Registry     Registry
	Gauge        Gauge
	LongRequests LongRequests
	// Lender and Checksummer may be nil.
	Lender      Lender
	Checksummer Checksummer
	// Files serves the files of sites below PathFiles. It may be nil.
	Files http.Handler
}

// Log is the Raft log.
type Log interface {
	// Accept commits a proposal encoded by package state. It uses this host's
	// time, because the proposer's clock may be wrong.
	Accept(ctx context.Context, proposal []byte) (exchange.Receipt, error)
	// Standing returns the status of this host's Raft log.
	Standing(ctx context.Context) (exchange.Standing, error)
}

// Members manages the Raft membership.
type Members interface {
	// Enter adds a server to the cluster or updates its address.
	Enter(ctx context.Context, e exchange.Entry) error
}

// Telemetry provides a host's measurements.
type Telemetry interface {
	// Recall returns the frames of this host's own instances for the given
	// span.
	Recall(ctx context.Context, span time.Duration) (exchange.Memory, error)
	// Points returns the recorded usage of an instance on this host.
	Points(ctx context.Context, q exchange.PointsQuery) ([]exchange.Point, error)
}

// Leader handles the calls to the leader.
type Leader interface {
	// Report records another host's measurements.
	Report(ctx context.Context, r exchange.Report) error
	// Round returns the latest planning round.
	Round(ctx context.Context) (exchange.Round, error)
}

// Frames provides the leader's frames to the hosts that may succeed it.
type Frames interface {
	// After returns the frames that are newer than the time in newest for their
	// service. It may omit services to limit the size of the result.
	After(ctx context.Context, newest map[string]time.Time) (exchange.Memory, error)
}

// Tasks provides a host's one-off tasks.
type Tasks interface {
	// Progress returns the progress of this host's tasks.
	Progress() []exchange.TaskProgress
}

// Data provides the data that services store on a host.
type Data interface {
	// Send writes a service's data for a task of the requesting host,
	// identified by its server ID.
	Send(ctx context.Context, server string, o exchange.DataOrder, to io.Writer) error
}

// Images provides a host's Docker images.
type Images interface {
	// Fetch ensures that an image is on this host.
	Fetch(ctx context.Context, image string) error
	// Save writes a local image for another host.
	Save(ctx context.Context, image string, to io.Writer) error
	// Pulls returns the progress of this host's image pulls.
	Pulls() []exchange.ImagePull
}

// Adoption finds containers that could be adopted.
type Adoption interface {
	// Here returns this host's candidates: the containers of the spec's docker
	// compose project, and the named containers with their services.
	Here(ctx context.Context, named map[string]string) ([]state.Candidate, error)
}

// Certs provides certificate operations and the keys that seal secrets.
type Certs interface {
	// Key returns a key that seals secrets in the state, on behalf of another
	// host that lacks it.
	Key(ctx context.Context, id string) ([]byte, error)
	// Rehearse places trial orders from this host.
	Rehearse(ctx context.Context, names []string) (exchange.Rehearsal, error)
}

// Logs provides the logs of this host's instances, and operator sessions in
// them.
type Logs interface {
	// Logs writes the log of an instance.
	Logs(ctx context.Context, q exchange.LogQuery, stdout, stderr io.Writer) error
	// Session runs a command in an instance, or copies files.
	Session(ctx context.Context, o session.Order, in <-chan session.Frame, out *session.Writer) (code int, err error)
}

// Cache is nginx's response cache.
type Cache interface {
	// Purge removes cached responses and returns the number removed.
	Purge(ctx context.Context, o exchange.PurgeOrder) (int, error)
}
