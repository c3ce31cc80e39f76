package plan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/decide/poolsize"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// engineGrace is how long a host's Docker may be unreachable before its capacity is replaced.
	engineGrace = time.Minute
	// lostAtMaxAfter is how long a lost machine may keep its replacement from being requested. A reboot
	// takes less.
	lostAtMaxAfter = 2 * time.Minute
)

// sizePool requests, drains and resumes the machines of the host pool.
func (r *round) sizePool() {
	r.vacateExcess()
	r.tendMachines()
	if r.pool == nil {
		return
	}
	r.claimMemory()
	r.completePoolInput()
	d := r.pool.decide()
	r.NextPoolHistory.demands = r.pool.HistoryAfter(d)
	c := exportDecision(d, r.Now)
	why := c.cause()
	for _, name := range d.Resume {
		r.do(state.ResumeMachine{Name: name, Reason: why}, string(c.Reason))
	}
	for range d.Request {
		if !r.do(state.RequestMachine{Reason: why}, string(c.Reason)) {
			c.Reason, c.To = PoolUnavailable, c.To-1
		}
	}
	switch m, _ := r.Cluster.Machines.Get(c.Host); {
	case c.To < c.From && m.Phase == state.MachineRequested:
		r.do(state.DeleteMachine{Name: m.Name, Reason: why}, string(c.Reason))
	case c.To < c.From:
		r.do(state.DrainMachine{Name: m.Name, Reason: why}, string(c.Reason))
	case c.Reason == PoolAtMax && c.From < r.pool.Spec.Max:
		deleteLostMachine(r.draft)
	}
	r.Pool = &c
}

// cause returns the reason that a change records in its machines.
func (d PoolDecision) cause() string {
	switch d.Reason {
	case PoolCPU:
		return fmt.Sprintf("the hosts of %s need more than %.0f%% of their CPU", d.Service, 100*PoolAddAbove)
	case PoolNoRoom:
		return "an instance of " + d.Service + " fits on no host"
	case PoolScheduled:
		return "the schedule of " + d.Service + " needs more capacity"
	case PoolForeseen:
		return d.Service + " needed more capacity at this time on earlier days"
	case PoolBelowMin:
		return "the pool is below its minimum"
	case PoolAboveMax:
		return "the pool is above its maximum"
	case PoolSurplus:
		return fmt.Sprintf("the recent peak of %.1f cores fits on the other hosts", d.Peak)
	}
	return ""
}

// completePoolInput adds the hosts and the instances as the other passes have left them.
func (r *round) completePoolInput() {
	r.addPoolMachines()
	r.addPoolWork()
	r.pool.Deploying, r.pool.Waiting = deployingOutsidePreviews(r.Cluster), len(r.pool.waiting) > 0
	r.pool.Edition = r.Cluster.Spec.Revision + r.Cluster.ProjectChanges
}

// addPoolMachines adds the capacity of the hosts, and sorts the machines by phase.
func (r *round) addPoolMachines() {
	in := r.pool
	c := r.Cluster
	all := r.settledRooms()
	occupants := poolOccupants(r.Cluster)
	in.rooms, in.resumable, in.Total = maps.Clone(all), all, c.Machines.Len()
	in.template = newMachineRoom(c)
	in.unsized = unsizedMachineRoom(c)
	moveTime := func(service string) time.Duration {
		if s := serviceOf(c, service); !s.Global {
			return r.TimeToServe[service] + s.Drain
		}
		return 0
	}
	maps.DeleteFunc(in.rooms, func(name string, _ *Room) bool {
		h, known := c.Hosts.Get(name)
		return !known || h.IsLost() || h.Draining
	})
	for m := range c.Machines.Values() {
		room, joined := all[m.Name]
		if joined {
			room.Host.Draining = false
		}
		if r.engineDownFor(m.Name) >= engineGrace && !m.Rehearsal {
			in.Broken = m.Name
		}
		switch {
		case m.Rehearsal:
		case m.Phase == state.MachineRequested:
			in.rooms[m.Name] = in.template.named(m.Name)
			in.Booting = append(in.Booting, poolsize.Machine{Machine: m})
		case in.rooms[m.Name] != nil:
			serving := machineIn(m, room, moveTime)
			serving.Occupant = occupants[m.Name]
			in.Serving = append(in.Serving, serving)
		case joined && m.Phase == state.MachineDraining && !m.Manual && !room.Host.IsLost() && r.free.hasEngine(m.Name):
			in.Draining = append(in.Draining, poolsize.Machine{Machine: m})
		}
	}
}

// addPoolWork adds the services that wait for capacity, and the scheduled jobs that ran recently.
func (r *round) addPoolWork() {
	in := r.pool
	c := r.Cluster
	for _, name := range sortedNames(r.blocked) {
		// Missing replicas are part of the demand already.
		s := r.blocked[name]
		need, isWorkload := in.History.Last().Services[name]
		mayNeedPool := !s.Global && !c.InPreview(name)
		if mayNeedPool && (!isWorkload || (in.rooms.count(name) >= need.Count && r.replacesOrAdds(s))) {
			in.waiting = append(in.waiting, s)
		}
	}
	for i := range c.Instances.Values() {
		if i.Role != state.RoleJob || i.Active() || r.Now.Sub(i.PhaseAt) >= poolsize.PeakWindow(in.Spec) {
			continue
		}
		if s := serviceOf(c, i.Service); s.Scheduled() && !c.InPreview(s.Name) {
			in.jobs, in.Jobs = append(in.jobs, s), append(in.Jobs, s.Name)
		}
	}
}

// deployingOutsidePreviews reports whether a project that does not expire has a rollout or a restart in progress.
func deployingOutsidePreviews(c state.Cluster) bool {
	permanent, _ := projectNames(c)
	for _, project := range permanent {
		if ro := c.In(project).Rollout; ro.Active() && !ro.Stalled {
			return true
		}
	}
	for scale := range c.Scales.Values() {
		if scale.Restarting() && !c.InPreview(scale.Service) {
			return true
		}
	}
	return false
}

// replacesOrAdds reports whether a blocked instance is needed in addition to its service's desired count.
func (r *round) replacesOrAdds(s state.Service) bool {
	defer r.enter(s.Project)()
	return r.Cluster.Canary.Of(s.Name) || r.count(s).outdated > 0
}

// poolOccupants maps each pool host to a service that a drain would interrupt.
func poolOccupants(c state.Cluster) map[string]string {
	occupants := map[string]string{}
	for i := range c.Instances.Values() {
		if !i.Active() || i.Owner != "" || !c.InPool(i.Host) || c.InPreview(i.Service) {
			continue
		}
		s := serviceOf(c, i.Service)
		scale, _ := c.Scales.Get(i.Service)
		only := movingInterrupts(s, scale.Wanted())
		if s.Global {
			only = s.Ingress != nil && scale.Wanted() == 1
		}
		if i.Role == state.RoleJob || i.Role == state.RoleCanary || only {
			occupants[i.Host] = i.Service
		}
	}
	return occupants
}

// watchEngines records since when the hosts' Docker is unreachable. The machines of a removed pool need that too.
func (r *round) watchEngines() {
	if r.Cluster.PoolSpec().HostPool == nil {
		return
	}
	r.NextPoolHistory.noEngine = map[string]time.Time{}
	for host := range r.NoEngine {
		since := cmp.Or(r.PoolHistory.noEngine[host], r.Now)
		if since.After(r.Now) {
			since = r.Now
		}
		r.NextPoolHistory.noEngine[host] = since
	}
}

// engineDownFor returns how long a host's Docker has been unreachable, or 0.
func (r *round) engineDownFor(host string) time.Duration {
	if since, down := r.NextPoolHistory.noEngine[host]; down {
		return r.Now.Sub(since)
	}
	return 0
}

// tendMachines empties the machines whose Docker stays unreachable, and cancels drains that have stalled.
func (r *round) tendMachines() {
	for m := range r.Cluster.Machines.Values() {
		down := r.engineDownFor(m.Name) >= state.LostMachineAfter
		if m.Phase == state.MachineJoined && down {
			r.do(state.DrainMachine{Name: m.Name, Reason: "its container engine is unreachable", Broken: true}, "no engine")
		}
		if m.Phase != state.MachineDraining {
			continue
		}
		here := r.Cluster.OnHost(m.Name)
		if down {
			abandonInstances(r.draft, here)
		} else if name := stalledOn(r.Cluster, r.Now, m, here); name != "" && r.free.hasEngine(m.Name) && !poolTooLarge(r.Cluster) {
			r.do(state.ResumeMachine{Name: m.Name, Reason: name + " could not be replaced on another host"}, "deadline")
		}
	}
}

// abandonInstances drops the leaving instances and the jobs of a machine that cannot report that its containers are gone.
func abandonInstances(d *draft, here []state.Instance) {
	for _, i := range here {
		switch {
		case i.Active() && i.Role == state.RoleJob:
			d.do(urgentDrain(i, "its host "+i.Host+" cannot reach its container engine"), "no engine")
		case !i.Active() && d.Now.Sub(i.PhaseAt) >= engineGrace+definitionOf(d.Cluster, i).RequestDrain():
			d.do(state.Gone{ID: i.ID}, "no engine")
		}
	}
}

// stalledOn returns the name of an instance on a draining machine whose service has stopped moving, or "".
func stalledOn(c state.Cluster, now time.Time, m state.Machine, here []state.Instance) string {
	for _, i := range here {
		if i.Phase != state.Ready || i.Role != state.RoleServing || i.Owner != "" || c.InPreview(i.Service) {
			continue
		}
		s := definitionOf(c, i)
		last := m.PhaseAt
		for other := range c.Replicas(i.Service) {
			if other.Phase == state.Ready {
				last = later(last, other.PhaseAt)
			}
		}
		if now.Sub(last) >= progressDeadline+s.StartTimeout()+s.Update.Delay {
			return i.Name
		}
	}
	return ""
}

// poolTooLarge reports whether more machines remain than the spec allows.
func poolTooLarge(c state.Cluster) bool {
	excess := 0
	if spec := c.Spec.HostPool; spec != nil {
		excess = -spec.Max
	}
	for m := range c.Machines.Values() {
		if m.Phase != state.MachineDeleting {
			excess++
		}
	}
	return excess > 0
}

// vacateExcess stops the instances on machines above the maximum that no other host has room for. Only an
// autoscaled service gives up instances, and only down to its minimum. Other instances keep their machine.
func (r *round) vacateExcess() {
	if len(r.blocked) == 0 || !poolTooLarge(r.Cluster) {
		return
	}
	for _, name := range sortedNames(r.blocked) {
		s := r.blocked[name]
		if s.Autoscale == nil || r.roomComing(s) != "" {
			continue
		}
		least := max(1, s.Autoscale.Min)
		for i := range r.Cluster.Replicas(name) {
			m, _ := r.Cluster.Machines.Get(i.Host)
			n := r.count(s)
			if m.Phase == state.MachineDraining && i.Phase == state.Ready && n.ready == n.active && n.ready > least {
				why := "its host " + i.Host + " is above the pool's maximum"
				r.do(state.Drain{ID: i.ID, Why: why, KeepReady: least}, "no room")
			}
		}
	}
}

// deleteLostMachine frees one slot for a replacement, unless a slot is about to become free.
// A machine that may still be running a migration is spared.
func deleteLostMachine(d *draft) {
	migrates := func(i state.Instance) bool {
		return i.Role == state.RoleJob && i.Active() && !definitionOf(d.Cluster, i).Scheduled()
	}
	lost := ""
	for m := range d.Cluster.Machines.Values() {
		if m.Phase == state.MachineDeleting {
			return
		}
		h, _ := d.Cluster.Hosts.Get(m.Name)
		if h.IsLost() && d.Now.Sub(h.Lost) >= lostAtMaxAfter && !slices.ContainsFunc(d.Cluster.OnHost(m.Name), migrates) {
			lost = m.Name
		}
	}
	if lost != "" && replaceableInTime(d, lost) {
		d.do(state.DeleteMachine{Name: lost, Reason: "it is lost, and its replacement would exceed the pool's maximum"}, "lost")
	}
}

// replaceableInTime reports whether the budget would allow a replacement for a lost machine before the
// machine is deleted anyway. If not, an early deletion would only keep its host from returning.
func replaceableInTime(d *draft, name string) bool {
	h, _ := d.Cluster.Hosts.Get(name)
	gone := []state.Command{state.DeleteMachine{Name: name}, state.ForgetMachine{Name: name}}
	c, _ := state.Apply(d.Cluster, d.Cluster.Index+1, state.Proposal{At: d.Now, Commands: gone, Corrections: d.Cluster.Corrections})
	at := c.Pool.BudgetAt(*c.Spec.HostPool, c.Machines.Len(), d.Now)
	return !at.After(later(d.Now, h.Lost.Add(state.LostMachineAfter)))
}

// poolOverBudget reports whether no machine is booting to run instances, and the budget allows no other.
func poolOverBudget(c state.Cluster, now time.Time) bool {
	for m := range c.Machines.Values() {
		if m.Phase == state.MachineRequested && !m.Rehearsal {
			return false
		}
	}
	return c.Spec.HostPool != nil && c.Pool.BudgetAt(*c.Spec.HostPool, c.Machines.Len(), now).After(now)
}
