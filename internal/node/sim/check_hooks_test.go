package sim

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/state"
)

// This file has the feature "hooks", and checks how containers start and stop.
//
//   - post-start-first: an instance becomes ready only after its post_start hook has succeeded.
//   - pre-stop-first: a container gets its stop signal only after its pre_stop hook has ended or timed out.
//   - hook-runs-once: a hook does not start again once the state has a record of it.
//   - stop-order: no stop, removal or drain takes a service away from a dependent that is still shutting down.

// withHooks gives services hooks, and ends the scenario with a down. It has its own random numbers, so that
// the rest of a seed's scenario stays the same.
func withHooks(sc scenario, g generator, forced bool) scenario {
	g.random = rand.New(rand.NewPCG(sc.seed, 15))
	if !g.chance(0.12) && !forced {
		return sc
	}
	sc.project = maps.Clone(sc.project)
	for _, name := range sc.project.services() {
		if g.chance(0.6) {
			sc.project.set(name, "post_start", "[{command: [warm, "+g.pick("100ms", "2s")+"]}]")
		}
		if g.chance(0.6) {
			sc.project.set(name, "pre_stop", "[{command: [quiet, "+g.pick("100ms", "3s", "3s", "fail")+"]}]")
		}
	}
	sc.steps = append(slices.Clone(sc.steps), step{action: "down-and-start", settled: true, lasts: time.Minute})
	return sc
}

// hookModel is protected by the world's guard.
type hookModel struct {
	w *world
	// ended and recorded are the sets of the hooks that have ended, and that the state has a record of.
	ended, recorded map[hookRun]bool
}

type hookRun struct {
	instance string
	preStop  bool
}

func attachHooks(w *world) hooks {
	m := &hookModel{w, map[hookRun]bool{}, map[hookRun]bool{}}
	return hooks{
		actions: map[string]func(step){"down-and-start": m.downAndStart},
		parts:   func(_ *simHost, p *node.Parts) { p.RunHook = m.run },
		commit:  m.committed, deed: m.deed,
	}
}

// downAndStart mirrors the CLI's down, and starts the services again after st.lasts.
func (m *hookModel) downAndStart(st step) {
	c := m.w.state()
	// As under docker compose, services do not start again while their migration fails.
	for _, s := range c.Spec.Services {
		if isMigration(s) && (flawOf(s) != "" || !c.Completed(s.Name)) {
			return
		}
	}
	var depth func(name string) int
	depth = func(name string) (n int) {
		for _, d := range c.Spec.Services[name].DependsOn {
			n = max(n, depth(d.Service)+1)
		}
		return n
	}
	names := slices.SortedFunc(maps.Keys(c.Spec.Services), func(a, b string) int { return cmp.Or(depth(b)-depth(a), cmp.Compare(a, b)) })
	for _, name := range names {
		if !isStopped(c, name) {
			m.w.commandFor(st.lasts, state.StopService{Service: name, By: operator}, state.StartService{Service: name, By: operator})
		}
	}
}

// run is node.Parts.RunHook. A hook's argument is its duration, or else it fails.
func (m *hookModel) run(ctx context.Context, container string, h state.Hook, _ io.Writer) (code int, err error) {
	var b *box
	run := hookRun{preStop: h.Command[0] == "quiet"}
	m.w.locked(func() {
		for _, other := range m.w.boxes {
			if other.id == container && other.running && !other.paused {
				b, run.instance = other, other.instance
			}
		}
		if _, known := m.w.latest.Instances.Get(run.instance); known && m.recorded[run] && !b.revived {
			m.w.fail("hook-runs-once", "%s runs %s again", run.instance, h.Command[0])
		}
	})
	if b == nil {
		return 0, errors.New("the container is not running")
	}
	lasts, invalid := time.ParseDuration(h.Command[1])
	if err = ctxtime.Sleep(ctx, lasts); errors.Is(err, context.Canceled) {
		return 0, err
	}
	m.w.locked(func() {
		if m.ended[run] = b.running; !b.running || invalid != nil {
			code = 1
		}
	})
	return code, err
}

func (m *hookModel) deed(_ *simHost, d agenttest.Deed) {
	m.w.locked(func() {
		b := m.w.boxes[d.Container.Instance]
		if b == nil || d.Kind != agenttest.Stopping || d.By != agenttest.ByStop || len(b.definition.Container.PreStop) == 0 {
			return
		}
		// A database that may have a successor is stopped immediately.
		i, known := m.w.latest.Instances.Get(b.instance)
		urgent := b.definition.Stateful && i.Phase != state.Draining
		// The operator who asks for a rollback with data accepts its shorter time limit.
		_, isCutShort := m.w.latest.TimeBeforeSwap(i)
		if known && !urgent && !isCutShort && i.Role != state.RoleStandby && !b.revived && !m.ended[hookRun{b.instance, true}] {
			m.w.fail("pre-stop-first", "%s is stopped without its hook: %s", b.instance, i.Reason)
		}
	})
}

func (m *hookModel) committed(before, after state.Cluster, cmd state.Command) {
	m.w.guard.Lock()
	defer m.w.guard.Unlock()
	switch cmd := cmd.(type) {
	case state.FinishHooks:
		m.recorded[hookRun{cmd.ID, cmd.PreStop}] = true
	case state.Observe:
		i, _ := after.Instances.Get(cmd.ID)
		s := m.w.definitionOf(i)
		due := len(s.Container.PostStart) > 0 && i.Role != state.RoleStandby && !s.Once()
		if cmd.Phase == state.Ready && due && !m.ended[hookRun{i.ID, false}] {
			m.w.fail("post-start-first", "%s is ready before its hook has ended", i.ID)
		}
	case state.Drain:
		m.checkStopOrder(before, cmd)
	}
}

func (m *hookModel) checkStopOrder(c state.Cluster, cmd state.Drain) {
	i, _ := c.Instances.Get(cmd.ID)
	h, _ := c.Hosts.Get(i.Host)
	scale, _ := c.Scales.Get(i.Service)
	view := c.For(i.Service)
	release, _ := view.Releases.Get(state.ReleaseKey(view.Spec.Revision))
	var since time.Time
	drained := strings.HasSuffix(cmd.Why, "is being drained")
	switch {
	case strings.HasSuffix(cmd.Why, "is no longer in the compose file"):
		since = release.At
	case scale.Stopped() && strings.Contains(cmd.Why, "stopped"):
		since = scale.Rest.Since
	case drained && !h.Reboot.InProgress() && m.w.faults == 0:
		since = h.DrainedAt
	}
	if i.Role != state.RoleServing || !m.w.works(i) || i.Unhealthy != "" || c.Time.Sub(since) > 9*time.Minute || m.w.skewed.Load() {
		return
	}
	for _, b := range m.w.boxes {
		other, _ := c.Instances.Get(b.instance)
		// The planner may not have seen a drain that has only just started.
		stopping := b.running && other.Phase == state.Draining && (other.PhaseAt.Before(c.Time) || !drained) && !c.OnLostHost(other)
		needs := slices.ContainsFunc(b.definition.DependsOn, func(d state.Dependency) bool { return d.Service == i.Service })
		if stopping && needs && b.definition.SidecarOf() != i.Service && (!drained || other.Host == i.Host) {
			m.w.fail("stop-order", "%s is drained while %s is shutting down: %s", i.ID, other.ID, cmd.Why)
		}
	}
}

// hookScenarios returns the directed scenarios of this file.
func hookScenarios(on func(hosts, rate int, keys composeKeys, steps ...step) scenario) map[string]scenario {
	chain := composeKeys{"services.web.depends_on.api.condition": "service_started", "services.web.environment.STOPS_IN": "8s"}
	addService(chain, "api", "api:1")
	chain.set("web", "post_start", "[{command: [warm, 2s]}]")
	chain.set("web", "pre_stop", "[{command: [quiet, 3s]}]")
	chain.set("web", keyReplicas, "3")
	chain.set("api", keyReplicas, "3")
	return map[string]scenario{
		"down in order":  on(1, 0, chain, step{action: "down-and-start", lasts: time.Minute}),
		"drain in order": on(3, 0, chain, step{action: "drain", host: 1, lasts: 2 * time.Minute}),
		"pre_stop hangs": on(1, 0, chain.with(composeKeys{"services.web.pre_stop": "[{command: [quiet, 1h]}]"}),
			step{action: "deploy", edit: composeKeys{"services.web.image": "web:2"}}),
		"daemon restarts during hooks": on(1, 0, chain, step{action: "restart", service: "web"},
			step{action: "kill-daemon", after: time.Second, lasts: time.Second},
			step{action: "kill-daemon", after: 12 * time.Second, lasts: time.Second}),
	}
}
