package sim

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/data/tasks"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/state"
)

// This file has the operator's commands for data. The CLI is in an internal package of the
// command, so the commands with several steps are mirrored here.

// ordersOf returns the real task orders of a node. Their Runner only provides the cluster.
func ordersOf(n *node.Node) tasks.Orders {
	return tasks.Orders{Runner: tasks.NewRunner(tasks.Options{Cluster: n.Cluster})}
}

// begin starts a task on purpose. If the task replaces or moves data, it sometimes repeats the order by mistake.
func (d *dataModel) begin(o exchange.TaskOrder) (state.Task, error) {
	if !(state.Task{Kind: o.Kind, To: o.To}).ChangesLiveData() {
		return d.order(o)
	}
	intended := o
	intended.Again = true
	if o.Kind == state.TaskRestore {
		d.intendRestores(1)
	}
	t, err := d.order(intended)
	if err == nil {
		revision := d.w.state().For(t.Service).Spec.Revision
		d.maybeRepeat(func() {
			if d.w.state().For(t.Service).Spec.Revision == revision {
				// A rejected order changes nothing, and the trace has the reason.
				_, _ = d.order(o)
			}
		})
	}
	return t, err
}

// order starts a task. If that is rejected, it tries again once the service has no other.
func (d *dataModel) order(o exchange.TaskOrder) (t state.Task, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	o.By, o.AfterMigration, err = operator, true, errNoLeader
	if n := d.w.node(); n != nil {
		if t, err = ordersOf(n).BeginTask(ctx, o); err != nil {
			t, err = ordersOf(n).BeginWhenFree(ctx, o)
		}
	}
	d.w.tracef("%s of %s (backup %q, to %q, empty %v): %v", o.Kind, o.Service, o.Backup, o.To, o.Empty, err)
	return t, err
}

// await reports whether the state meets a condition within a time.
func (d *dataModel) await(limit time.Duration, met func(state.Cluster) bool) bool {
	over := false
	return d.w.holdsWithin(limit, 250*time.Millisecond, func() bool {
		over = d.w.over()
		return over || met(d.w.state())
	}) && !over
}

// complete runs a task and reports whether it has succeeded.
func (d *dataModel) complete(o exchange.TaskOrder) bool {
	t, err := d.begin(o)
	var result state.TaskResult
	return err == nil && d.await(2*time.Minute, func(c state.Cluster) (ended bool) {
		result, ended = c.TaskResultOf(t.ID)
		return ended
	}) && result.Error == ""
}

// backUp takes st.n+1 backups.
func (d *dataModel) backUp(st step) {
	for range st.n + 1 {
		d.complete(exchange.TaskOrder{Kind: state.TaskBackup, Service: st.service})
	}
}

// onBackup returns an action that starts a task on the backup that st.n counts from the newest.
func (d *dataModel) onBackup(kind state.TaskKind) func(step) {
	return func(st step) {
		if all := slices.Collect(d.w.state().BackupsOf(st.service)); len(all) > 0 {
			// A rejected order changes nothing, and the trace has the reason.
			_, _ = d.begin(exchange.TaskOrder{Kind: kind, Service: st.service, Backup: all[len(all)-1-st.n%len(all)].ID})
		}
	}
}

// startOver lets a service lose its storage between two backups, and acknowledges the drop.
func (d *dataModel) startOver(st step) {
	// A drop counts only from ten rows on.
	time.Sleep(15 * time.Second)
	d.backUp(step{service: st.service})
	d.whileMissing(d.forget)(step{service: st.service, lasts: 30 * time.Second})
	d.await(time.Minute, func(c state.Cluster) bool { return c.Working(st.service) > 0 })
	d.backUp(step{service: st.service})
	if r, held := d.w.state().OpenDrop(st.service); held {
		d.w.command(state.AcknowledgeDrop{Backup: r.ID, By: operator})
	}
}

// pruneNow mirrors "backup prune --yes".
func (d *dataModel) pruneNow(st step) {
	d.w.command(state.PruneNow{Service: st.service, Revision: d.w.state().Spec.Revision, By: operator})
}

// move starts to move the data of a service to another host. If st.n is 1, it then tries to move the data back.
func (d *dataModel) move(st step) {
	home, _ := d.w.state().Homes.Get(st.service)
	if home.Host == d.w.host(st).name {
		st.host++
	}
	o := exchange.TaskOrder{Kind: state.TaskMove, Service: st.service, To: d.w.host(st).name}
	if st.n == 1 && d.complete(o) && d.await(time.Minute, func(c state.Cluster) bool { return c.Working(st.service) > 0 }) {
		o.To = home.Host
	}
	// A rejected order changes nothing, and the trace has the reason.
	_, _ = d.begin(o)
}

// homeOf returns the host that has the data of a service, or nil.
func (d *dataModel) homeOf(service string) *dataHost {
	defer d.lock()()
	return d.hosts[d.cluster.HomeOf(serviceIn(d.cluster, service))]
}

// loseHome powers off the host with the data of a service, and calls whileLost once the cluster has
// noticed. The host returns st.lasts after that.
func (d *dataModel) loseHome(st step, whileLost func(host string)) {
	h := d.homeOf(st.service)
	if h == nil {
		return
	}
	if d.w.loseHost(h.simHost) {
		d.w.locked(func() { d.w.faults++ })
		defer d.w.afterward(st.lasts+2*time.Second, func() {
			d.w.cutOff(h.simHost, false)
			h.start()
			d.w.locked(func() { d.w.faults, d.w.machines[h.simHost].disturbed = d.w.faults-1, false })
		})
	}
	// The host may also be off because of an earlier fault.
	if h.process.Load() == nil && len(h.runningHere()) == 0 &&
		d.await(40*time.Second, func(c state.Cluster) bool { return len(c.Stranded(h.name)) > 0 }) {
		whileLost(h.name)
	}
}

func (h *dataHost) runningHere() []*dataContainer {
	defer h.model.lock()()
	return slices.DeleteFunc(h.model.running(), func(k *dataContainer) bool { return k.host != h })
}

// onlyFirstService is the n of a step "recover" that is interrupted after one service.
const onlyFirstService = -1

// recoverHost mirrors "data recover --from HOST --empty" for the host of a service.
func (d *dataModel) recoverHost(st step) {
	d.loseHome(st, func(host string) {
		c := d.w.state()
		var restores, empties []exchange.TaskOrder
		for _, service := range c.Stranded(host) {
			hosts, _ := plan.RecoveryHosts(c, service, nil)
			if len(hosts) == 0 {
				continue
			}
			o := exchange.TaskOrder{Kind: state.TaskRecover, Service: service, To: hosts[0]}
			switch o.Empty = c.RecoverableByOwners(service) || !c.Recoverable(service); {
			case o.Empty:
				empties = append(empties, o)
			case len(c.RecoversAfter(service)) == 0:
				restores = slices.Insert(restores, 0, o)
			default:
				restores = append(restores, o)
			}
		}
		orders := append(restores, empties...)
		if st.n == onlyFirstService {
			orders = orders[:min(1, len(orders))]
		}
		for _, o := range orders {
			// The command tries the other hosts in turn.
			hosts, _ := plan.RecoveryHosts(c, o.Service, nil)
			for _, o.To = range hosts {
				if d.complete(o) {
					break
				}
			}
		}
	})
}

// failOver loses the host of a primary. If st.n is 1, the operator forces the switch.
func (d *dataModel) failOver(st step) {
	d.loseHome(st, func(string) {
		if st.n == 1 {
			d.w.command(state.SwitchPrimary{Service: st.service, By: operator, Force: true})
		}
	})
}

func (d *dataModel) switchPrimary(st step) {
	d.w.command(state.SwitchPrimary{Service: st.service, By: operator})
}

// unmount takes recorded storage of a service away for st.lasts, as if its host had restarted without
// the disk. If st.n is odd, a database is left with an empty mount point.
func (d *dataModel) unmount(st step) {
	h := d.homeOf(st.service)
	if h == nil {
		return
	}
	recorded := slices.DeleteFunc(d.w.state().ExpectedStorage(h.name), func(s state.Storage) bool { return s.Service != st.service })
	if len(recorded) == 0 {
		return
	}
	s := recorded[st.n/2%len(recorded)]
	path := pathOf(s.Mount())
	unlock := d.lock()
	missing := h.unmounted.overlaps(path)
	unlock()
	if missing {
		// The model has one missing disk for each tree of directories.
		return
	}
	hide := func() {
		if h.local.contents(path).count() > 0 {
			h.unmounted.replace(path, h.local.copyOf(path))
			h.local.replace(path, nil)
		}
		if s.Filled && st.n%2 == 1 {
			h.local.create(path)
		}
	}
	bringBack := func() {
		// The operator does not mount the disk over data that has arrived in the meantime.
		if h.unmounted.exists(path) && h.local.contents(path).count() == 0 {
			h.local.replace(path, h.unmounted.copyOf(path))
		}
		h.unmounted.replace(path, nil)
	}
	d.w.disturb(st.lasts, func() { h.remount(path, "goes missing", hide) }, func() { h.remount(path, "returns", bringBack) })
}

// remount changes the storage at a path, which ends the containers that use it.
func (h *dataHost) remount(path, what string, change func()) {
	h.sim.tracef("%s %s on %s", path, what, h.name)
	h.model.w.harm()
	unlock := h.model.lock()
	var users []string
	overlaps := func(m state.Mount) bool { return inside(pathOf(m), path) || inside(path, pathOf(m)) }
	for _, k := range h.model.running() {
		if k.host == h && slices.ContainsFunc(k.mounts, overlaps) {
			k.running, users = false, append(users, k.id)
		}
	}
	change()
	unlock()
	for _, id := range users {
		h.engine.Crash(id, 137)
	}
}

// forget mirrors "volumes forget" for the storage of a service that is reported as missing.
func (d *dataModel) forget(st step) {
	for s := range d.w.state().Storage.Values() {
		if s.Service == st.service && s.Missing != "" {
			d.w.command(state.ForgetStorage{Host: s.Host, Source: s.Source, By: operator})
		}
	}
}

// whileMissing returns an action that unmounts storage, and reacts once the cluster has noticed.
func (d *dataModel) whileMissing(react func(step)) func(step) {
	return func(st step) {
		d.unmount(st)
		if d.await(st.lasts, func(c state.Cluster) bool {
			return slices.ContainsFunc(slices.Collect(c.Storage.Values()), func(s state.Storage) bool { return s.Missing != "" })
		}) {
			react(step{service: st.service, host: st.host})
		}
	}
}

// awaitRelease reports whether the release of a revision becomes healthy.
func (d *dataModel) awaitRelease(revision uint64) bool {
	var r state.Release
	return d.await(3*time.Minute, func(c state.Cluster) bool {
		r, _ = c.Releases.Get(state.ReleaseKey(revision))
		return c.Spec.Revision >= revision && r.State != state.ReleaseRolling
	}) && r.State == state.ReleaseHealthy
}

// regret deploys an edit and st.n hotfixes, and after st.lasts rolls all of them back with data. Without
// a hotfix, the operator names no revision.
func (d *dataModel) regret(st step) {
	before := d.w.state().Spec.Revision * uint64(min(1, st.n))
	for n := range st.n + 1 {
		active := d.w.state().Spec.Revision
		if d.w.deploy(step{edit: st.edit}, 0); d.w.state().Spec.Revision == active || !d.awaitRelease(active+1) {
			break
		}
		st.edit = composeKeys{"services." + st.service + ".environment.HOTFIX": fmt.Sprint(active, "-", n)}
	}
	time.Sleep(st.lasts)
	d.rollBackWithData(before)
}
