package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/replica"
	"github.com/supervisord/supervisord/internal/data/failover"
	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// This file models PostgreSQL and package standby. The real failover.Machine makes the decisions.
// Every commit is synchronous here; the simulation in package failover also covers the lease.

const postgresDirectory = "/var/lib/postgresql/data"

// postgresFiles is what a data directory holds in addition to rows.
type postgresFiles struct {
	system string
	wal    *walRecord
	// standby is set while the server starts in recovery, and slot is then its slot on the primary.
	standby  bool
	slot     string
	attached bool
	waitsFor string
	slots    []string
	// walSlots maps the ID of a chain to the position that its receiver has confirmed.
	walSlots map[string]uint64
}

// walRecord is the end of a WAL. Copies of a database share the records that they have in common.
type walRecord struct {
	previous *walRecord
	position uint64
	shutdown bool
	// writes is the content of the database after the record. taken is its true time, and dated its time by the host's clock.
	writes       writeSet
	taken, dated time.Time
}

// walRecordSize exceeds the size of a checkpoint, so that a later record cannot pass for padding.
const walRecordSize = 1000

// checkpoint returns the position at which a shutdown checkpoint starts.
func (r *walRecord) checkpoint() uint64 { return r.position - 100 }

func (r *walRecord) extends(earlier *walRecord) bool {
	for r != nil && r.position > earlier.position {
		r = r.previous
	}
	return r == earlier
}

// postgresServer is what a running server has in memory.
type postgresServer struct {
	// sender is the standby that was last connected, and confirmed is the WAL that it has.
	sender    string
	confirmed uint64
	// keeper is the name of the lease keeper.
	keeper string
}

func (k *dataContainer) dataDirectory() string { return pathOf(mountAt(k.mounts, postgresDirectory)) }

func (k *dataContainer) postgres() postgresFiles { return k.host.local[k.dataDirectory()].postgres }

// update changes the data directory of a container, if it is a database.
func (k *dataContainer) update(change func(*directory)) {
	if dir, exists := k.host.local[k.dataDirectory()]; exists {
		change(&dir)
		k.host.local[k.dataDirectory()] = dir
	}
}

// initDatabase creates a database in an empty data directory, as the image's entrypoint does.
func (k *dataContainer) initDatabase() {
	k.update(func(dir *directory) {
		if dir.postgres.wal == nil {
			dir.postgres = postgresFiles{system: k.id, wal: &walRecord{position: walRecordSize}}
		}
	})
}

func (k *dataContainer) appendWAL(shutdown bool) {
	k.update(func(dir *directory) {
		if pg := &dir.postgres; pg.wal != nil && !pg.standby {
			pg.wal = &walRecord{pg.wal, pg.wal.position + walRecordSize, shutdown, dir.writes, time.Now(), k.host.clock()}
		}
	})
}

// shutDown writes a primary's shutdown checkpoint and sends it to the standby.
func (d *dataModel) shutDown(k *dataContainer) {
	k.appendWAL(true)
	d.replicate(d.running())
}

// loadDump replaces the rows of a running database.
func (d *dataModel) loadDump(k *dataContainer, rows writeSet) {
	k.update(func(dir *directory) {
		d.giveUp(dir.writes.without(rows))
		dir.writes = rows
	})
	k.appendWAL(false)
	d.replicate(d.running())
}

// primaryFor returns the running primary that the tunnel of a standby's host reaches, or nil.
// Tunnels outlive the daemon, so the model uses the newest state.
func (d *dataModel) primaryFor(h *dataHost, service string) *dataContainer {
	i, _ := d.cluster.PrimaryOf(service)
	k := d.containers[i.Container]
	if k == nil || !k.running || k.host == h ||
		d.w.net.broken(h.simHost, k.host.simHost) || d.w.net.broken(k.host.simHost, h.simHost) {
		return nil
	}
	return k
}

// replicate lets every standby catch up with its primary.
func (d *dataModel) replicate(running []*dataContainer) {
	for _, k := range running {
		own := k.postgres()
		if !own.standby || !own.attached {
			continue
		}
		from := d.primaryFor(k.host, k.launch.Service)
		if from == nil {
			continue
		}
		source := from.host.local[from.dataDirectory()]
		if pg := source.postgres; !pg.standby && slices.Contains(pg.slots, own.slot) && pg.wal.extends(own.wal) {
			k.update(func(dir *directory) { dir.writes, dir.postgres.wal = source.writes, pg.wal })
			from.server.sender, from.server.confirmed = own.slot, pg.wal.position
		}
	}
}

// commits reports whether a container can acknowledge a write now. A primary that waits for
// its standby can do so only if the standby confirms a heartbeat.
func (d *dataModel) commits(k *dataContainer, running []*dataContainer) bool {
	pg, s := k.postgres(), &k.server
	if pg.standby || pg.waitsFor == "" {
		return !pg.standby
	}
	k.appendWAL(false)
	d.replicate(running)
	return s.sender == pg.waitsFor && s.confirmed == k.postgres().wal.position
}

// giveUpUnreplicated follows a forced switch, which gives up the commits that the standby lacks.
func (d *dataModel) giveUpUnreplicated(before state.Cluster, cmd state.SwitchPrimary) {
	was, _ := before.Pairs.Get(cmd.Service)
	if is, _ := d.cluster.Pairs.Get(cmd.Service); is.Primary != was.Primary && !was.CanFailOver(before) {
		m := mountAt(before.Spec.Services[cmd.Service].Container.Mounts, postgresDirectory)
		old := d.hosts[was.Primary]
		d.giveUp(old.contents(m).union(old.unmounted.contents(pathOf(m))).without(d.hosts[is.Primary].contents(m)))
	}
}

// releaseBeforeStop mirrors Standbys.BeforeStop.
func (h *dataHost) releaseBeforeStop(container string) {
	defer h.model.lock()()
	k := h.model.containers[container]
	if k == nil {
		return
	}
	primary, _ := h.model.cluster.PrimaryOf(k.launch.Service)
	if p, paired := h.model.cluster.Pairs.Get(k.launch.Service); paired && primary.Container == container && p.Sync == state.SyncOff {
		k.update(func(dir *directory) { dir.postgres.waitsFor = "" })
	}
}

// pairWorker operates the pairs of one daemon.
type pairWorker struct {
	*dataHost
	cluster  *replica.Cluster
	machines map[string]*failover.Machine
	// cloned maps a service to the serial number of the standby that this daemon has built.
	cloned map[string]int
}

// run mirrors the workers of package standby, but polls less often during a switch.
func (p pairWorker) run(ctx context.Context) error {
	for {
		c, changed := p.cluster.Current()
		var due <-chan time.Time
		for pair := range c.Pairs.Values() {
			if due = time.After(time.Second); p.cluster.Settled() && p.step(ctx, c, pair) {
				due = time.After(100 * time.Millisecond)
			}
		}
		if c.Pairs.Len() > 0 && ctxtime.Sleep(ctx, 10*time.Millisecond) != nil {
			return ctx.Err()
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-due:
		}
	}
}

// step carries out the next action of a pair, and reports whether there was one that succeeded.
func (p pairWorker) step(ctx context.Context, c state.Cluster, pair state.Pair) (acted bool) {
	if p.machines[pair.Service] == nil {
		p.machines[pair.Service] = &failover.Machine{}
	}
	machine := p.machines[pair.Service]
	unlock := p.model.lock()
	i, _ := failover.Instance(c, pair, p.name)
	k := p.model.containers[i.Container]
	server := failover.Server{Error: "the container is not running"}
	if k != nil && k.running && k.host == p.dataHost && k.postgres().wal != nil {
		if i.Role == state.RoleServing {
			k.server.keeper = failover.LeaseName(pair)
		}
		server = k.observe()
	}
	a := machine.Next(failover.Input{
		Cluster: c, Service: pair.Service, Host: p.name, Server: server, Now: time.Now(), Cloned: p.cloned[pair.Service],
	})
	switch a.Kind {
	case "", failover.Propose:
	case failover.Clone:
		acted = p.clone(c, pair)
	case failover.ReadControl:
		// A standby that fails to start may have no container. Servers have no limits in this model.
		machine.Done(a)
	default:
		k.update(func(dir *directory) { dir.postgres.execute(a) })
		machine.Done(a)
		acted = pair.Switch.Phase != state.SwitchStopping
	}
	unlock()
	return acted || (a.Kind == failover.Propose && p.cluster.Propose(ctx, a.Step) == nil)
}

func (k *dataContainer) observe() failover.Server {
	pg, s := k.postgres(), k.server
	out := failover.Server{Instance: k.launch.Instance,
		Version: 160000, System: pg.system, User: "postgres", Directory: postgresDirectory,
		Commit: "on", MaxWAL: 1 << 30, Recovery: pg.standby, Position: pg.wal.position, Replayed: pg.wal.position,
		WaitsFor: pg.waitsFor, Attached: pg.attached, Receiving: pg.attached, Sessions: []string{s.keeper}, Checkpoint: 1}
	for _, name := range pg.slots {
		out.Slots = append(out.Slots, postgres.Slot{Name: name})
	}
	if s.sender != "" {
		out.Senders = []postgres.Sender{{
			Name: s.sender, Streaming: true, Sync: s.sender == pg.waitsFor, Flushed: s.confirmed, Replayed: s.confirmed,
		}}
	}
	if pg.wal.shutdown {
		out.Checkpoint, out.Redo = pg.wal.checkpoint(), pg.wal.checkpoint()
	}
	return out
}

// execute carries out an action on a server. A checkpoint has no effect in this model.
func (pg *postgresFiles) execute(a failover.Action) {
	switch a.Kind {
	case failover.Require, failover.Release:
		pg.waitsFor = a.Name
	case failover.DropSlot:
		pg.slots = slices.DeleteFunc(slices.Clone(pg.slots), func(name string) bool { return name == a.Name })
	case failover.Detach:
		pg.attached = false
	case failover.Promote:
		pg.standby, pg.attached = false, false
	}
	if a.Kind == failover.CreateSlot || (a.Kind == failover.Promote && a.Name != "") {
		pg.slots = append(slices.Clone(pg.slots), a.Name)
	}
}

// clone mirrors clone.sh. It need not keep the earlier data, which no service uses again.
func (p pairWorker) clone(c state.Cluster, pair state.Pair) (built bool) {
	from := p.model.primaryFor(p.dataHost, pair.Service)
	path := pathOf(mountAt(serviceIn(c, pair.Service).Container.Mounts, postgresDirectory))
	uses := func(k *dataContainer) bool { return k.host == p.dataHost && k.dataDirectory() == path }
	if from == nil || slices.ContainsFunc(p.model.running(), uses) {
		return false
	}
	dir := p.local[path]
	if wal := dir.postgres.wal; wal == nil || !wal.shutdown || wal.checkpoint() != pair.Standby.Checkpoint {
		dir = from.host.local[from.dataDirectory()]
	}
	dir.postgres = postgresFiles{
		system: dir.postgres.system, wal: dir.postgres.wal, standby: true, attached: true, slot: failover.Name(pair.Serial),
	}
	p.local[path], p.cloned[pair.Service] = dir, pair.Serial
	return true
}

// unfinishedPair returns a switch that has not ended, or a standby that could take over by now and
// cannot. It returns "" if there is none.
func unfinishedPair(c state.Cluster) string {
	for name, s := range c.Services() {
		p, _ := c.Pairs.Get(name)
		if p.Switch.Phase != "" && !p.PromotionFailed(c) && c.SurvivesHostLoss() {
			return fmt.Sprintf("the switch of %s is still %s", name, p.Switch.Phase)
		}
		primary, _ := c.PrimaryOf(name)
		possible := primary.Phase == state.Ready && primary.Revision == s.Hash && c.SurvivesHostLoss()
		if h, _ := c.Hosts.Get(p.Standby.Host); h.Draining && plan.IsShortAbsence(c, h, time.Now()) {
			continue
		}
		if !s.HasStandby() || p.Sync == state.SyncOn || p.Error != "" || !possible {
			continue
		}
		rooms := plan.RoomsOf(c)
		delete(rooms, primary.Host)
		if host, _ := rooms.Choose(s, "", ""); host != "" {
			return fmt.Sprintf("%s has no synchronous standby and reports no reason; its standby is %q on %q",
				name, p.Standby.Stage, p.Standby.Host)
		}
	}
	return ""
}
