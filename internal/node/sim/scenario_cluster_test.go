package sim

import (
	"context"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

// clustered returns the multi-host disturbances in addition to the single-host
// ones.
func clustered(x *chaos) []disturbance {
	return append(chaotic(x),
		disturbance{5, func() { x.isolate() }},
		disturbance{3, func() { x.cutLink() }},
		disturbance{4, func() { x.endLeader(agenttest.ErrKilled) }},
		disturbance{2, func() { x.endLeader(nil) }},
		disturbance{3, func() { x.powerCut() }},
		disturbance{1, func() { x.endAll() }},
		disturbance{3, func() { x.drainHost() }},
	)
}

// clusteredPlan returns the operator actions on a cluster's hosts. None may
// lose a request.
func clusteredPlan(x *chaos) []disturbance {
	return append(planned(x),
		disturbance{3, func() { x.endLeader(agenttest.ErrKilled) }},
		disturbance{3, func() { x.endLeader(nil) }},
		disturbance{3, func() { x.drainHost() }},
	)
}

// isolate partitions a host from all others for a while.
func (x *chaos) isolate() {
	h := x.some()
	lasts := x.between(100*time.Millisecond, 40*time.Second)
	x.tracef("%s is cut off for %s", h.name, lasts)
	x.net.isolate(h, true)
	x.later(lasts, func() { x.tracef("%s is back", h.name); x.net.isolate(h, false) })
}

// cutLink breaks the link between two hosts in one or both directions.
func (x *chaos) cutLink() {
	a, b := x.some(), x.some()
	if a == b {
		return
	}
	lasts, both := x.between(100*time.Millisecond, 30*time.Second), x.dice.Chance("both ways", 0.5)
	x.tracef("the way from %s to %s is cut for %s, both ways %v", a.name, b.name, lasts, both)
	x.net.set(a, b, true)
	if both {
		x.net.set(b, a, true)
	}
	x.later(lasts, func() { x.net.set(a, b, false); x.net.set(b, a, false) })
}

// later calls f after a delay. It is canceled if the chaos ends first, which
// repairs everything anyway.
func (x *chaos) later(after time.Duration, f func()) {
	t := time.AfterFunc(after, f)
	x.ends = append(x.ends, func() { t.Stop() })
}

// endLeader stops the leader's daemon and restarts it soon after.
func (x *chaos) endLeader(cause error) {
	if l := x.leader(); l != nil {
		l.end(cause)
		time.Sleep(x.between(0, 2*time.Second))
		l.start()
	}
}

// powerCut stops an entire host with everything that runs on it.
func (x *chaos) powerCut() {
	h := x.some()
	outage := x.between(time.Second, 40*time.Second)
	x.tracef("%s loses power for %s", h.name, outage)
	x.net.isolate(h, true)
	h.end(agenttest.ErrKilled)
	h.stopEngine(outage, false)
	time.Sleep(outage)
	if x.dice.Chance("an election during the outage", 0.3) {
		x.endLeader(agenttest.ErrKilled)
		time.Sleep(3 * time.Second)
	}
	x.net.isolate(h, false)
	h.start()
}

// endAll kills all daemons at the same time.
func (x *chaos) endAll() {
	for _, h := range x.hosts {
		h.end(agenttest.ErrKilled)
	}
	time.Sleep(x.between(0, 5*time.Second))
	for _, h := range x.hosts {
		h.start()
		time.Sleep(x.between(0, time.Second))
	}
}

// drainHost drains a host for a while, as an operator does for maintenance.
func (x *chaos) drainHost() {
	h := x.some()
	x.drain(h, false)
	x.later(x.between(time.Second, time.Minute), func() { x.drain(h, true) })
}

func (x *chaos) drain(h *simHost, off bool) {
	l := x.leader()
	if l == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	err := l.process.Load().node.Cluster.Propose(ctx, state.DrainHost{Name: h.name, Off: off})
	x.tracef("drain %s, off %v: %v", h.name, off, err)
}

// calmHosts returns all hosts to the cluster.
func (x *chaos) calmHosts() {
	x.net.heal()
	for _, h := range x.hosts {
		if h.process.Load() == nil {
			h.start()
		}
	}
	x.holdsWithin(10*time.Second, 100*time.Millisecond, func() bool { return x.leader() != nil })
	for _, h := range x.hosts {
		x.drain(h, true)
	}
}
