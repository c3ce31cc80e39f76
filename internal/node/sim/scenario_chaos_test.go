package sim

import (
	"context"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

// chaos injects random disturbances into a cluster.
type chaos struct {
	*sim
	// ends undo the disturbances that are still active when rage finishes.
	ends  []func()
	edits int
}

// disturbance is one kind of event and its relative frequency.
type disturbance struct {
	weight int
	happen func()
}

func newChaos(s *sim) *chaos { return &chaos{sim: s} }

func (x *chaos) between(low, high time.Duration) time.Duration {
	return x.dice.Between("chaos", low, high)
}

// injectFaults disturbs the cluster for a while and then repairs whatever does not
// recover automatically: it brings Docker back, fixes the compose file and
// releases holds.
func (x *chaos) injectFaults(of func(*chaos) []disturbance) {
	all, total := of(x), 0
	for _, d := range all {
		total += d.weight
	}
	if x.dice.Chance("faulty", 0.5) && !x.cfg.planned {
		x.onAll(func(h *simHost) { h.faults.calls.Store(true); h.faults.samples.Store(true) })
	}
	for end := time.Now().Add(x.between(20*time.Second, 100*time.Second)); time.Now().Before(end) && !x.broken(); {
		pick := x.dice.Int("chaos", total)
		for _, d := range all {
			if pick -= d.weight; pick < 0 {
				d.happen()
				break
			}
		}
		// Often strike again while the cluster is still reacting.
		pause := x.between(0, 8*time.Second)
		if x.dice.Chance("chaos", 0.4) {
			pause = x.between(0, 400*time.Millisecond)
		}
		time.Sleep(pause)
	}
	x.calm()
}

func (x *chaos) onAll(f func(*simHost)) {
	for _, h := range x.hosts {
		f(h)
	}
}

func (x *chaos) calm() {
	x.tracef("calm")
	x.onAll(func(h *simHost) {
		h.faults.calls.Store(false)
		h.faults.samples.Store(false)
		h.faults.blind.Store(false)
		h.faults.lying.Store(false)
		h.faults.lagging.Store(false)
		h.faults.nginxBroken.Store(false)
		h.faults.siteRejected.Store(false)
		h.ahead.Store(0)
	})
	for _, end := range x.ends {
		end()
	}
	x.calmHosts()
	x.load.set(0.5 + 3.5*x.dice.Float("demand"))
	x.lastEdit(x.hosts[0])
	x.hold(nil)
}

// lastEdit makes the edit that must be active at the end. A conflicting edit is
// set aside, so retry it as an operator would.
func (x *chaos) lastEdit(h *simHost) {
	for range 10 {
		x.inStep(h)
		f := h.current()
		f.webImage, f.dbImage, f.workerImage = "web:last", "db:last", "worker:last"
		if f.plainImage != "" {
			f.plainImage = "plain:last"
		}
		x.edit(h, f.good())
		applied := x.holdsWithin(10*time.Second, 100*time.Millisecond, func() bool {
			l := x.leader()
			if l == nil {
				return false
			}
			c, _ := l.process.Load().node.Cluster.Current()
			return c.Spec.Services["web"].Container.Image == "web:last"
		})
		if applied {
			return
		}
	}
}

// planned returns the disturbances caused by operators and the load.
func planned(x *chaos) []disturbance {
	return []disturbance{
		{5, func() { x.setLoad() }},
		{3, func() { x.editImage("web") }},
		{1, func() { x.editImage("worker") }},
		{1, func() { x.editImage("db") }},
		{2, func() { x.editLimits() }},
		{2, func() { x.editPolicy() }},
		{2, func() { x.editWorkers() }},
		{2, func() { x.editWrong() }},
		{4, func() { x.canary() }},
		{2, func() { n := x.dice.Int("hold", 8); x.hold(&n) }},
		{2, func() { x.hold(nil) }},
		{3, func() { x.bounce(agenttest.ErrKilled) }},
		{1, func() { x.bounce(nil) }},
		{2, func() { x.jump() }},
	}
}

// jump offsets a host's clock, temporarily or until it is repaired.
func (x *chaos) jump() {
	h := x.some()
	by := []time.Duration{10 * time.Second, time.Hour, 365 * 24 * time.Hour}[x.dice.Int("jump", 3)]
	if x.dice.Chance("jump back", 0.5) {
		by = -by
	}
	x.tracef("the clock of %s jumps by %s", h.name, by)
	h.ahead.Store(int64(by))
	if x.dice.Chance("jump mended", 0.7) {
		x.later(x.between(0, 20*time.Second), func() { h.ahead.Store(0) })
	}
}

// chaotic returns all single-host disturbances.
func chaotic(x *chaos) []disturbance {
	return append(append(planned(x), lifecycle(x, 1)...),
		disturbance{6, func() { x.accident() }},
		disturbance{2, func() { x.sicken(0.3) }},
		disturbance{1, func() { x.sicken(1) }},
		disturbance{1, func() { x.startByHand() }},
		disturbance{1, func() { x.editBad() }},
		disturbance{1, func() { x.hosts[x.dice.Int("host", len(x.hosts))].restartEngine(x) }},
		disturbance{1, func() { x.some().engine.BreakStreams() }},
		disturbance{1, func() { h := x.some(); x.flag(&h.faults.nginxBroken, "nginx broken on "+h.name) }},
		disturbance{1, func() { h := x.some(); x.flag(&h.faults.siteRejected, "site rejected on "+h.name) }},
		disturbance{1, func() { h := x.some(); x.flag(&h.faults.blind, "no samples on "+h.name) }},
		disturbance{2, func() { h := x.some(); x.flag(&h.faults.lying, "absurd samples on "+h.name) }},
		disturbance{2, func() { h := x.some(); x.flag(&h.faults.lagging, "old samples on "+h.name) }},
		disturbance{1, func() { x.orphan() }},
	)
}

func (x *chaos) some() *simHost { return x.hosts[x.dice.Int("host", len(x.hosts))] }

func (x *chaos) setLoad() {
	demand := 6 * x.dice.Float("demand")
	x.tracef("load %.2f", demand)
	x.load.set(demand)
}

func (x *chaos) edit(h *simHost, f simFile) {
	x.edits++
	x.tracef("edit %d: %+v", x.edits, editOf{f})
	h.write(f)
}

type editOf struct{ simFile }

func (e editOf) String() string {
	return fmt.Sprintf("web %s %d to %d, worker %s × %d, db %s, wrong: %v", e.webImage, e.min, e.max, e.workerImage, e.worker, e.dbImage, e.wrong)
}

// inStep waits until a host's compose file matches the cluster's or is invalid,
// so that the next edit is based on it.
func (x *chaos) inStep(h *simHost) {
	x.holdsWithin(100*time.Second, 100*time.Millisecond, func() bool {
		l := x.leader()
		if l == nil || h.process.Load() == nil {
			return false
		}
		c, _ := l.process.Load().node.Cluster.Current()
		s, err := simSpecFile{h}.Synced()
		f := h.current()
		return err == nil && s.Revision == c.Spec.Revision && (f.text == c.Spec.Source || f.wrong != nil)
	})
}

// editor returns a host that has a compose file to edit.
func (x *chaos) editor() *simHost {
	if h := x.some(); h.current().last != nil {
		return h
	}
	return x.hosts[0]
}

func (x *chaos) editImage(service string) {
	h := x.editor()
	f, image := h.current(), fmt.Sprintf("%s:%d", service, x.dice.Int("image", 3))
	switch service {
	case "web":
		f.webImage = image
	case "worker":
		f.workerImage = image
	case "db":
		f.dbImage = image
	case "plain":
		f.plainImage = image
	case "job":
		f.jobImage = image
	}
	x.edit(h, f.good())
}

// editLimits makes an edit that needs no new containers.
func (x *chaos) editLimits() {
	h := x.editor()
	f := h.current()
	f.memory = []int64{64, 96, 128}[x.dice.Int("memory", 3)]
	x.edit(h, f.good())
}

func (x *chaos) editPolicy() {
	h := x.editor()
	f := h.current()
	f.min = 1 + x.dice.Int("min", 3)
	f.max = f.min + x.dice.Int("max", 6)
	f.park = time.Duration(x.dice.Int("park", 3)) * 30 * time.Second
	f.spares = x.dice.Int("spares", 3)
	x.edit(h, f.good())
}

func (x *chaos) editWorkers() {
	h := x.editor()
	f := h.current()
	f.worker = x.dice.Int("workers", 4)
	x.edit(h, f.good())
}

func (x *chaos) editWrong() {
	h := x.editor()
	x.edit(h, h.current().bad(x.edits))
}

// editBad makes a valid edit that selects an image that never serves.
func (x *chaos) editBad() {
	h := x.editor()
	f := h.current()
	f.webImage = []string{"bad", "mute"}[x.dice.Int("bad", 2)]
	x.edit(h, f.good())
}

// hold holds web at n instances through the leader, or releases the hold if n
// is nil.
func (x *chaos) hold(n *int) {
	l := x.leader()
	if l == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	err := l.process.Load().node.Cluster.Propose(ctx, state.Hold{Service: "web", Count: n})
	x.tracef("hold: %v", err)
}

// canary starts a canary of web with another image, or ends the current canary.
func (x *chaos) canary() {
	l := x.leader()
	if l == nil {
		return
	}
	n := l.process.Load().node
	c, _ := n.Cluster.Current()
	var cmd state.Command = state.EndCanary{Canary: c.Canary.ID, Why: "by a test"}
	switch {
	case !c.Canary.Active():
		f := x.editor().current()
		f.webImage = fmt.Sprintf("web:%d", x.dice.Int("image", 3))
		f = f.good()
		x.wrote(f)
		cmd = state.StartCanary{Spec: f.last.Spec, Base: c.Spec.Revision, Share: 0.05 + 0.4*x.dice.Float("share")}
	case x.dice.Chance("promoted", 0.6):
		cmd = state.Promote{Canary: c.Canary.ID, By: "a test"}
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	err := n.Cluster.Propose(ctx, cmd)
	x.tracef("canary: %s %v", state.Kind(cmd), err)
}

// bounce stops a host's daemon and restarts it a while later.
func (x *chaos) bounce(cause error) {
	h := x.some()
	h.end(cause)
	if x.dice.Chance("stays down", 0.5) {
		time.Sleep(x.between(0, time.Second))
	} else {
		// In a multi-host cluster, a long absence makes the host lost, which a
		// planned run must avoid.
		longest := 40 * time.Second
		if x.cfg.planned && len(x.hosts) > 1 {
			longest = 2 * time.Second
		}
		time.Sleep(x.between(0, longest))
	}
	h.start()
}

// any returns one of the cluster's containers on h that is running or, if runs
// is false, stopped.
func (x *chaos) any(h *simHost, runs bool) (agent.Container, bool) {
	var some []agent.Container
	for _, k := range h.engine.Own() {
		if k.Running == runs {
			some = append(some, k)
		}
	}
	if len(some) == 0 {
		return agent.Container{}, false
	}
	return some[x.dice.Int("container", len(some))], true
}

// accident kills one container or, occasionally, most of them.
func (x *chaos) accident() {
	h := x.some()
	if x.dice.Chance("most", 0.1) {
		for _, k := range h.engine.Own() {
			if x.dice.Chance("of most", 0.7) {
				h.engine.Crash(k.ID, 1)
			}
		}
		return
	}
	k, ok := x.any(h, true)
	if !ok {
		return
	}
	switch x.dice.Int("accident", 6) {
	case 2:
		if err := h.engine.PauseByHand(k.ID, !k.Paused); err != nil {
			x.tracef("paused by hand: %v", err)
		}
		x.sickWhilePaused(h, k)
	case 0:
		h.engine.OOM(k.ID)
	case 1:
		h.engine.RemoveByHand(k.ID)
	default:
		h.engine.Crash(k.ID, 2)
	}
}

// sicken makes a fraction of the containers unresponsive for a while.
func (x *chaos) sicken(share float64) {
	h := x.some()
	lasts := x.between(100*time.Millisecond, 90*time.Second)
	for _, k := range h.engine.Own() {
		if !k.Running || (share < 1 && !x.dice.Chance("sicken", share)) {
			continue
		}
		x.tracef("sick for %s: %s", lasts, k.ID)
		x.check.trouble(k.ID, time.Now().Add(lasts))
		h.engine.SetSick(k.ID, true)
		recover := func() {
			if h.engine.SetSick(k.ID, false) {
				x.check.trouble(k.ID, time.Now())
			}
		}
		t := time.AfterFunc(lasts, recover)
		x.ends = append(x.ends, func() {
			if t.Stop() {
				recover()
			}
		})
	}
}

// sickWhilePaused records that a container may be marked as failed until it is
// unpaused.
func (x *chaos) sickWhilePaused(h *simHost, k agent.Container) {
	if k.Paused {
		return
	}
	lasts := x.between(100*time.Millisecond, 90*time.Second)
	x.check.trouble(k.ID, time.Now().Add(lasts))
	goOn := func() {
		// It may have been removed or parked by now.
		if c := x.check.parkedNow(k.Instance); !c && h.engine.PauseByHand(k.ID, false) == nil {
			x.check.trouble(k.ID, time.Now())
		}
	}
	t := time.AfterFunc(lasts, goOn)
	x.ends = append(x.ends, func() {
		if t.Stop() {
			goOn()
		}
	})
}

func (x *chaos) startByHand() {
	h := x.some()
	if k, ok := x.any(h, false); ok {
		h.engine.StartByHand(k.ID)
	}
}

func (h *simHost) restartEngine(x *chaos) {
	live := x.dice.Chance("live restore", 0.6)
	outage := x.between(100*time.Millisecond, 20*time.Second)
	x.tracef("engine %s is down for %s, live-restore %v", h.name, outage, live)
	h.stopEngine(outage, live)
}

// stopEngine makes Docker unavailable for a while.
func (h *simHost) stopEngine(outage time.Duration, liveRestore bool) {
	h.engineBack.Store(time.Now().Add(outage).UnixNano())
	h.engine.Restart(outage, liveRestore)
}

// flag enables a fault for a while.
func (x *chaos) flag(f interface{ Store(bool) }, what string) {
	lasts := x.between(100*time.Millisecond, 40*time.Second)
	x.tracef("%s for %s", what, lasts)
	f.Store(true)
	t := time.AfterFunc(lasts, func() { f.Store(false) })
	x.ends = append(x.ends, func() { t.Stop() })
}

// orphan creates a container that has our labels but is not in the state.
func (x *chaos) orphan() {
	h := x.some()
	n := 900 + x.dice.Int("orphan", 1000)
	h.engine.AddOwn(agent.Launch{Name: fmt.Sprintf("web-%d", n), Instance: fmt.Sprintf("web-%d.1", n), Service: "web"},
		fmt.Sprintf("%s:%d", h.address, 20000+n))
}
