package docker

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/client"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
)

// Options selects the Docker engine and identifies our containers.
type Options struct {
	// Host is Docker's address, such as unix:///run/docker.sock. If it is
	// empty, DOCKER_HOST and related variables or the default socket are used.
	Host string
	// Cluster is the ID that our containers are labeled with. It is required,
	// because an empty ID would match either every container or none.
	Cluster string
	// Timeout is the timeout for each call that does not wait for a container
	// or a stream. The default is one minute.
	Timeout time.Duration
	// PullTimeout is how long a pull may make no progress. The default is 5 minutes.
	PullTimeout time.Duration
	// Obtain fetches an image that is missing on this host, and returns
	// agent.ErrNoImage if the image is unavailable. If it is nil, Pull is used.
	Obtain func(ctx context.Context, ref string) error
	// Adopted returns the containers that this cluster has adopted on this
	// host, keyed by ID. It may be nil.
	Adopted func() map[string]agent.Adopted
	// Records protects recorded storage. If it is nil, all anonymous volumes are
	// scratch space.
	Records Records
	// Source prepares a bind mount and returns the path to mount, which differs from
	// m.Source if the mount has a Copy. If it is nil, m.Source is mounted.
	Source func(m state.Mount) (string, error)
	// Subnets provides the addresses of the networks of side projects.
	Subnets Subnets
	Log     *slog.Logger
}

// Engine is this host's Docker engine. All methods are safe for concurrent use
// and return when their context is canceled.
type Engine struct {
	Parking
	cluster     string
	timeout     time.Duration
	pullTimeout time.Duration
	obtain      func(ctx context.Context, ref string) error
	adopted     func() map[string]agent.Adopted
	records     Records
	source      func(m state.Mount) (string, error)
	subnets     Subnets
	log         *slog.Logger
	dial        func() (*client.Client, error)
	// current is replaced when Docker restarts with a different version.
	current atomic.Pointer[connection]
	// logging caches Docker's default log configuration. It is nil until known.
	logging atomic.Pointer[container.LogConfig]
	roots   atomic.Pointer[roots]
	// preparing prevents concurrent calls from creating the same network twice.
	preparing sync.Mutex
	// holding orders the changes of the container that holds volumes.
	holding sync.Mutex
	// stopSignals maps container ID to the number of its stop signal, if that is unusual.
	stopSignals sync.Map
	// run tells this Engine's one-off containers from those of an earlier process.
	run string
}

// connection is a client together with the API version that Docker offered
// during negotiation, which is "" before negotiation.
type connection struct {
	*client.Client
	offered string
}

const (
	defaultTimeout     = time.Minute
	defaultPullTimeout = 5 * time.Minute
)

// Dial connects to Docker and negotiates an API version. It is not an error if
// Docker is down, since it may start at any time: Dial logs that, and calls
// return ErrUnavailable until Docker is up.
func Dial(ctx context.Context, o Options) (*Engine, error) {
	if o.Cluster == "" {
		return nil, errors.New("dial engine: the cluster ID is required")
	}
	if o.Log == nil {
		return nil, errors.New("dial engine: a logger is required")
	}
	e := &Engine{
		cluster:     o.Cluster,
		run:         rand.Text(),
		timeout:     positive(o.Timeout, defaultTimeout),
		pullTimeout: positive(o.PullTimeout, defaultPullTimeout),
		adopted:     o.Adopted,
		records:     o.Records,
		source:      o.Source,
		subnets:     o.Subnets,
		log:         o.Log,
		dial:        func() (*client.Client, error) { return NewClient(o.Host) },
	}
	e.Parking = Parking{e}
	if e.obtain = o.Obtain; e.obtain == nil {
		e.obtain = func(ctx context.Context, ref string) error { return e.Pull(ctx, ref, nil) }
	}
	c, err := e.dial()
	if err != nil {
		return nil, fmt.Errorf("dial engine: %w", err)
	}
	e.current.Store(&connection{Client: c})
	if err := e.Ping(ctx); err != nil {
		if !errors.Is(err, ErrUnavailable) {
			return nil, errors.Join(fmt.Errorf("dial engine: %w", err), c.Close())
		}
		e.log.WarnContext(ctx, "the container engine is not responding yet", "host", c.DaemonHost(), "err", err)
	}
	return e, nil
}

// NewClient returns a Docker client for host, or for DOCKER_HOST if host is
// empty.
func NewClient(host string) (*client.Client, error) {
	where := client.FromEnv
	if host != "" {
		where = client.WithHost(host)
	}
	return client.NewClientWithOpts(where, client.WithAPIVersionNegotiation(), client.WithUserAgent("supervisord"))
}

func positive(d, otherwise time.Duration) time.Duration {
	if d > 0 {
		return d
	}
	return otherwise
}

// Close closes idle connections. Calls in progress continue.
func (e *Engine) Close() error {
	if err := e.api().Close(); err != nil {
		return fmt.Errorf("close engine: %w", err)
	}
	return nil
}

func (e *Engine) api() *client.Client { return e.current.Load().Client }

// withTimeout returns a context with the timeout for a short call.
func (e *Engine) withTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, e.timeout)
}

// Ping checks that Docker responds. If Docker's version has changed since the
// last call, Ping renegotiates the API version, because newer versions may
// reject the old one.
func (e *Engine) Ping(ctx context.Context) error {
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	was := e.current.Load()
	ping, err := was.Client.Ping(short)
	if err != nil {
		return failure(ctx, err, "ping engine")
	}
	if ping.APIVersion == was.offered {
		return nil
	}
	c, err := e.dial()
	if err != nil {
		return fmt.Errorf("dial engine: %w", err)
	}
	c.NegotiateAPIVersionPing(ping)
	if !e.current.CompareAndSwap(was, &connection{c, ping.APIVersion}) {
		// A concurrent call has already replaced the connection.
		was = &connection{Client: c}
	}
	if err := was.Client.Close(); err != nil {
		e.log.WarnContext(ctx, "cannot close idle connections to the engine", "err", err)
	}
	return nil
}

// Info describes the Docker engine.
type Info struct {
	Version string
	// APIVersion is the negotiated API version.
	APIVersion string
	// Containers and Running count all containers and all running containers on
	// this host, including unmanaged ones.
	Containers int
	Running    int
	// CgroupVersion is "1" or "2", CgroupDriver "cgroupfs" or "systemd".
	CgroupVersion string
	CgroupDriver  string
	// LiveRestore reports whether containers survive a Docker restart.
	LiveRestore bool
	CPUs        int
	Memory      int64
	// DataRoot is the directory that holds Docker's images, containers and
	// volumes.
	DataRoot string
	// ImageRoot is the directory of the images, which differs from DataRoot with the containerd store.
	ImageRoot string
}

// Info returns information about the Docker engine.
func (e *Engine) Info(ctx context.Context) (Info, error) {
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	c := e.api()
	i, err := c.Info(short)
	if err != nil {
		return Info{}, failure(ctx, err, "get engine info")
	}
	return Info{
		Version: i.ServerVersion, APIVersion: c.ClientVersion(),
		Containers: i.Containers, Running: i.ContainersRunning,
		CgroupVersion: i.CgroupVersion, CgroupDriver: i.CgroupDriver,
		LiveRestore: i.LiveRestoreEnabled, CPUs: i.NCPU, Memory: i.MemTotal, DataRoot: i.DockerRootDir, ImageRoot: ImageRootOf(i),
	}, nil
}
