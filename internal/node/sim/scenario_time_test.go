package sim

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

// This file has wrong clocks, and the idle periods that let a scenario span days or a year. The
// virtual time of a run is always the true time.

const (
	day = 24 * time.Hour
	// never is longer than any scenario.
	never = 100 * 365 * day
	// longKeep is the keep of the manual's example.
	longKeep = "{last: 3, daily: 7, weekly: 4, monthly: 6}"
)

func timeFeatures() []feature {
	return []feature{
		{name: "days", chance: 0.1, draw: drawBackups, arrange: func(g *generator, steps []step) []step {
			return g.spreadOver(steps, []time.Duration{time.Hour, 23 * time.Hour, 25 * time.Hour, 25 * time.Hour, 3 * day}, 4*day)
		}},
		{name: "a year", chance: 0.04, draw: drawHistory, arrange: func(g *generator, steps []step) []step {
			return g.spreadOver(steps, []time.Duration{day, day, 3 * day, 7 * day, 31 * day, 31 * day, 62 * day}, 366*day)
		}},
	}
}

func drawHistory(g *generator) {
	drawBackups(g)
	g.project.set(pickDataService(g, "x-backup.to"), "x-backup.keep", longKeep)
}

// spreadOver inserts idle periods of the given lengths until the steps span at least total. A long
// life often has a time in which all clocks are wrong.
func (g *generator) spreadOver(steps []step, lengths []time.Duration, total time.Duration) []step {
	insert := func(from int, st step) {
		at := afterAimed(steps, from+g.intn(len(steps)+1-from))
		// The delay lets the backups run that became due in the previous idle period.
		st.after = 15 * time.Second
		steps = slices.Insert(steps, at, st)
	}
	idle := func() step { return step{action: "idle", lasts: g.pick(lengths...)} }
	for total > 0 {
		st := idle()
		insert(0, st)
		total -= st.lasts
	}
	if g.chance(0.5) {
		jump := clockStep(g)
		jump.action, jump.lasts = g.pick("clocks", "boot-with-clocks"), lastingSkew
		insert(len(steps)/2, jump)
	}
	// The holds of the last steps expire too.
	for range 2 {
		insert(len(steps), step{action: "idle", lasts: 25 * time.Hour})
	}
	for n := range steps {
		if steps[n].action == "idle" && (n == 0 || steps[n-1].action != "idle") {
			steps[n].settled = n == 0 || g.chance(0.7)
		}
	}
	return append(steps, step{action: "wait", after: 20 * time.Second})
}

// lastingSkew is long enough for the cluster time to follow the clocks.
const lastingSkew = 5*time.Minute + 30*time.Second

// clockStep draws a jump of one clock or of all. Its n is the offset in seconds.
func clockStep(g *generator) step {
	offset := g.pick(time.Minute, time.Minute, time.Hour, 10*day, 365*day) * g.pick[time.Duration](1, -1)
	st := step{action: g.pick("clock", "clock", "clocks", "boot-with-clocks"), host: g.intn(len(g.hosts)), n: int(offset.Seconds())}
	if st.lasts = g.between(time.Second, 30*time.Second); g.chance(0.2) {
		st.lasts = lastingSkew
	}
	return st
}

func (w *world) timeActions() map[string]func(step) {
	return map[string]func(step){
		"wait":   func(step) {},
		"idle":   w.idle,
		"clock":  func(st step) { w.skewClocks(st, w.host(st)) },
		"clocks": func(st step) { w.skewClocks(st, w.hosts...) },
		"boot-with-clocks": func(st step) {
			w.skewClocks(st, w.hosts...)
			for st.host = range w.hosts {
				w.actions["kill-daemon"](step{host: st.host, lasts: time.Second})
			}
		},
	}
}

// skewClocks sets clocks st.n seconds ahead for st.lasts. The fault ends once the cluster time is
// right again.
func (w *world) skewClocks(st step, hosts ...*simHost) {
	const limit = 30 * time.Minute
	set := func(ahead time.Duration) {
		for _, h := range hosts {
			h.ahead.Store(int64(ahead))
		}
	}
	if !w.skewed.CompareAndSwap(false, true) {
		return
	}
	w.disturb(st.lasts, func() { set(time.Duration(st.n) * time.Second) }, func() {
		set(0)
		if !w.holdsWithin(limit, time.Second, func() bool { return w.over() || w.hasTrueTime() }) {
			w.fail("clock-recovers", "the clocks have been right for %s, and the cluster time is %s", limit, w.state().Time)
		}
		w.skewed.Store(false)
	})
}

// hasTrueTime reports whether the leader and every other running daemon have the true time.
func (w *world) hasTrueTime() bool {
	return w.node() != nil && !slices.ContainsFunc(w.hosts, func(h *simHost) bool {
		p := h.process.Load()
		return p != nil && time.Since(p.node.Cluster.Now()).Abs() > state.MaxSkew
	})
}

// idle lets st.lasts pass at no cost: no daemon runs and no client acts, while the containers stay up.
func (w *world) idle(st step) {
	if !w.holdsWithin(time.Hour, time.Second, func() (quiet bool) {
		w.locked(func() { quiet = w.pending == 0 })
		return quiet
	}) {
		w.fail("settles", "a step has not ended within an hour")
		return
	}
	w.locked(func() { w.faults, w.idleUntil, w.idled = w.faults+1, time.Now().Add(st.lasts), w.idled+st.lasts })
	up := slices.DeleteFunc(slices.Clone(w.hosts), func(h *simHost) bool { return h.process.Load() == nil })
	for _, h := range up {
		h.end(agenttest.ErrKilled)
	}
	time.Sleep(st.lasts)
	w.locked(func() { w.faults, w.calmSince, w.harmed = w.faults-1, time.Now(), time.Now() })
	for _, h := range up {
		h.start()
	}
}

// hurry skips to the deadline of a release that has been blocked for a while, once for each revision.
func (w *world) hurry() {
	const watched, skipped = 100 * time.Second, 20 * time.Minute
	var due bool
	w.locked(func() {
		revisions := w.latest.Spec.Revision + w.latest.ProjectChanges
		if due = w.scenario.hurried && w.pending == 0 && !w.blocked.IsZero() && time.Since(w.blocked) > watched && w.hurried != revisions; due {
			w.hurried = revisions
		}
	})
	if due {
		w.tracef("the run skips %s", skipped)
		w.idle(step{lasts: skipped})
	}
}

// untilNextTick returns the time until the clients act again.
func (w *world) untilNextTick() time.Duration {
	w.guard.Lock()
	defer w.guard.Unlock()
	return time.Second + max(0, time.Until(w.idleUntil)).Truncate(time.Second)
}
