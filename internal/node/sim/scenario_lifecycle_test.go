package sim

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// TestSimLifecycle concentrates on rollbacks, jobs, workers without a restart policy
// and databases that start slowly. It ends with a rollback and a crash of everything,
// from which the cluster must recover without another release.
func TestSimLifecycle(t *testing.T) {
	testenv.CI(t)
	simulateSeeds(t, lifecycleConfig())
}

func lifecycleConfig() simConfig {
	return simConfig{hosts: 1, finale: (*chaos).rollBackAndCrash, disturb: func(x *chaos) []disturbance {
		return append(lifecycle(x, 3),
			disturbance{3, x.editBad},
			disturbance{2, x.accident},
			disturbance{2, func() { x.sicken(1) }},
			disturbance{2, func() { x.bounce(agenttest.ErrKilled) }},
		)
	}}
}

// lifecycle returns the disturbances of jobs, plain workers, slow databases and
// rollbacks, each with the given weight.
func lifecycle(x *chaos, weight int) []disturbance {
	return []disturbance{
		{weight, func() { x.editImage("plain") }},
		{weight, func() { x.editImage("job") }},
		{weight, x.editSlowDatabase},
		{weight, x.rollBack},
		{weight, func() { x.crashAll("plain", x.dice.Int("exit code", 2)) }},
		{weight, func() {
			x.propose(func(state.Cluster) state.Command { return state.StartService{Service: "plain", By: "a test"} })
		}},
	}
}

// editSlowDatabase releases a database that takes minutes to start, sometimes together
// with a web service that fails.
func (x *chaos) editSlowDatabase() {
	h := x.editor()
	f := h.current()
	f.dbImage = "db:slow"
	if x.dice.Chance("with a failure", 0.5) {
		f.webImage = "mute"
	}
	x.edit(h, f.good())
}

// propose commits an operator's command on the leader, if there is one.
func (x *chaos) propose(command func(state.Cluster) state.Command) {
	l := x.leader()
	if l == nil {
		return
	}
	cluster := l.process.Load().node.Cluster
	c, _ := cluster.Current()
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	cmd := command(c)
	x.tracef("%s: %v", state.Kind(cmd), cluster.Propose(ctx, cmd))
}

// rollBack returns to the last healthy revision before the active one.
func (x *chaos) rollBack() {
	x.propose(func(c state.Cluster) state.Command {
		cmd := state.RollBack{Revision: c.Spec.Revision, By: "a test"}
		for r := range c.Releases.Values() {
			if r.State == state.ReleaseHealthy && r.Revision < c.Spec.Revision {
				cmd.To = r.Revision
			}
		}
		return cmd
	})
}

// crashAll makes the containers of a service exit with a code.
func (x *chaos) crashAll(service string, code int) {
	for _, h := range x.hosts {
		for _, k := range h.engine.Own() {
			if k.Service == service {
				h.engine.Crash(k.ID, code)
			}
		}
	}
}

func (x *chaos) rollBackAndCrash() {
	h := x.hosts[0]
	for _, image := range []string{"plain:before", "plain:after"} {
		f := h.current()
		f.plainImage = image
		x.edit(h, f.good())
		x.settle("after the release of " + image)
	}
	x.rollBack()
	x.settle("after the rollback")
	for _, service := range []string{"plain", "web", "db"} {
		x.crashAll(service, 137)
	}
	x.settle("after the rollback and a crash")
}

// lifecycleFacts is what the checker tracks independently of the replicated state.
type lifecycleFacts struct {
	// exited maps a worker to its instance that last exited with code 0, until the next
	// one is placed.
	exited map[string]cleanExit
	// signaled maps instance ID to the time of its first stop signal.
	signaled map[string]time.Time
	// killed holds the IDs of instances that were killed at the end of their grace period.
	killed map[string]bool
}

type cleanExit struct {
	revision string
	uptime   time.Duration
}

func newLifecycleFacts() lifecycleFacts {
	return lifecycleFacts{exited: map[string]cleanExit{}, signaled: map[string]time.Time{}, killed: map[string]bool{}}
}

// missing returns how many working instances a long-running service lacks.
func missing(c state.Cluster, s state.Service) int {
	scale, _ := c.Scales.Get(s.Name)
	if s.Once() || scale.Stopped() {
		return 0
	}
	n := scale.Desired
	for i := range c.Replicas(s.Name) {
		if h, _ := c.Hosts.Get(i.Host); i.Phase == state.Ready && i.Unhealthy == "" && !h.IsLost() {
			n--
		}
	}
	return n
}

// health checks that every service that lacks working instances has a problem. The only
// exceptions are sleep, a wake that is on time, and a one-shot command: a worker that exited with
// code 0 soon after its start.
func (k *checker) health(c state.Cluster) {
	var found []problems.Problem
	for name, s := range c.Services() {
		exit := k.facts.exited[name]
		if missing(c, s) <= 0 || (exit.revision == s.Hash && exit.uptime < state.DefaultWorkerUptime) {
			continue
		}
		if last, asleep := c.SleepOf(name); asleep || (last.Waking && !c.WakeFailed(name) && c.Time.Sub(last.Since) < s.StartTimeout()) {
			continue
		}
		if found == nil {
			found = problems.Find(problems.View{Now: c.Time, Cluster: c, Connected: true})
		}
		if problems.Worst(problems.Of(found, "service "+name)) == state.SeverityInfo {
			k.sim.violated("11 health: %s lacks %d working instances and has no problem", name, missing(c, s))
		}
	}
}

// lifecycle checks one command against the invariants of releases, stateful instances
// and kills.
func (k *checker) lifecycle(c, next state.Cluster, cmd state.Command) {
	switch cmd := cmd.(type) {
	case state.Complete:
		if i, _ := c.Instances.Get(cmd.ID); i.Revision == c.Spec.Services[i.Service].Hash {
			k.facts.exited[i.Service] = cleanExit{i.Revision, next.Time.Sub(i.PhaseAt)}
		}
	case state.Place:
		delete(k.facts.exited, cmd.Service)
	case state.FinishRollout:
		for _, name := range c.Rollout.Services {
			// An autoscaled service that has its minimum may lack room for more.
			s := c.Spec.Services[name]
			if missing(c, s) > 0 && !k.isFull(c, s) && k.facts.exited[name].revision != s.Hash {
				k.sim.violated("11 health: revision %d is called healthy, and %s lacks %d working instances", cmd.Revision, name, missing(c, s))
			}
		}
	case state.Fail:
		if i, _ := c.Instances.Get(cmd.ID); k.runsWithData(c, i) && (cmd.Unhealthy || (i.Phase == state.Starting && k.troubled[i.Container].IsZero())) {
			k.sim.violated("3 stateful: %s is running and is failed: %s", i.ID, cmd.Reason)
		}
	case state.Drain:
		// The leader may have planned the command just before the container started.
		const inFlight = 10 * time.Second
		i, _ := c.Instances.Get(cmd.ID)
		own, known := c.OwnDefinition(i)
		protected := k.runsWithData(c, i) && (own.Stateful || !known) && !isStopped(c, i.Service) && !isVacated(c, i.Service)
		if protected && i.Phase == state.Starting && c.RolledBackAutomatically() && time.Since(k.phaseAt[i.ID]) > inFlight {
			k.sim.violated("3 stateful: an automatic rollback stops %s while it is starting", i.ID)
		}
	case state.Gone:
		// In a chaotic run, the container may be removed by hand before it is inspected.
		if i, known := c.Instances.Get(cmd.ID); known && k.sim.cfg.planned && i.Phase == state.Draining && i.Killed != k.facts.killed[i.ID] {
			k.sim.violated("12 kills: %s was killed: %v, reported as killed: %v", i.ID, k.facts.killed[i.ID], i.Killed)
		}
	}
}

// isFull reports whether an autoscaled service has its minimum and no room for more. The fixed project
// never runs out of memory, so its minimum must be on drained hosts while no other host is usable.
func (k *checker) isFull(c state.Cluster, s state.Service) bool {
	if w := k.sim.cfg.world; w != nil {
		return w.isFull(c, s)
	}
	// The leader learns of Docker's return from the host's next report.
	const reported = 15 * time.Second
	for _, h := range k.sim.allHosts() {
		record, joined := c.Hosts.Get(h.name)
		if joined && mayRunOn(c, s, record) && time.Since(time.Unix(0, h.engineBack.Load())) > reported {
			return false
		}
	}
	working := 0
	for i := range c.Replicas(s.Name) {
		if h, _ := c.Hosts.Get(i.Host); h.Draining && !h.IsLost() && i.Phase == state.Ready && i.Unhealthy == "" {
			working++
		}
	}
	return s.Autoscale != nil && working >= s.Autoscale.Min
}

func (k *checker) runsWithData(c state.Cluster, i state.Instance) bool {
	_, runs := k.running[i.Container]
	return runs && c.Spec.Services[i.Service].Stateful
}

// noteStop tracks which containers outlast their grace period.
func (f lifecycleFacts) noteStop(d agenttest.Deed) {
	id := d.Container.Instance
	at, signaled := f.signaled[id]
	switch {
	case d.By != agenttest.ByStop:
	case d.Kind == agenttest.Stopping && !signaled:
		f.signaled[id] = d.At
	case d.Kind == agenttest.Ended && d.At.Sub(at) >= simGrace:
		f.killed[id] = true
	}
}

// unsettledJob returns why a job has not settled, or "" if it has completed.
func unsettledJob(c state.Cluster, name string) string {
	if !c.Completed(name) || slices.ContainsFunc(slices.Collect(c.Of(name)), func(i state.Instance) bool { return i.Phase != state.Done }) {
		return fmt.Sprintf("%s has not completed", name)
	}
	return ""
}
