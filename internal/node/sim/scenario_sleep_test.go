package sim

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/lbconfig"
)

// Some scenarios get the site "wiki" and the worker "mailer" with min: 0, and --idle for their side
// projects. Sites that may sleep get single requests instead of a steady load. The invariants are:
//
//   - work-wakes: a waiting request or job wakes its service. missing-instance-replaced then
//     requires an instance.
//   - sleeps-only-if-idle: nothing falls asleep within the idle time of a request or job.
//   - sleep-needs-reports: no site falls asleep while a host cannot report on it.
const (
	simIdle = 40 * time.Second
	// reportLag is how old the reports behind a committed decision may be.
	reportLag = 12 * time.Second
	wakeLimit = 25 * time.Second
)

func sleepers() composeKeys {
	k := composeKeys{}
	for _, name := range []string{"wiki", "mailer", "queue"} {
		addService(k, name, name+":1")
	}
	for _, name := range []string{"wiki", "mailer"} {
		k.set(name, "x-autoscale.min", "0")
		k.set(name, "x-autoscale.max", "2")
		k.set(name, "x-autoscale.idle", simIdle.String())
	}
	k.set("wiki", "x-ingress.hosts", "[wiki.test]")
	k.set("wiki", "x-ingress.port", "4000")
	k.set("mailer", "x-autoscale.metric", "{command: [length], in: queue, every: 2s, per_instance: 10}")
	return k
}

// withSleep adds sleeping services and their work to some scenarios, from a separate random stream.
func withSleep(sc scenario, g generator, forced bool) scenario {
	if g.random = rand.New(rand.NewPCG(sc.seed, 4)); !g.chance(0.15) && !forced {
		return sc
	}
	keys := sleepers()
	keys.set("wiki", "x-autoscale.park", g.pick("", "30s", "10m"))
	sc.project = sc.project.with(keys)
	g.project = sc.project
	for range 3 + g.intn(4) {
		at, sleeper := g.intn(len(sc.steps)), g.pick("wiki", "mailer")
		st := g.pick(
			step{action: "request", service: "wiki"}, step{action: "request", service: "wiki"},
			step{action: "enqueue", service: "mailer"}, step{action: "enqueue", service: "mailer"},
			step{action: "mute-nginx"}, step{action: "restart", service: sleeper}, step{action: "stop", service: "queue"},
			step{action: "deploy", edit: composeKeys{"services." + sleeper + ".image": g.nextImage(sleeper)}},
		)
		if st.project = sc.steps[at].project; st.service != "" {
			st.service = state.Qualify(st.project, st.service)
		}
		st.host, st.lasts = g.intn(len(sc.hosts)), g.pick(time.Second, 2*simIdle)
		st.settled, st.after = g.chance(0.5), g.between(simIdle/2, 2*simIdle)
		sc.steps = slices.Insert(sc.steps, afterAimed(sc.steps, at+1), st)
	}
	return sc
}

// demand is a request or a queued job.
type demand struct {
	service string
	// host received the request, and is nil for a job. worker runs the job.
	host   *simHost
	worker *box
	lasts  time.Duration
	// started and ended are zero until then.
	arrived, started, ended time.Time
}

func (d *demand) waiting() bool { return d.started.IsZero() && d.ended.IsZero() }

// sleepModel holds the work of the services that may sleep. The world's guard protects it.
type sleepModel struct {
	*world
	demands []*demand
	// polled is the time of each nginx's last report, and muted is when it responds again.
	polled, muted map[*simHost]time.Time
}

func attachSleep(w *world) hooks {
	m := &sleepModel{world: w, polled: map[*simHost]time.Time{}, muted: map[*simHost]time.Time{}}
	add := func(st step, h *simHost) {
		w.locked(func() {
			m.demands = append(m.demands, &demand{service: st.service, host: h, lasts: st.lasts, arrived: time.Now()})
		})
	}
	return hooks{
		actions: map[string]func(step){
			"request":    func(st step) { add(st, w.host(st)) },
			"enqueue":    func(st step) { add(st, nil) },
			"mute-nginx": func(st step) { w.locked(func() { m.muted[w.host(st)] = time.Now().Add(st.lasts) }) },
		},
		parts: func(h *simHost, p *node.Parts) { p.Runtime, p.Activity = sleepHost{m, h}, sleepHost{m, h}.activity },
		tick:  m.advance, commit: m.checkSleep, unsettled: m.openDemand,
	}
}

// sleepHost is one host's nginx and metric commands.
type sleepHost struct {
	model *sleepModel
	host  *simHost
}

func (h sleepHost) activity(context.Context) (map[string]lbconfig.SiteActivity, error) {
	m, sites := h.model, h.host.balance.Config().Sites
	m.guard.Lock()
	defer m.guard.Unlock()
	if time.Now().Before(m.muted[h.host]) {
		return nil, errors.New("nginx does not respond")
	}
	m.polled[h.host] = time.Now()
	all := map[string]lbconfig.SiteActivity{}
	for _, site := range sites {
		var a lbconfig.SiteActivity
		for _, d := range m.demands {
			if d.host != h.host || d.service != site.Service {
				continue
			}
			a.Requests++
			if d.waiting() && site.Sleep.Hold {
				a.Waiting, a.Held = true, a.Held+1
			}
			if d.ended.IsZero() {
				a.Open++
			}
		}
		if site.Sleep.Timeout > 0 {
			all[site.Service] = a
		}
	}
	return all, nil
}

// Run implements appmetric.Runtime. It prints the number of waiting jobs, without the running ones.
func (h sleepHost) Run(_ context.Context, container string, _ []string, stdout, _ io.Writer) (int, error) {
	h.model.guard.Lock()
	defer h.model.guard.Unlock()
	for _, b := range h.model.boxes {
		if b.host != h.host || b.id != container || !b.answers() {
			continue
		}
		length := 0
		for _, d := range h.model.demands {
			if d.waiting() && d.service == state.Qualify(b.definition.Project, "mailer") {
				length++
			}
		}
		_, err := fmt.Fprintln(stdout, length)
		return 0, err
	}
	return 0, errors.New("the container is not running")
}

// advance plays one second of every open request and job. Either gives up after waiting a minute.
func (m *sleepModel) advance(c state.Cluster) {
	m.guard.Lock()
	defer m.guard.Unlock()
	for _, d := range m.demands {
		switch {
		case !d.ended.IsZero():
		case d.waiting() && time.Since(d.arrived) < time.Minute:
			m.start(c, d)
		case d.waiting(), time.Since(d.started) >= d.lasts, d.worker != nil && (!d.worker.running || d.worker.stopping):
			if d.ended = time.Now(); d.worker != nil {
				d.worker.cores = 0
			}
		}
	}
}

// start gives a waiting request or job to an instance, or checks that its service is being woken.
func (m *sleepModel) start(c state.Cluster, d *demand) {
	// A sleeping project has no queue that could accept a job.
	if !c.MaySleep(d.service) || (d.host == nil && c.ProjectAsleep(projectIn(d.service))) || (d.host != nil && m.machines[d.host].away) {
		d.ended = time.Now()
		return
	}
	for i := range c.Replicas(d.service) {
		if b := m.boxes[i.ID]; m.works(i) && b.cores == 0 {
			if d.started = time.Now(); d.host == nil {
				d.worker, b.cores = b, 0.5
			}
			return
		}
	}
	if c.Asleep(d.service) && time.Since(laterOf(d.arrived, laterOf(m.calmSince, m.muted[d.host]))) > wakeLimit {
		m.fail("work-wakes", "%s is asleep, although work has waited for %s", d.service, wakeLimit)
	}
}

func (m *sleepModel) openDemand(state.Cluster) string {
	m.guard.Lock()
	defer m.guard.Unlock()
	if slices.ContainsFunc(m.demands, func(d *demand) bool { return d.ended.IsZero() }) {
		return "a request or job is open"
	}
	return ""
}

// checkSleep checks the services that a command puts to sleep.
func (m *sleepModel) checkSleep(before, after state.Cluster, _ state.Command) {
	m.guard.Lock()
	defer m.guard.Unlock()
	for name, s := range after.Spec.Services {
		if scale, _ := after.Scales.Get(name); scale.Sleep.Waking && scale.Desired > 1 && s.Idle > 0 {
			m.reached[name+" wakes with several instances"] = true
		}
		if before.Asleep(name) == after.Asleep(name) {
			continue
		}
		if last, asleep := after.SleepOf(name); !asleep {
			m.reached[name+" woken by "+last.Why] = true
			continue
		}
		for h := range after.Hosts.Values() {
			if s.WakesByRequest() && !h.IsLost() && time.Since(m.polled[m.hostNamed(h.Name)]) > reportLag {
				m.fail("sleep-needs-reports", "%s falls asleep without a report from %s", name, h.Name)
			}
		}
		for _, d := range m.demands {
			if d.service == name && m.keepsAwake(d) {
				m.fail("sleeps-only-if-idle", "%s falls asleep despite work that started %s ago", name, time.Since(d.started))
			}
		}
	}
}

// keepsAwake reports whether the leader must have learned that work was done within the idle time.
func (m *sleepModel) keepsAwake(d *demand) bool {
	const sampling = 3 * time.Second
	if d.started.IsZero() || time.Since(d.started) < reportLag || (!d.ended.IsZero() && time.Since(d.ended) > simIdle-sampling) {
		return false
	}
	h := d.host
	if h == nil {
		h = d.worker.host
	}
	return !m.machines[h].away && m.machines[h].awayAt.Before(d.arrived)
}

// TestSimSleep checks that services and projects do fall asleep, and wake for the expected reasons.
func TestSimSleep(t *testing.T) {
	testenv.CI(t)
	inParallel(t)
	const long = 2 * simIdle
	sc := scenario{hosts: slices.Repeat([]hostSize{roomyHost()}, 3), project: sleepers(), steps: []step{
		{action: "mute-nginx", host: 1, lasts: long, settled: true},
		{action: "deploy", project: "pr-1"},
		{action: "enqueue", service: "mailer", lasts: long, after: 2 * long},
		{action: "request", service: "pr-1.wiki", host: 1, lasts: long},
		{action: "kill-leader", lasts: 5 * time.Second, after: 10 * time.Second},
		{action: "request", service: "wiki", host: 2, lasts: long},
		{action: "stop", service: "queue", lasts: simIdle, settled: true, after: long},
	}}
	o := play(t, sc, isDecisive)
	for _, v := range o.violations {
		t.Errorf("%s\nThe end of the trace:%s", v, v.history())
	}
	for _, want := range []string{
		"wiki woken by a request", "pr-1.queue woken by a request",
		"mailer woken by a metric value of 1", "mailer woken by an unreadable metric",
	} {
		if !o.reached[want] {
			t.Errorf("the scenario does not reach %q", want)
		}
	}
}

func TestSimBurstFromZero(t *testing.T) {
	testenv.CI(t)
	inParallel(t)
	keys := sleepers()
	keys.set("wiki", "x-autoscale.in_flight", "{per_instance: 1}")
	request := step{action: "request", service: "wiki", lasts: time.Second}
	sc := scenario{hosts: slices.Repeat([]hostSize{roomyHost()}, 3), project: keys, steps: []step{
		{action: "mute-nginx", lasts: time.Second, settled: true},
		{action: "mute-nginx", lasts: 5 * time.Second, after: 4 * simIdle}, request, request, request,
	}}
	o := play(t, sc, isDecisive)
	for _, v := range o.violations {
		t.Errorf("%s\nThe end of the trace:%s", v, v.history())
	}
	if !o.reached["wiki wakes with several instances"] {
		t.Errorf("the burst did not size the wake: %v", o.reached)
	}
}
