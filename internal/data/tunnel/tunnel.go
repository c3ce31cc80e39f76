// Package tunnel leads from a Unix socket on one host to the loopback interface of a
// container on any host.
//
// PostgreSQL's default pg_hba.conf admits replication only from the loopback address. A
// tunnel lets other hosts stream the write-ahead log without a change to that file.
//
// A tap is a relay in the network namespace of the target. It serves clients on its own
// host directly. Clients on another host connect to the inlet of their host, a relay that
// reaches the tap through the gateway of the target's host, with mutual TLS. Both are
// containers, so connections outlive the daemons. A tap hands its connections to the inlet
// or the gateway, so that only those two copy the data.
package tunnel

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/host/helpers"
	"github.com/supervisord/supervisord/internal/state"
)

// Tunnel is a path from a client's host to a loopback port of an instance.
type Tunnel struct {
	// Name is unique on From and names the socket's directory.
	Name string
	// From is the client's host.
	From string
	// Host, Service and Instance identify the target. If Instance is empty, the directory
	// exists but leads nowhere.
	Host, Service, Instance string
	Port                    int
	// Into is an optional instance on From. The tunnel also starts at the loopback port
	// IntoPort of its network namespace.
	Into     string
	IntoPort int
	// Batch is relay.Forward.Batch. It applies only if From is the target's host.
	Batch time.Duration
}

const (
	// SocketName is the name of the socket in a tunnel's directory. libpq looks for this
	// name if its host is a directory.
	SocketName = ".s.PGSQL.5432"
	// TapPort is the port on which a tap accepts other hosts.
	TapPort = 7948
)

// Local is a running container on this host.
type Local struct {
	Instance, Container, IP string
	PID                     int
}

// Options configures Tunnels.
type Options struct {
	Host    string
	Cluster follow.Lagging
	Engine  helpers.Engine
	// Root is the directory for sockets and configuration files.
	Root string
	// Identity is the directory of this host's certificate. It is empty in a single-host
	// cluster that no host can join.
	Identity string
	// GatewayDir returns the directory of this host's gateway, on the file system of Root. It may be nil.
	GatewayDir func(state.Cluster) string
	// Wanted returns the tunnels of all hosts. It must be a pure function.
	Wanted func(state.Cluster) []Tunnel
	// Containers returns the possible targets on this host. listed is false until Docker
	// has reported them.
	Containers func() (all []Local, listed bool)
	Log        *slog.Logger
}

// Tunnels manages the taps and the inlet of one host.
type Tunnels struct {
	Options
	// reconciling is held during a pass. It guards the fields below.
	reconciling *semaphore.Weighted
	// synced describes the containers of the last pass, and syncedAt is its time.
	synced   string
	syncedAt time.Time
	// unlinked is the last result of linkLenders, which is logged once.
	unlinked string
}

// New returns the tunnels of a host.
func New(o Options) *Tunnels { return &Tunnels{Options: o, reconciling: semaphore.NewWeighted(1)} }

// Dir returns the directory that has a tunnel's socket.
func (t *Tunnels) Dir(name string) string { return filepath.Join(t.Root, "sockets", name) }

// Served returns the instances on a host that the tunnels of other hosts lead to. Only
// their IDs and services are set.
func Served(all []Tunnel, host string) (served []state.Instance) {
	for _, u := range all {
		known := slices.ContainsFunc(served, func(i state.Instance) bool { return i.ID == u.Instance })
		if u.Host == host && u.From != host && u.Instance != "" && !known {
			served = append(served, state.Instance{ID: u.Instance, Service: u.Service})
		}
	}
	return served
}

const (
	// checkEvery is the interval between checks for restarted targets, and listEvery the
	// interval between checks for relays that have exited.
	checkEvery = time.Second
	listEvery  = 5 * time.Second
	// passTimeout limits the calls to Docker in one pass.
	passTimeout = 2 * time.Minute
)

// Step manages the relays, which outlive the daemon.
func (t *Tunnels) Step(ctx context.Context, c state.Cluster) follow.Next {
	wanted := t.Wanted(c)
	if _, err := os.Stat(t.Root); len(wanted) == 0 && errors.Is(err, fs.ErrNotExist) {
		return follow.Next{}
	}
	next := follow.Within(ctxtime.UntilTick(time.Now(), checkEvery))
	if t.reconciling.TryAcquire(1) {
		if err := t.reconcile(ctx, c, wanted); err != nil && ctx.Err() == nil {
			t.Log.WarnContext(ctx, "cannot set up the tunnels for database replication, retrying", "err", err)
		}
		t.reconciling.Release(1)
	}
	return next
}

// Replace replaces the container of a tap or the inlet, which closes its connections. It does nothing
// if this host cannot tell yet which relays it needs.
func (t *Tunnels) Replace(ctx context.Context, id string) error {
	if err := t.reconciling.Acquire(ctx, 1); err != nil {
		return err
	}
	defer t.reconciling.Release(1)
	if _, listed := t.Containers(); !listed || !t.Cluster.Connected() {
		return nil
	}
	t.synced = ""
	if err := t.Engine.Remove(ctx, id); err != nil {
		return err
	}
	c, _ := t.Cluster.Current()
	return t.reconcile(ctx, c, t.Wanted(c))
}

// reconcile configures and starts the relays that this host needs, and removes the others.
func (t *Tunnels) reconcile(ctx context.Context, c state.Cluster, wanted []Tunnel) error {
	here, listed := t.Containers()
	if c.ID == "" || !listed {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	var names, dirs []string
	for _, u := range wanted {
		if u.From != t.Host {
			continue
		}
		names = append(names, u.Name)
		// Clients run under any account. The state directory keeps the host's users out.
		if err := errors.Join(os.MkdirAll(t.Root, 0o700), os.MkdirAll(t.Dir(u.Name), 0o755), os.Chmod(t.Dir(u.Name), 0o755)); err != nil {
			return err
		}
	}
	var specs []helpers.Spec
	for _, r := range t.relays(c, wanted, here) {
		if err := errors.Join(relay.Write(r.dir, r.config), os.MkdirAll(t.Dir(""), 0o755)); err != nil {
			return err
		}
		specs = append(specs, r.spec)
		dirs = append(dirs, filepath.Base(r.dir))
	}
	lenders := lendersOf(wanted, t.Host)
	names = append(names, lenders...)
	err := t.linkLenders(c, lenders)
	if err != nil && err.Error() != t.unlinked {
		t.Log.WarnContext(ctx, "database replication takes a slower path", "err", err)
	}
	t.unlinked = fmt.Sprint(err)
	all := fmt.Sprint(specs, names)
	if all == t.synced && time.Since(t.syncedAt) < listEvery {
		return nil
	}
	// A pass that fails may have removed some of the previous relays.
	t.synced = ""
	if err := helpers.Sync(ctx, t.Engine, specs); err != nil {
		return err
	}
	t.synced = all
	t.syncedAt = time.Now()
	if len(wanted) == 0 {
		return os.RemoveAll(t.Root)
	}
	return errors.Join(removeExcept(t.Dir(""), names), removeExcept(filepath.Join(t.Root, "relays"), dirs))
}

func removeExcept(dir string, keep []string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if !slices.Contains(keep, e.Name()) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
		}
	}
	return err
}

// planned is a tap or an inlet.
type planned struct {
	dir    string
	spec   helpers.Spec
	config relay.Config
}

// Paths inside a relay's container.
const (
	ownDir      = "/relay"
	socketsDir  = "/sockets"
	identityDir = "/identity"
)

func socketOf(u Tunnel) string { return path.Join(socketsDir, u.Name, SocketName) }

func loopback(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

// relays returns the taps and the inlet that this host needs.
func (t *Tunnels) relays(c state.Cluster, wanted []Tunnel, here []Local) (all []planned) {
	for _, l := range here {
		if tap, needed := t.tap(c, wanted, l); needed {
			all = append(all, tap)
		}
	}
	inlet := t.relay("inlet")
	needed := false
	inlet.spec.Name = "supervisord-tunnel"
	inlet.spec.Outside = true
	for _, u := range wanted {
		if u.From != t.Host || u.Host == t.Host {
			continue
		}
		// The inlet stays while the target restarts.
		needed = true
		h, _ := c.Hosts.Get(u.Host)
		if gateway, ok := plan.Gateway(h); ok && u.Instance != "" {
			via := relay.Endpoint{Instance: u.Instance, Gateway: gateway.String(), Server: h.Server}
			inlet.config.Forwards = append(inlet.config.Forwards, relay.Forward{Listen: socketOf(u), Via: via, TapPort: TapPort, Port: u.Port})
		}
	}
	if needed {
		all = append(all, inlet)
	}
	return all
}

// tap returns the relay in a container's network namespace, and whether a tunnel uses it.
func (t *Tunnels) tap(c state.Cluster, wanted []Tunnel, l Local) (tap planned, needed bool) {
	tap = t.relay("tap-" + l.Container[:min(12, len(l.Container))])
	// A restarted container has a new network namespace.
	tap.spec.Name = "supervisord-tap"
	tap.spec.Inside = l.Container
	tap.spec.Generation = strconv.Itoa(l.PID)
	// A container without an address uses the host's network, where no port may be opened.
	if t.Identity != "" && l.IP != "" {
		tap.spec.Command = append(tap.spec.Command, "--listen", ":"+strconv.Itoa(TapPort))
	}
	for _, u := range wanted {
		if u.From == t.Host && u.Into == l.Instance {
			needed = true
			tap.config.Forwards = append(tap.config.Forwards, relay.Forward{Listen: loopback(u.IntoPort), To: socketOf(u)})
		}
		if u.Host != t.Host || u.Instance != l.Instance {
			continue
		}
		needed = true
		if u.From == t.Host {
			local := relay.Forward{Listen: socketOf(u), To: loopback(u.Port), Batch: u.Batch}
			tap.config.Forwards = append(tap.config.Forwards, local)
		} else {
			tap.config.Instances = []relay.Instance{{ID: l.Instance, IP: "127.0.0.1"}}
			tap.config.Denied = denied(c)
			tap.config.Lend = path.Join(socketsDir, relay.LenderSocket(l.Instance))
		}
	}
	return tap, needed
}

// relay returns the settings that taps and inlets share.
func (t *Tunnels) relay(name string) planned {
	dir := filepath.Join(t.Root, "relays", name)
	s := helpers.Spec{
		Command: []string{"relay", "--tunnel", "--dir", ownDir}, Env: []string{"GOMAXPROCS=1"},
		Mounts: []helpers.Mount{{Source: dir, Target: ownDir, ReadOnly: true}, {Source: t.Dir(""), Target: socketsDir}},
	}
	if t.Identity != "" {
		s.Command = append(s.Command, "--identity", identityDir)
		s.Mounts = append(s.Mounts, helpers.Mount{Source: t.Identity, Target: identityDir, ReadOnly: true})
	}
	return planned{dir: dir, spec: s}
}

// denied returns the removed servers and the revoked certificates.
func denied(c state.Cluster) (all []string) {
	for d := range c.Denied.Values() {
		all = append(all, d.Server)
	}
	for cert := range c.HostCertificates.Values() {
		if cert.IsRevoked() {
			all = append(all, cert.Serial)
		}
	}
	return all
}
