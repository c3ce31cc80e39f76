package server

import (
	"context"
	"io"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/session"
	"github.com/supervisord/supervisord/internal/observe/series"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Backend is the API's view of the daemon, with one interface per group of
// calls. All methods are safe for concurrent use. They return an *Error to
// describe a problem with the request.
type Backend struct {
	ClusterBackend
	HostBackend
	InstanceBackend
	ReleaseBackend
	AdoptionBackend
	TaskBackend
	CertBackend
	TokenBackend
	CacheBackend
	HistoryBackend
	NotifyBackend
	ReadinessBackend
	// UploadBackend, PreviewBackend, LocationBackend, ProjectBackend and MigrationBackend may be nil.
	UploadBackend
	PreviewBackend
	LocationBackend
	ProjectBackend
	MigrationBackend
	// HelperBackend is nil if the host has no helper containers.
	HelperBackend
}

// HistoryBackend provides the history recorded by all hosts.
type HistoryBackend = series.Backend

// ClusterBackend provides the replicated state.
type ClusterBackend interface {
	// Current returns the state and a channel that is closed when it changes.
	Current() (state.Cluster, <-chan struct{})
	// Propose commits the commands together. It returns a state.Refusals if
	// some were rejected. After any other error, nothing is known to be
	// committed.
	Propose(ctx context.Context, cmds ...state.Command) error
}

// HostBackend provides this host's unreplicated data. Its methods never wait
// for another host.
type HostBackend interface {
	Local() api.Local
	// Reports returns the latest health reports, newest last.
	Reports() []api.HealthReport
}

// InstanceBackend provides access to instances on any host.
type InstanceBackend interface {
	// Points returns the recorded usage of an instance, oldest first.
	Points(ctx context.Context, q api.PointsQuery) ([]api.Point, error)
	// Logs writes the log of an instance's container to its end or, if the
	// query follows the log, until the context is done.
	Logs(ctx context.Context, q api.LogQuery, stdout, stderr io.Writer) error
	// Session runs a command in the instance with the given ID, or copies files
	// to or from it. It returns the exit code.
	Session(ctx context.Context, o session.Order, in <-chan session.Frame, out *session.Writer) (code int, err error)
}

// ReleaseBackend deploys compose files.
type ReleaseBackend interface {
	// Deploy runs the preflight checks and then applies a compose file or
	// starts it as a canary.
	Deploy(ctx context.Context, d api.Deploy) (exchange.Deployment, error)
	// Reachable returns an error if a rollback to revision is impossible
	// because a host lacks one of its images and cannot get it, or because
	// the image of a database cannot open its data.
	Reachable(ctx context.Context, revision uint64) error
	// HaveImages ensures that every host that may run the services has their
	// images.
	HaveImages(ctx context.Context, services []string) error
	// AllPulls returns the progress of image pulls on all hosts.
	AllPulls(ctx context.Context) []api.ImagePull
	// SetAutoscale edits a service's x-autoscale in the text of the compose file.
	SetAutoscale(text []byte, service string, values map[string]string) ([]byte, error)
}

// AdoptionBackend finds the containers of other tools.
type AdoptionBackend interface {
	// All returns the containers on all hosts that could be adopted: those that
	// docker compose runs for the spec's project, and those in named, which
	// maps "NAME" or "HOST/NAME" to a service.
	All(ctx context.Context, named map[string]string) ([]state.Candidate, error)
}

// TaskBackend runs one-off tasks on hosts: backups, restore tests and restores.
type TaskBackend interface {
	BeginTask(ctx context.Context, o api.TaskOrder) (state.Task, error)
	// TaskProgress returns the progress of a host's tasks.
	TaskProgress(ctx context.Context, host string) []api.TaskProgress
}

// CertBackend handles private keys and CAs.
type CertBackend interface {
	// ImportCertificate validates an operator-supplied certificate for a
	// hostname and installs it on all hosts.
	ImportCertificate(ctx context.Context, name string, cert, key []byte) error
	// Rehearse places test orders from each host.
	Rehearse(ctx context.Context, names []string) ([]api.Rehearsal, error)
}

// CacheBackend manages nginx's response cache.
type CacheBackend interface {
	// PurgeCache removes a service's cached responses on every host: all of
	// them, those for one path, or those below a path that ends with a slash.
	PurgeCache(ctx context.Context, service, path string) ([]exchange.Purged, error)
}

// NotifyBackend sends notifications.
type NotifyBackend interface {
	// TestNotifications sends a test notification from this host to a receiver,
	// or to all if name is empty. It returns the error for each receiver, which
	// is nil on success.
	TestNotifications(ctx context.Context, name string) (map[string]error, error)
}

// TokenBackend lets other hosts join.
type TokenBackend interface {
	// NewToken creates a join token for the given number of hosts, and returns
	// it with the address to join. It returns ErrClosedCluster if the cluster
	// does not accept hosts.
	NewToken(ctx context.Context, ttl time.Duration, hosts int) (api.NewToken, error)
}
