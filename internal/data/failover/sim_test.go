package failover_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/data/failover"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/helper/lease"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

var (
	runs  = flag.Int("sim.runs", 1000, "number of seeds")
	first = flag.Uint64("sim.seed", 0, "first seed")
)

// world is a cluster with one database. It runs the real state, planner and machine, one
// second per tick.
type world struct {
	// db is the name of the database, qualified with its project.
	project, db string

	rand  *rand.Rand
	now   time.Time
	hosts []*host
	// cut is the set of broken links, and thawed has the end of each host's last freeze.
	cut    map[[2]string]bool
	thawed map[string]time.Time

	cluster state.Cluster
	leader  *host
	contact map[string]time.Time
	broken  map[string]map[string]string
	// delayed holds the proposals that timed out and may yet be committed.
	delayed []state.Command
	// proposed holds every step of the pair that a host has proposed.
	proposed []state.Command
	// planned is the index of the last round without steps, and wake is when the next is due.
	planned uint64
	wake    time.Time
	calm    bool

	// mutate breaks a rule. It may be nil.
	mutate mutation

	// limit is the limit with which a server starts unless it is given another.
	limit        int
	rows, epoch  int
	acknowledged []int
	lastWrite    time.Time
	violation    string
	steps        map[state.PairStep]int
}

// mutation replaces the machine's decision.
type mutation func(w *world, h *host, in failover.Input) failover.Action

func newWorld(seed uint64, hosts int) *world { return newWorldIn("", seed, hosts) }

func newWorldIn(project string, seed uint64, hosts int) *world {
	w := &world{
		project: project, db: state.Qualify(project, "db"),
		rand: rand.New(rand.NewPCG(seed, 1)), now: time.Unix(1e9, 0), cluster: state.New(), steps: map[state.PairStep]int{},
		cut: map[[2]string]bool{}, thawed: map[string]time.Time{}, contact: map[string]time.Time{}, limit: 100,
	}
	w.commit(state.CreateCluster{ID: "c"})
	for n := range hosts {
		h := &host{name: fmt.Sprint("h", n+1), daemon: true, disk: disk{slots: map[string]bool{}}}
		address := fmt.Sprint("192.0.2.", n+1)
		w.commit(state.RegisterHost{Name: h.name, Address: address, Peer: address + ":7946", CPUs: 2, Memory: 1 << 30, Format: state.Format})
		w.hosts = append(w.hosts, h)
	}
	w.deploy(true)
	return w
}

func (w *world) deploy(standby bool) {
	hash := fmt.Sprint(w.cluster.Index)
	c := w.cluster.In(w.project)
	w.commit(c.Scoped(state.SetSpec{By: "an operator", Base: c.Spec.Revision, Spec: state.Spec{Project: w.project, Hash: hash, Services: map[string]state.Service{w.db: {
		Name: w.db, Project: w.project, Hash: hash, Replicas: 1, Stateful: true, Database: &state.Database{Engine: "postgres", Standby: standby},
		Container: state.Container{Image: hash, Mounts: []state.Mount{{Type: "volume", Source: w.db, Target: "/data"}}},
	}}}}))
}

func (w *world) violate(format string, args ...any) {
	if w.violation == "" {
		w.violation = fmt.Sprintf(format, args...)
	}
}

func (w *world) host(name string) *host {
	if at := slices.IndexFunc(w.hosts, func(h *host) bool { return h.name == name }); at >= 0 {
		return w.hosts[at]
	}
	return nil
}

func link(a, b *host) [2]string { return [2]string{min(a.name, b.name), max(a.name, b.name)} }

func (w *world) linked(a, b *host) bool {
	return a.alive() && b.alive() && (a == b || !w.cut[link(a, b)])
}

func (w *world) connected(h *host) bool { return w.leader != nil && h.daemon && w.linked(h, w.leader) }

func (w *world) commit(cmds ...state.Command) {
	var errs []error
	before := w.cluster
	w.cluster, errs = state.Apply(w.cluster, w.cluster.Index+1, state.Proposal{At: w.now, Commands: cmds})
	if step, ok := cmds[0].(state.AdvancePair); ok && errs[0] == nil {
		w.steps[step.Step]++
	}
	if _, assigned := cmds[0].(state.AssignStandby); assigned && errs[0] == nil {
		p, _ := before.Pairs.Get(w.db)
		if i, _ := before.PrimaryOf(w.db); p.Standby.Stage == state.StandbyBuilt && (!i.Active() || before.OnLostHost(i)) {
			w.violate("the standby on %s is discarded while the primary is down", p.Standby.Host)
		}
	}
	// Clients connect as soon as any host sees that the instance is ready.
	if i, _ := w.cluster.PrimaryOf(w.db); i.Phase == state.Ready {
		if s := w.host(i.Host).server; s != nil && s.instance == i.ID {
			s.routed = true
		}
	}
}

// propose commits a host's command now, much later or never. The host may not see the result.
func (w *world) propose(h *host, cmd state.Command) {
	if _, step := cmd.(state.AdvancePair); step && w.connected(h) {
		w.proposed = append(w.proposed, cmd)
	}
	switch {
	case !w.connected(h):
	case !w.calm && w.rand.IntN(8) == 0:
		w.delayed = append(w.delayed, cmd)
	default:
		if w.commit(cmd); w.calm || w.rand.IntN(4) > 0 {
			h.cluster = w.cluster
		}
	}
}

// elect keeps a leader that reaches a majority, or chooses another.
func (w *world) elect() {
	majority := func(h *host) bool {
		n := 0
		for _, other := range w.hosts {
			if other.daemon && w.linked(h, other) {
				n++
			}
		}
		return h.daemon && 2*n > len(w.hosts)
	}
	if w.leader != nil && majority(w.leader) {
		return
	}
	w.leader = nil
	if h := w.hosts[w.rand.IntN(len(w.hosts))]; majority(h) {
		w.leader = h
		for old := range w.cluster.Hosts.Values() {
			if !old.IsLost() {
				w.contact[old.Name] = w.now
			}
		}
	}
}

func (w *world) lead() {
	if w.elect(); w.leader == nil {
		return
	}
	if len(w.delayed) > 0 && w.rand.IntN(6) == 0 {
		w.commit(w.delayed[0])
		w.delayed = w.delayed[1:]
	}
	if len(w.proposed) > 0 && !w.calm && w.rand.IntN(6) == 0 {
		// A host repeats a proposal that has timed out, and the first one may arrive at any time.
		w.commit(w.proposed[w.rand.IntN(len(w.proposed))])
	}
	due := w.planned != w.cluster.Index || !w.now.Before(w.wake)
	for _, h := range w.hosts {
		if w.connected(h) {
			known, _ := w.cluster.Hosts.Get(h.name)
			w.contact[h.name], due = w.now, due || known.IsLost()
		}
	}
	if !due {
		return
	}
	round := plan.Round(plan.View{Now: w.now, Cluster: w.cluster, Contact: w.contact, Grace: plan.DefaultGrace, BrokenLinks: w.broken})
	w.planned, w.wake = w.cluster.Index, round.Next
	for _, step := range round.Steps {
		w.commit(step.Command)
	}
}

// daemon runs one pass of a host's daemon.
func (w *world) daemon(h *host) {
	if !h.alive() || !h.daemon {
		return
	}
	if w.connected(h) && (w.calm || !h.known || w.rand.IntN(4) > 0) {
		h.cluster, h.known = w.cluster, true
	}
	if !h.known {
		return
	}
	w.keepLease(h)
	for range 1 + w.rand.IntN(3) {
		in := failover.Input{Cluster: h.cluster, Service: w.db, Host: h.name, Server: h.observe(), Now: w.now, Cloned: h.cloned}
		var a failover.Action
		if w.mutate != nil {
			a = w.mutate(w, h, in)
		} else {
			a = h.machine.Next(in)
		}
		if a.Kind == "" {
			break
		}
		if a.Kind == failover.Propose {
			w.propose(h, a.Step)
		} else {
			w.execute(h, &a)
		}
		h.machine.Done(a)
	}
	if w.connected(h) {
		w.agent(h)
	}
}

func (w *world) tick() {
	w.now = w.now.Add(time.Second)
	w.lead()
	for _, k := range w.rand.Perm(len(w.hosts)) {
		h := w.hosts[k]
		w.daemon(h)
		w.write(h)
		limit := w.rand.IntN(6)
		if w.calm {
			limit = 100
		}
		w.replicate(h, limit)
		w.finishCommits(h)
	}
	// A failover must be safe whenever it is allowed, and not only if a fault happens to cause one.
	if p, _ := w.cluster.Pairs.Get(w.db); p.Switch.Phase == "" && p.CanFailOver(w.cluster) {
		w.checkRows(w.host(p.Standby.Host))
	}
}

func (h *host) stopDaemon() { h.daemon, h.known, h.machine = false, false, failover.Machine{} }

func (w *world) heal(h *host) {
	if h.frozen {
		w.thawed[h.name] = w.now
		if h.server != nil {
			h.server.lease = w.now.Add(lease.Duration / 2)
		}
	}
	h.off, h.frozen, h.daemon = false, false, true
	for _, other := range w.hosts {
		delete(w.cut, link(h, other))
	}
}

// disturb injects a fault at a target. Without a target, it chooses a host, and may also repair hosts.
func (w *world) disturb(target *host) {
	p, _ := w.cluster.Pairs.Get(w.db)
	h, other := w.hosts[w.rand.IntN(len(w.hosts))], w.hosts[w.rand.IntN(len(w.hosts))]
	if primary := w.host(p.Primary); primary != nil && w.rand.IntN(3) == 0 {
		h = primary
	}
	n := w.rand.IntN(16)
	if target != nil {
		h, n = target, w.rand.IntN(8)
	}
	switch {
	case n == 0:
		h.off, h.server = true, nil
		h.stopDaemon()
	case n == 1:
		h.frozen = true
	case n == 2:
		h.stopDaemon()
	case n == 3:
		w.cut[link(h, other)] = true
	case n <= 5:
		for _, other := range w.hosts {
			w.cut[link(h, other)] = true
		}
	case n == 6 && h.alive():
		h.server = nil
	case n <= 9:
		w.operate(h)
	case n <= 12:
		w.heal(other)
	default:
		for _, h := range w.hosts {
			w.heal(h)
		}
	}
}

// operate runs a command of an operator, who never forces anything.
func (w *world) operate(h *host) {
	if w.leader == nil {
		return
	}
	// The next primary has another limit, from a deploy, a rollback or ALTER SYSTEM.
	w.limit = 50 * (1 + w.rand.IntN(4))
	switch w.rand.IntN(10) {
	case 0:
		w.commit(state.RestartService{Service: w.db, By: "an operator"})
	case 1:
		w.commit(state.StopService{Service: w.db, By: "an operator"})
	case 2:
		w.commit(state.StartService{Service: w.db, By: "an operator"})
	case 3:
		w.deploy(w.rand.IntN(3) > 0)
	case 4:
		w.commit(state.DrainHost{Name: h.name})
	default:
		w.commit(state.SwitchPrimary{Service: w.db, By: "an operator"})
	}
}

// settle runs until the primary accepts writes, and the standby is as ready as it can be.
func (w *world) settle() {
	for start := w.now; w.violation == ""; w.tick() {
		p, paired := w.cluster.Pairs.Get(w.db)
		primary, _ := w.cluster.PrimaryOf(w.db)
		ready := p.Standby.Streaming && (len(w.hosts) < 3 || p.CanFailOver(w.cluster)) && p.Switch.Phase == ""
		if ready {
			standby := w.host(p.Standby.Host)
			// A higher limit stays until the release has ended.
			ready = standby.server != nil && !standby.stuck() && (standby.server.limit == standby.disk.limit || w.cluster.In(w.project).Rollout.Paused)
		}
		if !w.cluster.In(w.project).Spec.Services[w.db].HasStandby() {
			ready = !paired && primary.ID != "" && w.host(primary.Host).disk.waitsFor == "" && len(w.host(primary.Host).disk.slots) == 0
		}
		if ready && primary.Phase == state.Ready && w.lastWrite.Equal(w.now) && w.now.After(start) {
			w.checkRows(w.host(primary.Host))
			return
		}
		if w.now.Sub(start) > 10*time.Minute {
			w.violate("the cluster did not recover: %+v, %+v", p, primary)
		}
	}
}

// simulate runs one seed: a start, faults, and a recovery once all hosts are back.
func simulate(seed uint64, mutate mutation) *world {
	w := newWorldIn([]string{"", "staging"}[seed/6%2], seed, []int{3, 3, 3, 3, 5, 2}[seed%6])
	w.mutate = mutate
	var was state.Pair
	for pause := 5 + w.rand.IntN(30); w.cluster.Index < 400 && w.now.Unix() < 1e9+240 && w.violation == ""; w.tick() {
		p, _ := w.cluster.Pairs.Get(w.db)
		// Half of the seeds also aim at the moments in which the pair changes.
		aimed := seed/12%2 == 1 && p.Version != was.Version && w.rand.IntN(4) == 0
		if pause--; aimed {
			w.disturb(w.host([]string{p.Primary, p.Primary, p.Standby.Host}[w.rand.IntN(3)]))
			pause = 15 + w.rand.IntN(25)
		} else if pause < 0 {
			w.disturb(nil)
			pause = w.rand.IntN([]int{3, 15, 35}[w.rand.IntN(3)])
		}
		was = p
	}
	w.calm = true
	for _, h := range w.hosts {
		w.heal(h)
		w.commit(state.DrainHost{Name: h.name, Off: true})
	}
	w.commit(state.StartService{Service: w.db, By: "an operator"})
	w.settle()
	return w
}

// No server acknowledges a commit that was sent after its successor was promoted, no acknowledged row is
// lost, and writes resume without an operator when the faults end.
func TestSimFailover(t *testing.T) {
	testenv.CI(t)
	steps := map[state.PairStep]int{}
	for seed := *first; seed < *first+uint64(*runs); seed++ {
		w := simulate(seed, nil)
		if w.violation != "" {
			for e := range w.cluster.Events.Values() {
				t.Log(e.At.Unix()%1e9, e.Kind, e.Instance, e.Host, e.Reason)
			}
			t.Fatalf("seed %d at second %d: %s", seed, w.now.Unix()%1e9, w.violation)
		}
		for step, n := range w.steps {
			steps[step] += n
		}
	}
	t.Log(steps)
	for _, step := range []state.PairStep{state.StepFailOver, state.StepHandOver, state.StepAbort, state.StepLeave, state.StepForget, state.StepRestart} {
		if *runs >= 200 && steps[step] == 0 {
			t.Errorf("no seed reached the step %s", step)
		}
	}
}

// The simulation must find a violation if any one rule is broken.
func TestSimCatchesBrokenRules(t *testing.T) {
	testenv.CI(t)
	const lost, twice = "lacks acknowledged row", "after its successor"
	for name, c := range map[string]struct {
		// start is a seed that has found the violation, which shortens the search.
		start  uint64
		want   []string
		mutate mutation
	}{
		"release before the state allows it": {0, []string{lost, twice}, func(w *world, h *host, in failover.Input) failover.Action {
			a := h.machine.Next(in)
			if a.Step.Step == state.StepLeave {
				w.execute(h, &failover.Action{Kind: failover.Release})
			}
			return a
		}},
		"synchronous before the standby has caught up": {100, []string{lost}, func(_ *world, h *host, in failover.Input) failover.Action {
			for k := range in.Server.Senders {
				in.Server.Senders[k].Flushed = in.Server.Position
			}
			return h.machine.Next(in)
		}},
		"promote before the lease has expired": {166, []string{twice}, func(_ *world, h *host, in failover.Input) failover.Action {
			a := h.machine.Next(in)
			if a.Kind == failover.Detach {
				a.Kind = failover.Promote
			}
			return a
		}},
		"synchronous without a lease": {3, []string{twice}, func(w *world, h *host, in failover.Input) failover.Action {
			if p, _ := in.Cluster.Pairs.Get(w.db); h.server != nil {
				in.Server.Sessions, h.server.keeper = []string{failover.LeaseName(p)}, ""
			}
			return h.machine.Next(in)
		}},
		"switch without the shutdown checkpoint": {269, []string{lost}, func(_ *world, h *host, in failover.Input) failover.Action {
			in.Server.Checkpoint, in.Server.Redo = in.Server.Replayed, in.Server.Replayed
			return h.machine.Next(in)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := c.start; seed < c.start+10_000; seed++ {
				found := simulate(seed, c.mutate).violation
				if slices.ContainsFunc(c.want, func(want string) bool { return strings.Contains(found, want) }) {
					t.Logf("seed %d: %s", seed, found)
					return
				}
			}
			t.Error("no seed found a violation")
		})
	}
}

func TestPromotionWaitsLongerThanALease(t *testing.T) {
	if failover.LeaseWait < lease.Duration+time.Second {
		t.Errorf("a standby waits %s for a lease of %s", failover.LeaseWait, lease.Duration)
	}
}

// A standby that could not be promoted is not synchronous, and no switch to it starts.
func TestUnfitStandbyIsNotSynchronous(t *testing.T) {
	for want, fault := range map[string]func(*server, bool){
		"replay is paused": func(s *server, on bool) { s.paused = on },
		"cannot query it":  func(s *server, on bool) { s.locked = on },
	} {
		w := newWorld(1, 3)
		w.calm = true
		w.settle()
		before, _ := w.cluster.Pairs.Get(w.db)
		standby, joins := w.host(before.Standby.Host).server, w.steps[state.StepJoin]
		fault(standby, true)
		for second := range 120 {
			if w.tick(); second == 60 {
				w.commit(state.SwitchPrimary{Service: w.db, By: "an operator"})
			}
		}
		p, _ := w.cluster.Pairs.Get(w.db)
		if p.Sync != state.SyncOff || w.steps[state.StepJoin] != joins || !strings.Contains(p.Standby.Unfit, want) ||
			p.Switch.ID != 0 {
			t.Errorf("%s: the pair is %+v after the steps %v", want, p, w.steps)
		}
		fault(standby, false)
		if w.settle(); w.violation != "" {
			t.Errorf("%s: %s", want, w.violation)
		}
	}
}
