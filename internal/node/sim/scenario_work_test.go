package sim

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/observe/sample"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// A service with JOBS_TAKE alternates between pauses and declared jobs that use no CPU. A service with
// EXITS_AFTER exits with code 0 after that time. The invariants are:
//
//   - idle-leaves-first: no instance with a job is drained while an equivalent instance is idle.
//   - clean-exit-is-no-failure: such an exit, or a restart of Docker, counts against nothing.
//   - clean-exit-restarts: the replacement of such an instance is placed without a delay.

// sampleLag is how old the samples behind a committed decision may be.
const sampleLag = 3 * time.Second

// workScenario draws scaling steps, two deploys, elections and restarts of Docker on three hosts.
func workScenario(seed uint64) scenario {
	random := rand.New(rand.NewPCG(seed, 6))
	sc := scenario{seed: seed, hosts: []hostSize{roomyHost(), roomyHost(), roomyHost()}, project: composeKeys{}}
	addService(sc.project, "crew", "crew:1")
	sc.project.set("crew", "environment.JOBS_TAKE", "40s")
	sc.project.set("crew", "x-autoscale", "{min: 1, max: 6}")
	sc.project.set("crew", keyUpdate+"order", []string{"start-first", "stop-first"}[seed%2])
	addService(sc.project, "cycler", "cycler:1")
	sc.project.set("cycler", "environment.EXITS_AFTER", "11s")
	sc.project.set("cycler", keyReplicas, "2")
	sc.project.set("cycler", keyUpdate+"monitor", "30s")
	for n := range 20 {
		count := []int{4, 1}[n%2] + random.IntN(3)
		pause := 15*time.Second + time.Duration(random.IntN(20000))*time.Millisecond
		switch n {
		case 5, 13:
			edit := composeKeys{"services.crew.image": fmt.Sprint("crew:", n), "services.cycler.image": fmt.Sprint("cycler:", n)}
			sc.steps = append(sc.steps, step{action: "deploy", after: pause, edit: edit})
		case 3, 11:
			sc.steps = append(sc.steps, step{action: "kill-leader", after: pause, lasts: time.Second})
			pause = time.Millisecond
		case 8:
			sc.steps = append(sc.steps, step{action: "restart-engine", after: pause, host: random.IntN(3), lasts: 15 * time.Second})
		}
		sc.steps = append(sc.steps, step{action: "set-count", service: "crew", n: count, after: pause})
	}
	// The run cannot settle while instances keep exiting.
	sc.steps = append(sc.steps, step{action: "deploy", after: time.Minute, edit: composeKeys{"services.cycler.environment.EXITS_AFTER": ""}})
	return sc
}

func TestSimWork(t *testing.T) {
	testenv.CI(t)
	for seed := range uint64(8) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			inParallel(t)
			o := play(t, workScenario(seed), isDecisive)
			for _, v := range o.violations {
				t.Errorf("%s\nThe end of the trace:%s", v, v.history())
			}
			seen := map[state.EventKind]int{}
			for _, e := range o.events {
				seen[e.Kind]++
			}
			if seen[state.EventInstanceExited] < 20 || seen[state.EventInstanceDraining] < 20 || seen[state.EventReleaseFailed] > 0 {
				t.Errorf("want many exits and drains, and no failed release: %v", seen)
			}
		})
	}
}

// workModel holds the jobs of the instances. The world's guard protects it.
type workModel struct {
	*world
	shifts map[string]shift
	// exited maps service name to the time of a clean exit that still awaits its replacement.
	exited map[string]time.Time
}

// shift is a job or a pause.
type shift struct {
	busy       bool
	start, end time.Time
}

func attachWork(w *world) hooks {
	m := &workModel{world: w, shifts: map[string]shift{}, exited: map[string]time.Time{}}
	return hooks{
		actions: map[string]func(step){"set-count": func(st step) {
			w.holdsWithin(time.Minute, 100*time.Millisecond, func() bool { return w.propose(state.Hold{Service: st.service, Count: &st.n}) == nil })
		}},
		parts: func(_ *simHost, p *node.Parts) { p.Sampler = workSampler{p.Sampler, m} },
		behave: func(_ *simHost, l agent.Launch, b *agenttest.Behaviour) {
			w.locked(func() {
				if after := timing(w.definitions[[2]string{l.Service, l.Revision}], "EXITS_AFTER"); after > 0 {
					b.EndsAfter = after
				}
			})
		},
		tick: m.advance, commit: m.checkWork,
	}
}

// workSampler adds the declared jobs to a host's samples.
type workSampler struct {
	node.Sampler
	model *workModel
}

func (s workSampler) Sample(ctx context.Context, now time.Time, targets []sample.Target) ([]autoscale.Sample, error) {
	all, err := s.Sampler.Sample(ctx, now, targets)
	s.model.locked(func() {
		for _, t := range targets {
			for n := range all {
				if all[n].Instance == t.Instance && t.Work && s.model.shifts[t.Instance].busy {
					all[n].Jobs = 1
				}
			}
		}
	})
	return all, err
}

func (m *workModel) advance(state.Cluster) {
	m.guard.Lock()
	defer m.guard.Unlock()
	now := time.Now()
	for id, b := range m.boxes {
		if takes := timing(b.definition, "JOBS_TAKE"); takes > 0 && b.running && !now.Before(m.shifts[id].end) {
			m.shifts[id] = shift{!m.shifts[id].busy, now, now.Add(m.dice.Between("shift/"+id, time.Second, takes))}
		}
	}
	for name, at := range m.exited {
		if m.faults > 0 {
			delete(m.exited, name)
		} else if now.Sub(at) > 2*time.Second {
			m.fail("clean-exit-restarts", "%s has no replacement %s after a clean exit", name, now.Sub(at))
		}
	}
}

func (m *workModel) checkWork(before, after state.Cluster, cmd state.Command) {
	m.guard.Lock()
	defer m.guard.Unlock()
	switch cmd := cmd.(type) {
	case state.Fail:
		i, _ := before.Instances.Get(cmd.ID)
		if f, counted := after.Failures.Get(i.Service); counted && timing(m.definitionOf(i), "EXITS_AFTER") > 0 {
			m.fail("clean-exit-is-no-failure", "%s has a failure: %+v", i.ID, f)
		}
	case state.ReportExit:
		i, _ := before.Instances.Get(cmd.ID)
		if scale, _ := after.Scales.Get(i.Service); timing(m.definitionOf(i), "EXITS_AFTER") > 0 {
			if active, _, _ := m.check.count(after, i.Service); active < scale.Wanted() {
				m.exited[i.Service] = time.Now()
			}
		}
	case state.Place:
		delete(m.exited, cmd.Service)
	case state.Drain:
		victim, _ := before.Instances.Get(cmd.ID)
		long := func(s shift) bool { return !s.start.IsZero() && time.Since(s.start) > sampleLag }
		if job := m.shifts[victim.ID]; !job.busy || !long(job) || victim.Phase != state.Ready {
			return
		}
		for i := range after.Replicas(victim.Service) {
			if pause := m.shifts[i.ID]; i.Phase == state.Ready && i.Revision == victim.Revision && !pause.busy && long(pause) {
				m.fail("idle-leaves-first", "%s is drained during a job, while %s is idle: %s", victim.ID, i.ID, cmd.Why)
			}
		}
	}
}
