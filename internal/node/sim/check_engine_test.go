package sim

import (
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

// deed checks an engine action. It is called with the engine locked.
func (k *checker) deed(h *simHost, d agenttest.Deed) {
	k.sim.tracef("engine %s: %s %s %s of %s by %s", h.name, d.Kind, d.Container.ID, d.Container.Name, d.Container.Instance, d.By)
	sends, working := k.sim.load.sends(d.Container.Address, func(host string) bool { return k.live(host, d.Container.Instance) })
	if d.Container.Address == "" {
		sends, working = false, false
	}
	if (sends || working) && d.Container.Running && (d.Kind == agenttest.Stopping || (d.Kind == agenttest.Ended && d.By == agenttest.Outside)) {
		k.sim.load.lose("%s ends and gets requests (%v), works on some (%v)", d.Container.Name, sends, working)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.minority(h, d)
	k.facts.noteStop(d)
	switch d.Kind {
	case agenttest.Trespass:
		k.sim.violated("4 strangers: an agent acted on %s", d.Container.Name)
	case agenttest.Started:
		k.started(d)
	case agenttest.Ended:
		k.troubled[d.Container.ID] = time.Now()
		delete(k.running, d.Container.ID)
	case agenttest.Stopping:
		k.stopping(h, d, sends, working)
	case agenttest.Paused:
		k.paused(d, sends, working)
	}
}

// paused checks that an agent may pause a container. Any request that still
// reached it would wait forever, so no drain timeout justifies pausing.
func (k *checker) paused(d agenttest.Deed, sends, working bool) {
	i, known := k.latest.Instances.Get(d.Container.Instance)
	own, _ := k.latest.OwnDefinition(i)
	switch {
	case d.By == agenttest.Outside:
	case known && own.Stateful:
		k.sim.violated("3 stateful: %s is parked", i.ID)
	case known && i.Role == state.RoleServing && i.Active() && !i.Returning():
		k.sim.violated("5 nothing is undone: %s is %s and is paused", i.ID, i.Phase)
	case sends || working:
		k.sim.violated("2 drain: %s is paused, nginx sends to it (%v), it works on requests (%v)", d.Container.Instance, sends, working)
	}
}

// parkedNow reports whether an instance is parked or about to be.
func (k *checker) parkedNow(instance string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	i, _ := k.latest.Instances.Get(instance)
	return i.Phase == state.Parked || i.Parking || i.Role == state.RoleSpare
}

// live reports whether a host counts for the drain of an instance. It does not
// if it is lost, or was lost when the drain started and has not confirmed
// since.
func (k *checker) live(host, instance string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	h, ok := k.latest.Hosts.Get(host)
	i, _ := k.latest.Instances.Get(instance)
	return ok && !h.IsLost() && !k.backAt[host].After(i.PhaseAt)
}

// minority checks that the agent of a host that has been partitioned for a
// while neither removes nor adds anything.
func (k *checker) minority(h *simHost, d agenttest.Deed) {
	// Docker may delay a call in flight for 5s.
	const notices = 7 * time.Second
	alone := h.sim.net.alone(h)
	// Of two hosts, one votes alone.
	if alone < notices || d.By == agenttest.Outside || k.latest.Hosts.Len() == 2 || h.votesAloneInPair() {
		return
	}
	if (d.Kind == agenttest.Stopping && !k.detached(d.Container)) || d.Kind == agenttest.Created {
		k.sim.violated("10 minority: %s has been without the majority for %s and begins to %s %s", h.name, alone, d.Kind, d.Container.Instance)
	}
}

// votesAloneInPair reports whether a host is the only voter of two Raft servers. A third host that has
// been lost for days remains in the state, but is no Raft server.
func (h *simHost) votesAloneInPair() bool {
	p := h.process.Load()
	if p == nil {
		return false
	}
	members := p.store.Members()
	for _, m := range members {
		if m.Voter != (m.ID == h.name) {
			return false
		}
	}
	return len(members) == 2
}

func (k *checker) started(d agenttest.Deed) {
	for _, other := range k.running {
		if other.Service == d.Container.Service && other.Service == "db" && k.sim.cfg.world == nil {
			k.sim.violated("3 stateful: %s starts while %s runs", d.Container.Instance, other.Instance)
		}
		if other.Instance == d.Container.Instance {
			k.sim.violated("5 nothing is undone: a second container of %s starts", other.Instance)
		}
	}
	k.running[d.Container.ID] = d.Container
	k.starts[d.Container.Service+" "+d.Container.Revision]++
}

// stopping checks that an agent may stop a container.
func (k *checker) stopping(h *simHost, d agenttest.Deed, sends, working bool) {
	i, known := k.latest.Instances.Get(d.Container.Instance)
	if !known {
		return // an orphan, or its instance is gone
	}
	if i.Active() {
		// A launch that failed halfway undoes its work.
		if !(i.Phase == state.Assigned && d.By == agenttest.ByUndo) && !k.detached(d.Container) {
			k.sim.violated("5 nothing is undone: %s is %s and is stopped (%s)", i.ID, i.Phase, d.By)
		}
		return
	}
	_, fell := k.troubled[d.Container.ID]
	waited := time.Since(laterOf(k.phaseAt[i.ID], time.Unix(0, h.since.Load())))
	switch {
	case fell && d.By == agenttest.ByRemove:
		// It had exited and was restarted externally in the meantime.
	case sends && waited < agent.ConfirmTimeout:
		k.sim.violated("2 drain: %s is stopped, nginx still sends to %s, and its time is not up", i.ID, d.Container.Address)
	case working && waited < drainTimeOf(k.latest, i):
		k.sim.violated("2 drain: %s is stopped while it works on requests, and its time is not up", i.ID)
	}
}

// drainTimeOf returns how long an instance that is leaving may finish its requests. A swap would discard their writes.
func drainTimeOf(c state.Cluster, i state.Instance) time.Duration {
	if limit, isAwaited := c.TimeBeforeSwap(i); isAwaited {
		return min(limit, agent.DrainTime(c, i.Service))
	}
	return agent.DrainTime(c, i.Service)
}

// atRest checks the invariants of a settled cluster.
func (s *sim) atRest() {
	if s.broken() {
		return
	}
	node := s.leader().process.Load().node
	c, _ := node.Cluster.Current()
	for _, h := range s.hosts {
		left := map[string]bool{}
		for _, k := range h.engine.Containers() {
			left[k.ID] = k.Running
		}
		for _, id := range h.foreign {
			if !left[id] {
				s.violated("4 strangers: container %s on %s does not run any more", id, h.name)
			}
		}
	}
	web := c.Spec.Services["web"].Autoscale
	scale, _ := c.Scales.Get("web")
	each, n := s.load.get()/float64(scale.Desired), scale.Desired
	why := node.Leader.Round().Decisions["web"].Sentence("web")
	switch {
	case scale.Hold != nil:
	case n < web.Min || n > web.Max:
		s.violated("1 bounds: %d of web, min is %d, max %d", n, web.Min, web.Max)
	case each > web.Bands[autoscale.CPU].Above+0.05 && n < web.Max:
		s.violated("6 liveness: %d of web at %.2f each, and no more are added: %s", n, each, why)
	case n > web.Min && s.load.get()/float64(n-1) < web.Bands[autoscale.CPU].Below-0.05:
		s.violated("6 liveness: %d of web at %.2f each, and none is taken away: %s", n, each, why)
	}
}

func laterOf(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
