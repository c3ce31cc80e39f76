package sim

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

const operator = "an operator"

// operatorActions returns the commands of an operator. The cluster may reject any of them.
func (w *world) operatorActions() map[string]func(step) {
	canary := func(decide func(id uint64) state.Command) func(step) {
		return func(st step) {
			w.deploy(st, float64(st.n)/100)
			if k := w.state().Canary; k.Active() {
				w.afterward(st.lasts, func() { w.command(decide(k.ID)) })
			}
		}
	}
	return map[string]func(step){
		"deploy":          func(st step) { w.deploy(st, 0) },
		"edit":            w.editFile,
		"rollback":        w.rollBack,
		"deploy-when-due": w.deployWhenDue,
		"releases": func(st step) {
			for n := range st.n {
				image := fmt.Sprintf("%s:%d-%d", st.service, w.state().Spec.Revision, n)
				w.deploy(step{edit: composeKeys{"services." + st.service + ".image": image}}, 0)
				time.Sleep(time.Second)
			}
		},
		"canary": func(st step) {
			w.deploy(st, float64(st.n)/100)
			w.afterward(st.lasts, func() {})
		},
		"canary-promote": canary(func(id uint64) state.Command { return state.Promote{Canary: id, By: operator} }),
		"canary-abort":   canary(func(id uint64) state.Command { return state.EndCanary{Canary: id, Why: "by " + operator} }),
		"restart":        func(st step) { w.command(state.RestartService{Service: st.service, By: operator}) },
		"run-job": func(st step) {
			if serviceIn(w.state(), st.service).Once() {
				w.command(state.RunJob{Service: st.service, By: operator, Again: true})
			}
		},
		"stop": func(st step) {
			w.commandFor(st.lasts, state.StopService{Service: st.service, By: operator}, state.StartService{Service: st.service, By: operator})
		},
		"create-unlogged": func(st step) {
			p, _ := w.state().Pairs.Get(st.service)
			w.command(state.AdvancePair{Service: st.service, Version: p.Version, Step: state.StepInspected, Reason: "its unlogged tables"})
		},
		"scale": func(st step) {
			w.commandFor(st.lasts, state.Hold{Service: st.service, Count: &st.n}, state.Hold{Service: st.service})
		},
		"drain": func(st step) {
			w.commandFor(st.lasts, state.DrainHost{Name: w.host(st).name}, state.DrainHost{Name: w.host(st).name, Off: true})
		},
	}
}

// command commits an operator's command, and traces a rejection.
func (w *world) command(cmd state.Command) {
	if err := w.propose(cmd); err != nil {
		w.tracef("rejected: %v", err)
	}
}

// commandFor commits a command and, unless lasts is 0, its opposite after that time.
func (w *world) commandFor(lasts time.Duration, cmd, opposite state.Command) {
	w.command(cmd)
	if lasts > 0 {
		w.afterward(lasts, func() { w.command(opposite) })
	}
}

// afterward calls f after a delay, while other steps continue. The run does not settle before.
func (w *world) afterward(delay time.Duration, f func()) {
	w.locked(func() { w.pending++ })
	w.later.Go(func() {
		time.Sleep(delay)
		f()
		w.locked(func() { w.pending-- })
	})
}

func (w *world) locked(f func()) {
	w.guard.Lock()
	defer w.guard.Unlock()
	f()
}

// edited returns the active revision's file after an edit.
func (w *world) edited(edit composeKeys) simFile {
	w.guard.Lock()
	active := w.written[w.latest.Spec.Source]
	w.guard.Unlock()
	return w.compose(active.with(edit))
}

// deploy deploys an edit through a host's daemon, as a canary unless share is 0. It confirms
// a change of storage if st.n is 1.
func (w *world) deploy(st step, share float64) { w.deployIn(context.Background(), st, share) }

func (w *world) deployIn(ctx context.Context, st step, share float64) {
	p := w.host(st).process.Load()
	if p == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Hour)
	defer cancel()
	// A request ends with its daemon.
	defer context.AfterFunc(p.ctx, cancel)()
	target, text := w.deployTarget(st)
	d := exchange.Deploy{Text: text, By: operator, Canary: share}
	w.locked(func() { w.deploying++ })
	defer w.locked(func() { w.deploying-- })
	began := time.Now()
	sent := func(uint64, error) {}
	if st.project == "" && share == 0 {
		sent = w.beginDeploy(p.node, d, st.action == "up")
	}
	done, err := p.node.Releases.In(target).Deploy(ctx, d)
	if e, ok := errors.AsType[*state.UnconfirmedError](err); ok && st.n == 1 {
		d.Confirm = confirmationOf(e)
		done, err = p.node.Releases.In(target).Deploy(ctx, d)
	}
	sent(done.Revision, err)
	if err != nil {
		w.tracef("rejected: %v", err)
		w.checkRejection(st.project, began, err)
	}
}

// deployWhenDue deploys just after the next run of a scheduled job has been assigned. If
// st.lasts is not 0, the engine restarts at that moment, which delays the launch.
func (w *world) deployWhenDue(st step) {
	const margin = 200 * time.Millisecond
	if run, _ := w.state().Jobs.Get(st.service); run.Next.After(time.Now()) {
		time.Sleep(time.Until(run.Next) - margin)
	}
	if st.lasts > 0 {
		w.actions["restart-engine"](st)
	}
	time.Sleep(margin + 10*time.Millisecond)
	w.deploy(st, 0)
}

// confirmationOf returns the confirmation that an error asks for, or nil if there is no error.
func confirmationOf(e *state.UnconfirmedError) *state.Confirmation {
	if e == nil {
		return nil
	}
	confirm := &state.Confirmation{Project: e.Project}
	for _, change := range e.Storage {
		confirm.Storage = append(confirm.Storage, change.From.Service)
	}
	return confirm
}

// faultActions returns the faults and the changes of the load.
func (w *world) faultActions() map[string]func(step) {
	bounce := func(h *simHost, cause error, lasts time.Duration) {
		w.disturbHost(h, lasts, func() { h.end(cause) }, h.start)
	}
	return map[string]func(step){
		"crash":     func(st step) { w.crash(st.service, 1, 2) },
		"crash-all": func(st step) { w.crash(st.service, 1000, 2) },
		"crash-often": func(st step) {
			for end := time.Now().Add(st.lasts); time.Now().Before(end); time.Sleep(w.dice.Between("crashes", time.Second, 6*time.Second)) {
				w.crash(st.service, 1, 2)
			}
		},
		"exit":      func(st step) { w.crash(st.service, 1, 0) },
		"hang":      w.hang,
		"fall-sick": w.fallSick,
		"load":      w.changeLoad,
		"slow": func(st step) {
			w.disturb(st.lasts, func() { w.locked(func() { w.slowed++ }); w.harm() }, func() { w.locked(func() { w.slowed-- }); w.harm() })
		},
		"kill-daemon": func(st step) { bounce(w.host(st), agenttest.ErrKilled, st.lasts) },
		"kill-leader": func(st step) { bounce(w.leader(), agenttest.ErrKilled, st.lasts) },
		"restart-daemon": func(st step) {
			if !w.anyHostDisturbed() {
				bounce(w.host(st), nil, st.lasts)
			}
		},
		"reboot": func(st step) { w.powerCut(w.host(st), st.lasts) },
		"restart-engine": func(st step) {
			h := w.host(st)
			w.disturbHost(h, st.lasts, func() { w.harm(); h.stopEngine(st.lasts, true) }, w.harm)
		},
		"partition": func(st step) {
			h := w.host(st)
			w.disturbHost(h, st.lasts, func() { w.cutOff(h, true) }, func() { w.cutOff(h, false) })
		},
		"fill-disk":   w.fillDisk,
		"break-nginx": func(st step) { w.toggle(&w.host(st).faults.nginxBroken, st.lasts) },
		"fail-calls":  func(st step) { w.toggle(&w.host(st).faults.calls, st.lasts) },
		"congest":     w.congest,
		"crash-alone": w.crashAlone,
		"docker-stop": w.stopByHand,
		"lose-host":   func(st step) { w.loseHost(w.host(st)) },
		"remove-host": func(st step) {
			if h := w.host(st); w.loseHost(h) {
				w.afterward(30*time.Second, func() { w.command(state.RemoveHost{Name: h.name, Force: true}) })
			}
		},
	}
}

// harm records a fault that may make a good version fail.
func (w *world) harm() { w.locked(func() { w.harmed = time.Now() }) }

// disturb runs a fault for a while. Liveness bounds start again when it has ended.
func (w *world) disturb(lasts time.Duration, begin, end func()) {
	w.locked(func() { w.faults++ })
	begin()
	w.afterward(lasts, func() {
		end()
		w.locked(func() { w.faults-- })
	})
}

// toggle turns a fault switch on for a while.
func (w *world) toggle(fault *atomic.Bool, lasts time.Duration) {
	w.disturb(lasts, func() { w.harm(); fault.Store(true) }, func() { w.harm(); fault.Store(false) })
}

// disturbHost is disturb for a fault of a host. It does nothing if the host has another fault.
func (w *world) disturbHost(h *simHost, lasts time.Duration, begin, end func()) {
	if h == nil || !w.claim(h) {
		return
	}
	w.disturb(lasts, begin, func() {
		end()
		w.locked(func() { w.machines[h].disturbed = false })
	})
}

// claim marks a host as disturbed, and returns false if it already is.
func (w *world) claim(h *simHost) (free bool) {
	w.locked(func() { free, w.machines[h].disturbed = !w.machines[h].disturbed, true })
	return free
}

func (w *world) anyHostDisturbed() (disturbed bool) {
	w.locked(func() {
		for _, m := range w.machines {
			disturbed = disturbed || m.disturbed
		}
	})
	return disturbed
}

// cutOff disconnects a host from the other hosts and from clients, or connects it again.
func (w *world) cutOff(h *simHost, cut bool) {
	w.locked(func() {
		m := w.machines[h]
		m.away, m.awayAt, w.harmed = cut, time.Now(), time.Now()
		// A rollback that follows does not answer for what the fault has taken away.
		clear(w.bestShare)
	})
	w.net.isolate(h, cut)
}

// powerCut stops a host and everything on it for a while.
func (w *world) powerCut(h *simHost, lasts time.Duration) {
	w.disturbHost(h, lasts, func() { w.powerOff(h, lasts) }, func() { w.cutOff(h, false); h.start() })
}

func (w *world) powerOff(h *simHost, lasts time.Duration) {
	w.cutOff(h, true)
	h.end(agenttest.ErrKilled)
	w.locked(func() { w.machines[h].boots++ })
	for _, k := range h.engine.Own() {
		// Docker reports this code after a power cut, so an interrupted run does not look complete.
		if serviceIn(w.state(), k.Service).Once() {
			h.engine.Crash(k.ID, 255)
		}
	}
	h.stopEngine(lasts, false)
}

// loseHost powers a host off permanently. It returns false if that would cost the quorum.
func (w *world) loseHost(h *simHost) bool {
	if len(w.hosts) < 3 || w.anyHostDisturbed() || !w.claim(h) {
		return false
	}
	w.disturb(time.Second, func() { w.powerOff(h, time.Second) }, func() {})
	return true
}

// running returns up to limit running containers of a service, oldest first.
func (w *world) running(service string, limit int) (found []*box) {
	w.guard.Lock()
	defer w.guard.Unlock()
	for i := range w.latest.Of(service) {
		if b := w.boxes[i.ID]; b != nil && b.running && !b.paused && len(found) < limit {
			found = append(found, b)
		}
	}
	return found
}

// crash makes up to limit containers of a service exit with a code.
func (w *world) crash(service string, limit, code int) {
	for _, b := range w.running(service, limit) {
		w.harm()
		if code == 0 && b.definition.Once() {
			// The run has succeeded early, even if its image would have failed.
			w.locked(func() { b.behavior.EndsAfter, b.behavior.ExitCode = time.Nanosecond, 0 })
		}
		b.host.engine.Crash(b.id, code)
	}
}

// crashAlone partitions a host, and crashes its containers while it has no leader.
func (w *world) crashAlone(st step) {
	h := w.host(st)
	w.actions["partition"](st)
	w.afterward(st.lasts/4, func() {
		for _, k := range h.engine.Own() {
			w.harm()
			h.engine.Crash(k.ID, 2)
		}
	})
}

// stopByHand runs docker stop on a container, which exits with code 0. Only a daemon that is watching
// can tell that from the end of a job.
func (w *world) stopByHand(st step) {
	time.Sleep(time.Second)
	for _, b := range w.running(st.service, 1) {
		// The end of the run would otherwise race with the stop.
		var ending bool
		w.locked(func() {
			ending = b.behavior.EndsAfter > 0 && b.behavior.EndsAfter-time.Since(b.startedAt) < 2*time.Second
		})
		if !ending && !w.anyHostDisturbed() {
			w.harm()
			b.host.engine.StopByHand(b.id)
			time.Sleep(2 * time.Second)
		}
	}
}

// hang makes up to st.n containers of a service unresponsive for a while.
func (w *world) hang(st step) {
	for _, b := range w.running(st.service, st.n) {
		set := func(hung bool) func() {
			return func() {
				w.locked(func() { b.hung, b.hungAt, w.harmed = hung, time.Now(), time.Now() })
				w.check.excuse(b.id, time.Now().Add(st.lasts))
				b.host.engine.SetSick(b.id, hung)
			}
		}
		w.disturb(st.lasts, set(true), set(false))
	}
}

// changeLoad sets the request rate, permanently if st.lasts is 0.
func (w *world) changeLoad(st step) {
	if st.lasts == 0 {
		w.disturb(0, func() { w.locked(func() { w.rate = st.n }) }, func() {})
		return
	}
	w.disturb(st.lasts, func() { w.locked(func() { w.spike = st.n }) }, func() { w.locked(func() { w.spike = 0 }) })
}

// excuse extends the time until which a container may legitimately be marked as failed.
func (k *checker) excuse(id string, until time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.troubled[id] = laterOf(k.troubled[id], until)
}

// editFile edits a host's compose file. The cluster has not settled while the daemon may be delaying a removal.
func (w *world) editFile(st step) {
	w.host(st).write(w.edited(st.edit))
	w.locked(func() { w.editDue = time.Now().Add(5 * time.Second) })
}
