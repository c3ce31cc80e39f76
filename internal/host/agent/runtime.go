package agent

import (
	"context"
	"errors"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Watcher observes this cluster's containers.
type Watcher interface {
	// List returns this cluster's containers in any state, sorted by ID. The
	// entry for a container that has just changed may be stale.
	List(ctx context.Context) ([]Container, error)
	// Inspect returns the current state of a container. It returns
	// ErrNoContainer if the container does not exist or is not ours.
	Inspect(ctx context.Context, id string) (Container, error)
	// Watch calls f for each event, in order and from one goroutine, until the
	// context is done or the stream breaks, and returns the cause. The first
	// event is always Connected. No events are missed after it, so the caller
	// should then list once to catch up.
	Watch(ctx context.Context, f func(Event)) error
}

// Runtime is this host's Docker. All methods are safe for concurrent use,
// return when their context is done, and touch only containers that have this
// cluster's ID or are adopted according to the state.
type Runtime interface {
	// Launch creates and starts a container, first removing any leftover of
	// ours with the same name. On error it leaves nothing behind, and returns
	// ErrPortTaken, ErrNameTaken or ErrNoImage if applicable.
	Launch(ctx context.Context, l Launch) (Container, error)
	// Start starts a stopped container. It does nothing if the container is
	// running.
	Start(ctx context.Context, id string) error
	// Stop sends the container's stop signal, kills it after grace, and returns
	// when it has exited. It succeeds if the container does not exist.
	Stop(ctx context.Context, id string, grace time.Duration) error
	// Remove deletes a container and its scratch volumes, killing it if it is
	// running. Volumes that may hold data stay. A missing container is not an error.
	Remove(ctx context.Context, id string) error
	// SetRestart sets a container's restart policy, in Docker's format. It
	// returns ErrNoContainer if the container does not exist or is not ours.
	SetRestart(ctx context.Context, id, policy string) error
}

// Resources creates the missing networks and volumes of a spec. Existing ones
// are left unchanged, and a missing external one is an error.
type Resources interface {
	Prepare(ctx context.Context, spec state.Spec) error
}

// Limiter changes the limits of running containers.
type Limiter interface {
	// Limit applies a definition's limits and returns the updated container. If
	// they cannot be changed while the container runs, it returns
	// ErrCannotResize and the previous limits remain.
	Limit(ctx context.Context, id string, to state.Resources) (Container, error)
}

// Tailer reads the end of a container's log.
type Tailer interface {
	// Tail returns the last n lines, oldest first, stdout and stderr merged.
	Tail(ctx context.Context, id string, n int) ([]string, error)
}

// Errors that a Runtime wraps.
var (
	ErrNoContainer  = errors.New("no such container")
	ErrPortTaken    = errors.New("host port is taken")
	ErrNameTaken    = errors.New("container name is in use by a container that supervisord does not manage")
	ErrNoImage      = errors.New("image is not on this host")
	ErrCannotResize = errors.New("the limits of a running container cannot be changed")
	// ErrHeld indicates that a running container that is not ours uses the
	// service's data or one of its published ports.
	ErrHeld = errors.New("in use by a container that supervisord does not manage")
	// ErrUnavailable indicates that Docker is unreachable.
	ErrUnavailable = errors.New("the container engine is not available")
)

// Launch describes a container to create and start.
type Launch struct {
	// Cluster, Instance and Revision become labels. Name is the container's
	// name.
	Cluster  string
	Instance string
	Name     string
	Service  string
	Revision string
	Spec     state.Container
	// OwnsData is set if no other container may run on the service's data.
	// Project is the docker compose project, whose other services may share the
	// data if the file specifies that.
	OwnsData bool
	Project  string
	// SideProject is the side project of the service, or "" for the main project.
	SideProject string
	// Storage is the recorded storage that Spec mounts. If it has lost its data, the
	// launch fails with a *MissingStorageError.
	Storage []state.Storage
	// Hostname is the hostname that the storage was written under, or "". A hostname in Spec takes precedence.
	Hostname string
	// ContainerPort is published on HostIP:HostPort. 0 publishes nothing.
	ContainerPort int
	HostIP        string
	HostPort      int
	// Balanced is set if a load balancer has the service's DNS names, so the container
	// must not take them.
	Balanced bool
	// Limits are added to the command of a PostgreSQL standby, unless they are zero.
	Limits state.ServerLimits
	// Once is set if the container must not be interrupted, as for a migration. A launch
	// that fails then leaves the container to the caller, because it may have started.
	Once bool
	// BeforeStart is called with the ID of the created container. Its error ends the launch. It may be nil.
	BeforeStart func(ctx context.Context, container string) error
}

// Container is one of this cluster's containers as Docker reports it.
type Container struct {
	ID       string
	Name     string
	Instance string
	Service  string
	Revision string
	// Adopted is set if another tool created the container, which then has none
	// of our labels.
	Adopted bool
	// Balanced is set if the container was launched without its service's DNS names.
	Balanced bool
	// Running is set if the container has a process, even while it is Paused.
	Running bool
	Paused  bool
	// PID is the ID of the init process, or 0 if the container is not running.
	PID int
	// Health is "" if the container has no Docker health check.
	Health HealthStatus
	// StartPeriod is the start period of that check, from the image or the compose file.
	// RetryPeriod is the time that Docker then takes at most to call it unhealthy.
	StartPeriod, RetryPeriod time.Duration
	// HealthCommand is the command of that check, and HealthTimeout is its timeout.
	HealthCommand []string
	HealthTimeout time.Duration
	// Address is the "IP:port" of the published ingress port, or "" if there is
	// none.
	Address string
	// Port is the container port that Address leads to, or 0 if it is unknown.
	Port int
	// IP is the container's address on its first network. IPs holds its
	// addresses on all networks.
	IP  string
	IPs []string
	// Mounts are the writable volumes and directories that may hold data.
	Mounts []state.Mount
	// Identity has directories only while the container runs.
	Identity state.Identity
	// CPULimit is in cores and MemoryLimit in bytes. 0 means no limit.
	CPULimit    float64
	MemoryLimit int64
	// StopGrace is the grace period that the container was created with; 0 if unknown.
	StopGrace time.Duration
	// These fields describe how an exited container ended.
	ExitCode  int
	OOMKilled bool
	StartedAt time.Time
	EndedAt   time.Time
	// Stopped is set if the container was stopped through Docker. Exited is set
	// if it was seen to exit on its own.
	Stopped bool
	Exited  bool
	// Unseen is set if the container exited while the host, Docker or the
	// daemon was down, which may be why it exited.
	Unseen bool
}

// HealthStatus is the result of a container's Docker health check.
type HealthStatus string

// Docker's health states.
const (
	HealthNone      HealthStatus = ""
	HealthStarting  HealthStatus = "starting"
	HealthHealthy   HealthStatus = "healthy"
	HealthUnhealthy HealthStatus = "unhealthy"
)

// Event is a Docker event for one of our containers.
type Event struct {
	Kind      EventKind
	At        time.Time
	Container string
	Instance  string
	// ExitCode is set for Died, and Health for HealthChanged.
	ExitCode int
	Health   HealthStatus
}

// EventKind is the type of an Event.
type EventKind string

// The events that an agent handles.
const (
	Connected EventKind = "connected"
	Started   EventKind = "started"
	Paused    EventKind = "paused"
	Unpaused  EventKind = "unpaused"
	Died      EventKind = "died"
	// Signalled means that the container was sent a stop signal through Docker.
	Signalled     EventKind = "signalled"
	OOM           EventKind = "oom"
	HealthChanged EventKind = "health"
	Removed       EventKind = "removed"
)
