package databases

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// Containers runs commands in this host's containers.
type Containers interface {
	// Run runs a command in a container and returns its exit code.
	Run(ctx context.Context, id string, c dump.Command) (exitCode int, err error)
}

// Options configures a Watcher.
type Options struct {
	Host       string
	Cluster    follow.Timed
	Containers Containers
	// Addresses maps container address to instance ID on this host. The address
	// of a relay, through which other hosts connect, maps to Relay, and the address
	// of a local proxy maps to LocalProxy.
	Addresses func() map[string]string
	Log       *slog.Logger
	// Propose commits what a switch would lose. It may be nil.
	Propose func(context.Context, ...state.Command) error
}

// Relay stands for the instances of other hosts in Options.Addresses.
const Relay = "relay"

// LocalProxy stands for this host's instances that connect through a proxy in Options.Addresses.
const LocalProxy = "local proxy"

const (
	// interval is the time between samples.
	interval = 15 * time.Second
	// surgeInterval replaces it for surgeFor after a scale-out, which may exhaust a server's connections.
	surgeInterval, surgeFor = 3 * time.Second, 30 * time.Second
	// sampleTimeout is the timeout for one sample.
	sampleTimeout = 10 * time.Second
	// maxPauses caps the backoff after failures, in intervals. A failure may be
	// permanent, as when the database's image has no client.
	maxPauses = 8
	// reportedFor is how long a sample is repeated in reports to the leader,
	// because reports may be lost.
	reportedFor = 3 * time.Second
	// maxClients is the maximum number of clients listed.
	maxClients = 100
)

// Watcher samples the load of this host's databases: its database instances,
// and the external databases that it backs up.
type Watcher struct {
	Options

	mu    sync.Mutex
	looks map[string]exchange.Database
	// failing is the set of servers whose last sample failed.
	failing map[string]bool
}

// NewWatcher returns a Watcher. Call Run to start it.
func NewWatcher(o Options) *Watcher {
	return &Watcher{Options: o, looks: map[string]exchange.Database{}, failing: map[string]bool{}}
}

// server is a database server to watch.
type server struct {
	exchange.Database
	container string
	options   dump.Options
	// outside holds the connection settings of an external database.
	outside dump.Outside
	// paired is set for a primary and its standby. A promotion changes role, and so starts a new watch.
	paired bool
	role   state.Role
}

// watch is a server that is being watched.
type watch struct {
	server
	end  context.CancelFunc
	done chan struct{}
}

// Run watches the databases until ctx is canceled.
func (w *Watcher) Run(ctx context.Context) error {
	watches := map[string]watch{}
	var all sync.WaitGroup
	defer all.Wait()
	return follow.Watch(ctx, w.Cluster, func(ctx context.Context, c state.Cluster) follow.Next {
		wanted := w.servers(c)
		for id, at := range watches {
			if now, ok := wanted[id]; !ok || !reflect.DeepEqual(now, at.server) {
				at.end()
				<-at.done
				delete(watches, id)
				w.forget(id)
			}
		}
		for id, s := range wanted {
			if _, watched := watches[id]; watched {
				continue
			}
			whileWanted, end := context.WithCancel(ctx)
			at := watch{server: s, end: end, done: make(chan struct{})}
			watches[id] = at
			all.Go(func() {
				defer close(at.done)
				defer end()
				w.watch(whileWanted, id, s)
			})
		}
		return follow.Next{}
	})
}

// servers returns the servers that this host must watch, keyed by ID.
func (w *Watcher) servers(c state.Cluster) map[string]server {
	all := map[string]server{}
	for i := range c.Instances.Values() {
		s, ok := c.ServiceOf(i)
		if !ok || s.Database == nil || i.Host != w.Host || i.Phase != state.Ready || i.Container == "" {
			continue
		}
		o := dump.Options{Engine: s.Database.Engine, Port: s.Database.Port, Command: slices.Concat(s.Container.Entrypoint, s.Container.Command)}
		_, paired := c.Pairs.Get(i.Service)
		all[i.ID] = server{
			Name: i.Service, Instance: i.Name, Engine: o.Engine, Host: w.Host,
			container: i.Container, options: o, paired: paired, role: i.Role,
		}
	}
	for _, d := range c.Spec.Databases {
		if d.Backup == nil || plan.ServingHost(c, d.Name) != w.Host {
			continue
		}
		o := dump.Options{Engine: d.Backup.Engine, Database: d.Backup.Database}
		all["outside "+d.Name] = server{
			Name: d.Name, Engine: o.Engine, Host: w.Host, options: o,
			outside: dump.Outside{Address: d.Address, User: d.Login.User, File: d.Login.Credentials},
		}
	}
	return all
}

// watch samples a server until ctx is canceled.
func (w *Watcher) watch(ctx context.Context, id string, s server) {
	var m *dump.Monitor
	defer func() {
		if m != nil {
			m.Close()
		}
	}()
	var checked collations
	var lost losses
	for failures := 0; ; {
		d := s.Database
		var err error
		if m == nil {
			m, err = w.monitor(ctx, s)
		}
		if err == nil {
			err = w.look(ctx, m, &d)
		}
		if err == nil {
			w.checkCollations(ctx, m, d.Name, &checked)
		}
		if err == nil && s.paired {
			w.inspect(ctx, m, s, &lost)
		}
		if ctx.Err() != nil {
			return
		}
		d.At = w.Cluster.Now()
		d.StaleCollations = checked.stale
		d.SwitchLosses = lost.found
		d.SwitchLossesError = lost.failure
		if err != nil {
			d.Error = text.Line(err.Error())
		}
		w.keep(id, d)
		if failures++; err == nil || d.Refuses() {
			failures = 0
		}
		if w.pause(ctx, s, failures) != nil {
			return
		}
	}
}

// pause waits until the next sample is due.
func (w *Watcher) pause(ctx context.Context, s server, failures int) error {
	for left := interval * time.Duration(max(1, min(failures, maxPauses))); left > 0; left -= surgeInterval {
		if err := ctxtime.Sleep(ctx, surgeInterval); err != nil {
			return err
		}
		if failures == 0 && (w.hasScaledOut() || w.drainWaitsFor(s)) {
			return nil
		}
	}
	return nil
}

func (w *Watcher) hasScaledOut() bool {
	c, _ := w.Cluster.Current()
	for scale := range c.Scales.Values() {
		if w.Cluster.Now().Sub(scale.LastOut).Abs() < surgeFor {
			return true
		}
	}
	return false
}

func (w *Watcher) monitor(ctx context.Context, s server) (*dump.Monitor, error) {
	if s.container == "" {
		return dump.NewOutsideMonitor(ctx, s.options, s.outside)
	}
	return dump.NewMonitor(ctx, s.options, execer{w.Containers, s.container})
}

// execer runs a database's client tools in its container.
type execer struct {
	containers Containers
	container  string
}

// Exec implements dump.Execer.
func (e execer) Exec(ctx context.Context, c dump.Command) (int, error) {
	return e.containers.Run(ctx, e.container, c)
}

func (w *Watcher) look(ctx context.Context, m *dump.Monitor, d *exchange.Database) error {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	a, err := m.Look(ctx)
	if err != nil {
		return err
	}
	d.Version = a.Version
	d.Connections = a.Connections
	d.MaxConnections = a.Max
	d.Reserved = a.Reserved
	d.Size = a.Size
	d.MaxSize = a.MaxSize
	d.Slow = a.Slow
	if a.SlowTotal >= 0 {
		d.SlowTotal = &a.SlowTotal
	}
	if a.Lag != nil {
		lag := a.Lag.Seconds()
		d.Lag = &lag
	}
	for _, r := range a.Replicas {
		d.Replicas = append(d.Replicas, exchange.DatabaseReplica{Address: r.Address, State: r.State, Lag: r.Lag.Seconds()})
	}
	c, _ := w.Cluster.Current()
	addresses := w.Addresses()
	d.Clients = clientsOf(c, a.Clients, addresses)
	for _, s := range a.SlowStatements {
		if i, ok := c.Instances.Get(addresses[s.Client]); ok {
			s.Client = i.Name
		}
		d.SlowStatements = append(d.SlowStatements, exchange.SlowStatement(s))
	}
	return nil
}

// clientsOf attributes connections to the instances that opened them.
func clientsOf(c state.Cluster, all []dump.Client, addresses map[string]string) []exchange.DatabaseClient {
	by := map[string]*exchange.DatabaseClient{}
	for _, k := range all {
		of := by[k.Address]
		if of == nil {
			of = &exchange.DatabaseClient{Address: k.Address, States: map[string]int{}}
			by[k.Address] = of
			id := addresses[k.Address]
			of.OtherHosts = id == Relay
			of.ThisHost = id == LocalProxy
			if i, ok := c.Instances.Get(id); ok {
				of.Service = i.Service
				of.Instance = i.Name
			}
		}
		of.Connections += k.Connections
		of.States[k.State] += k.Connections
	}
	var clients []exchange.DatabaseClient
	for _, of := range by {
		clients = append(clients, *of)
	}
	slices.SortFunc(clients, func(a, b exchange.DatabaseClient) int {
		return cmp.Or(cmp.Compare(b.Connections, a.Connections), cmp.Compare(a.Instance, b.Instance), cmp.Compare(a.Address, b.Address))
	})
	return clients[:min(len(clients), maxClients)]
}

func (w *Watcher) keep(id string, d exchange.Database) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.looks[id] = d
	if failed := d.Error != ""; failed != w.failing[id] {
		w.failing[id] = failed
		if failed {
			w.Log.Info("cannot read database activity, retrying", "database", d.Name, "err", d.Error)
		}
	}
}

func (w *Watcher) forget(id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.looks, id)
	delete(w.failing, id)
}

// Looks returns the latest sample of each database on this host.
func (w *Watcher) Looks() []exchange.Database {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Collect(maps.Values(w.looks))
}

// Fresh returns the samples that the leader may not have received yet.
func (w *Watcher) Fresh() []exchange.Database {
	now := w.Cluster.Now()
	return slices.DeleteFunc(w.Looks(), func(d exchange.Database) bool { return now.Sub(d.At) > reportedFor })
}
