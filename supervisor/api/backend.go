package api

import (
	"context"
	"io"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/session"
	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/observe/series"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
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
	Local() Local
	// Reports returns the latest health reports, newest last.
	Reports() []HealthReport
}

// InstanceBackend provides access to instances on any host.
type InstanceBackend interface {
	// Points returns the recorded usage of an instance, oldest first.
	Points(ctx context.Context, q PointsQuery) ([]Point, error)
	// Logs writes the log of an instance's container to its end or, if the
	// query follows the log, until the context is done.
	Logs(ctx context.Context, q LogQuery, stdout, stderr io.Writer) error
	// Session runs a command in the instance with the given ID, or copies files
	// to or from it. It returns the exit code.
	Session(ctx context.Context, o session.Order, in <-chan session.Frame, out *session.Writer) (code int, err error)
}

// ReleaseBackend deploys compose files.
type ReleaseBackend interface {
	// Deploy runs the preflight checks and then applies a compose file or
	// starts it as a canary.
	Deploy(ctx context.Context, d Deploy) (exchange.Deployment, error)
	// Reachable returns an error if a rollback to revision is impossible
	// because a host lacks one of its images and cannot get it, or because
	// the image of a database cannot open its data.
	Reachable(ctx context.Context, revision uint64) error
	// HaveImages ensures that every host that may run the services has their
	// images.
	HaveImages(ctx context.Context, services []string) error
	// AllPulls returns the progress of image pulls on all hosts.
	AllPulls(ctx context.Context) []ImagePull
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
	BeginTask(ctx context.Context, o TaskOrder) (state.Task, error)
	// TaskProgress returns the progress of a host's tasks.
	TaskProgress(ctx context.Context, host string) []TaskProgress
}

// CertBackend handles private keys and CAs.
type CertBackend interface {
	// ImportCertificate validates an operator-supplied certificate for a
	// hostname and installs it on all hosts.
	ImportCertificate(ctx context.Context, name string, cert, key []byte) error
	// Rehearse places test orders from each host.
	Rehearse(ctx context.Context, names []string) ([]Rehearsal, error)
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
	NewToken(ctx context.Context, ttl time.Duration, hosts int) (NewToken, error)
}

// Local is one host's view of itself and of the last planning round.
type Local struct {
	Host      string    `json:"host"`
	Version   string    `json:"version"`
	StartedAt time.Time `json:"started_at"`
	Raft      Raft      `json:"raft"`
	// Decisions holds the latest autoscaling decision for each service,
	// including those that change nothing. Pending maps a service to the reason
	// why its desired instances are not placed. Both come from the leader.
	Decisions map[string]autoscale.Decision `json:"decisions"`
	Pending   map[string]string             `json:"pending"`
	// Pool is the leader's latest decision for the host pool, if any.
	Pool *plan.PoolDecision `json:"pool,omitempty"`
	// Verdicts holds the leader's canary verdict for each service.
	Verdicts map[string]Verdict `json:"verdicts,omitempty"`
	// Samples maps an instance ID to its latest sample.
	Samples map[string]autoscale.Sample `json:"samples"`
	Machine Machine                     `json:"machine"`
	// LastRound is when the loop last completed a round.
	LastRound time.Time `json:"last_round"`
	// Memory describes each service's memory usage according to the recorded
	// history.
	Memory map[string]capacity.Memory `json:"memory,omitempty"`
	// FullAt is when the hosts will run out of CPU at the current growth rate,
	// or zero if that is not foreseeable.
	FullAt time.Time `json:"full_at,omitzero"`
	// Skew maps each host to how far its clock is ahead of the cluster time.
	Skew map[string]time.Duration `json:"skew"`
	// Facts holds each host's view of its own health. This host's facts are
	// rebuilt from its reports, links and machine data, which are newer.
	Facts map[string]problems.Facts `json:"-"`
	// FailingRoutes lists the routes that have been failing since a release.
	FailingRoutes []traffic.Finding `json:"-"`
	// Connections lists the usage of each database's connections.
	Connections []plan.ConnectionUsage `json:"-"`
	// Stalled is the reason why this host's loop counts as stuck, or empty if
	// it does not.
	Stalled string `json:"stalled,omitempty"`
	// Receivers holds the delivery status of the notification receivers while
	// this host is the leader.
	Receivers []Receiver `json:"receivers,omitempty"`
	// Metrics maps a service to the reason why its application metric cannot be
	// read on this host.
	Metrics map[string]string `json:"metrics,omitempty"`
	// Names maps a service to the reason why its load balancer does not work on this host.
	Names map[string]string `json:"names,omitempty"`
	// Links holds the traffic of this host's relays by service.
	Links []Link `json:"links,omitempty"`
	// Traffic maps each service to the responses of this host's nginx to its
	// clients since the daemon started.
	Traffic map[string]accesslog.Counts `json:"traffic,omitempty"`
	// Databases lists the monitored databases of all hosts.
	Databases []Database `json:"databases,omitempty"`
	// Members lists the Raft servers.
	Members []Member `json:"members"`
	// Connected is false while this host is partitioned. No leader is known
	// then, and the state may be stale.
	Connected bool `json:"connected"`
}

// Link is the traffic that a relay carries between this host and the others.
type Link struct {
	// Service is the remote service that this host's instances use. It is empty
	// for all inbound traffic from other hosts.
	Service string `json:"service,omitempty"`
	// Open is the current number of connections. Total and Failed count since
	// the relay started.
	Open   int64 `json:"open"`
	Total  int64 `json:"total"`
	Failed int64 `json:"failed"`
	// Sent and Received are bytes to and from the other hosts.
	Sent     int64 `json:"sent"`
	Received int64 `json:"received"`
	// ConnectP95 is the 95th percentile of recent connect times, in seconds.
	ConnectP95 float64 `json:"connect_p95,omitempty"`
	// Problem is the reason why no connection can be made, or empty if some
	// can.
	Problem string `json:"problem,omitempty"`
}

// Member is one Raft server.
type Member struct {
	Server  string `json:"server"`
	Address string `json:"address"`
	Voter   bool   `json:"voter"`
}

// NewToken is a newly created join token. Its text is shown only once.
type NewToken struct {
	ID      string    `json:"id"`
	Token   string    `json:"token"`
	Address string    `json:"address"`
	Expires time.Time `json:"expires"`
}

// Types that are also exchanged between hosts.
type (
	Raft         = exchange.Raft
	Machine      = exchange.Machine
	Database     = exchange.Database
	HealthReport = exchange.HealthReport
	Component    = exchange.Component
	Point        = exchange.Point
	PointsQuery  = exchange.PointsQuery
	LogQuery     = exchange.LogQuery
	TaskProgress = exchange.TaskProgress
	TaskOrder    = exchange.TaskOrder
	Deploy       = exchange.Deploy
	ImagePull    = exchange.ImagePull
	ImageLayer   = exchange.ImageLayer
	Rehearsal    = exchange.HostRehearsal
	Verdict      = plan.Verdict
	Receiver     = exchange.Receiver
)

// Health states, from best to worst.
const (
	Healthy   = exchange.Healthy
	Degraded  = exchange.Degraded
	Unhealthy = exchange.Unhealthy
)

// Phases of an image layer.
const (
	LayerWaiting     = exchange.LayerWaiting
	LayerDownloading = exchange.LayerDownloading
	LayerUnpacking   = exchange.LayerUnpacking
	LayerComplete    = exchange.LayerComplete
	LayerPresent     = exchange.LayerPresent
)
