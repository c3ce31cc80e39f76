package sim

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore"
)

// world plays one scenario on a simulated cluster, and judges what its users see.
type world struct {
	*sim
	scenario scenario
	// decisive reports whether a violation of an invariant ends the run.
	decisive func(invariant string) bool
	hooks    []hooks
	actions  map[string]func(step)
	machines map[*simHost]*machine
	// cloud is nil unless the scenario is pooled.
	cloud *simCloud
	data  *dataModel
	// later tracks the goroutines that end a fault or continue a step.
	later sync.WaitGroup
	// skewed is set while a clock or the cluster time is wrong.
	skewed atomic.Bool
	// congested counts the faults that delay proposals.
	congested atomic.Int32
	// fragile names the service whose containers crash during those delays, or is nil.
	fragile atomic.Pointer[string]
	hits    faultCount

	// guard protects the fields below and the machines. It is taken after the locks of the
	// engines and the checker.
	guard  sync.Mutex
	latest state.Cluster
	// written maps the text of each file that an operator wrote to its keys.
	written map[string]composeKeys
	// definitions holds every definition that was active or a canary, by service and hash.
	definitions map[[2]string]state.Service
	// boxes maps instance ID to its container, until that is removed.
	boxes map[string]*box
	clients
	past
	duties
	// faults counts the faults in progress. harmed is when a fault last hit containers.
	faults int
	harmed time.Time
	// linkChanged is when a link between two hosts was last cut or restored.
	linkChanged time.Time
	// idleUntil is the end of the last idle period, and idled is the length of all.
	idleUntil time.Time
	idled     time.Duration
	// hurried is the last revision for which the run has skipped a wait.
	hurried uint64
	// deployRun is the latest deploy until it has been checked, or nil.
	deployRun *deployRun
	// reached is the set of command kinds and planner passes that the run has used.
	reached map[string]bool
	events  []state.Event
}

// outcome is the result of a run.
type outcome struct {
	violations []violation
	reached    map[string]bool
	events     []state.Event
	// defects is the set of known defects that the run has shown. violations omits them.
	defects map[string]bool
	// took is the virtual time of the run, without its idle periods.
	took time.Duration
	hits faultCount
}

// find returns the violation of an invariant.
func (o outcome) find(invariant string) (violation, bool) {
	if n := slices.IndexFunc(o.violations, func(v violation) bool { return v.invariant == invariant }); n >= 0 {
		return o.violations[n], true
	}
	return violation{}, false
}

// relaxedTiming returns Raft timeouts that need few messages in a long run.
func relaxedTiming() raftstore.Timing {
	return raftstore.Timing{Heartbeat: 2 * time.Second, Election: 2 * time.Second, Lease: 2 * time.Second, Commit: 200 * time.Millisecond}
}

// play runs a scenario until it has settled after its last step, or until an invariant for
// which decisive returns true is violated.
func play(t *testing.T, sc scenario, decisive func(invariant string) bool) outcome {
	explainReplay(t)
	return playAgain(t, sc, decisive)
}

// playAgain is play for a test that already explains how to replay it.
func playAgain(t *testing.T, sc scenario, decisive func(invariant string) bool) (o outcome) {
	dir := t.TempDir()
	inBubble(t, sc.seed, func(t *testing.T) {
		w := newWorld(t, sc, dir)
		w.decisive = decisive
		w.run()
		o.took, o.hits = time.Since(w.begin)-w.idled, w.hits
		w.mu.Lock()
		o.violations, o.defects = separateDefects(w.wrong)
		w.mu.Unlock()
		w.later.Wait()
		if w.cloud != nil {
			w.cloud.close()
		}
		w.close()
		o.reached, o.events = w.reached, w.events
	})
	return o
}

func newWorld(t *testing.T, sc scenario, dir string) *world {
	w := &world{
		scenario: sc, latest: state.New(), machines: map[*simHost]*machine{}, written: map[string]composeKeys{},
		definitions: map[[2]string]state.Service{}, boxes: map[string]*box{}, reached: map[string]bool{},
		rate: sc.rate, noise: rand.New(rand.NewPCG(sc.seed, 2)), overloaded: map[string]time.Time{},
		past: newPast(), open: map[string]time.Time{},
	}
	w.sim = newSim(t, simConfig{seed: sc.seed, hosts: len(sc.hosts), world: w})
	for n, h := range w.hosts {
		w.machines[h] = newMachine(w, h, sc.hosts[n], dir)
	}
	w.actions = w.operatorActions()
	maps.Copy(w.actions, w.faultActions())
	maps.Copy(w.actions, w.timeActions())
	features := append(allFeatures(), feature{attach: attachSideProjects}, feature{attach: attachSleep}, feature{attach: attachMaintenance})
	features = append(features, feature{attach: attachWork}, feature{attach: attachHooks})
	features = append(features, feature{attach: attachLinks}, feature{attach: attachFitness}, feature{attach: attachDeploys})
	if sc.pooled {
		features = append(features, feature{attach: attachCloud})
	}
	features = append(features, feature{attach: attachRehearsals}, feature{attach: attachDomains}, feature{attach: attachImageFiles})
	for _, f := range features {
		if f.attach != nil {
			h := f.attach(w)
			w.hooks = append(w.hooks, h)
			for name, action := range h.actions {
				if w.actions[name] != nil {
					w.t.Fatalf("two features define the action %s", name)
				}
				w.actions[name] = action
			}
		}
	}
	return w
}

func (w *world) run() {
	first := w.compose(w.scenario.project)
	if first.wrong != nil {
		w.fail("valid-project", "the first revision is rejected: %v", first.wrong)
		return
	}
	for _, h := range w.hosts {
		w.machines[h].memory = partOfProject(first.last.Spec, len(w.hosts)) + w.machines[h].spareMiB<<20
	}
	// The file is written once all hosts have joined, so that its instances are spread.
	for _, h := range w.hosts {
		h.start()
	}
	ctx, cancel := context.WithCancel(context.Background())
	var ticking sync.WaitGroup
	ticking.Go(func() { w.tickEverySecond(ctx) })
	defer ticking.Wait()
	defer cancel()
	w.await(time.Minute, func() bool { return w.state().Hosts.Len() == len(w.hosts) })
	if w.scenario.rebuilt {
		w.command(state.BeginRebuild{Location: "s3://backups/sim"})
	}
	w.hosts[0].write(first)
	w.await(time.Minute, func() bool { return w.state().Spec.Revision > 0 })
	for _, st := range w.scenario.steps {
		if st.settled {
			w.awaitSettled(w.patience())
		}
		if w.over() {
			return
		}
		w.take(st)
	}
	w.awaitSettled(never)
	for _, h := range w.hooks {
		if h.end != nil && !w.over() {
			h.end(w.state())
		}
	}
}

// take carries out a step after its delay.
func (w *world) take(st step) {
	if st.during != "" {
		var running bool
		if st, running = w.aim(st); !running {
			return
		}
	}
	time.Sleep(st.after)
	w.tracef("STEP %s", st)
	w.countFault(st)
	if st.background {
		w.afterward(0, func() { w.actions[st.action](st) })
	} else {
		w.actions[st.action](st)
	}
	w.locked(func() { w.stepped = time.Now() })
}

// partOfProject returns the memory that each host needs for a spec's first instances, not
// counting jobs.
func partOfProject(spec state.Spec, hosts int) int64 {
	const unit = 128 << 20
	var total int64
	for _, s := range spec.Services {
		switch _, memory := plan.Need(s); {
		case s.Global:
			total += memory * int64(hosts)
		case !s.Once():
			total += memory * int64(s.Replicas)
		}
	}
	return max(1, (total/int64(hosts)+unit-1)/unit) * unit
}

// over reports whether a violation has ended the run.
func (w *world) over() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.ContainsFunc(w.wrong, func(v violation) bool { return !v.tolerated && w.decisive(v.invariant) })
}

// await waits for a condition that the cluster must reach before it gets any work.
func (w *world) await(limit time.Duration, done func() bool) {
	if !w.holdsWithin(limit, 200*time.Millisecond, done) {
		w.fail("cluster-starts", "the cluster has not started within %s", limit)
	}
}

// patience returns how long the next step waits for the cluster to settle. Once a run has sat out one
// stalled release, it has no time for another before its end.
func (w *world) patience() time.Duration {
	if time.Since(w.begin)-w.idled < 15*time.Minute {
		return never
	}
	return 2 * time.Minute
}

// awaitSettled waits until the cluster has owed its users nothing for a few seconds, or patience is over.
func (w *world) awaitSettled(patience time.Duration) {
	const stays, limit = 4 * time.Second, 3 * time.Hour
	began := time.Now()
	err := w.poll("the cluster settles", limit, time.Second, func(context.Context) error {
		w.hurry()
		w.guard.Lock()
		why, last := w.busyWith, w.busyAt
		w.guard.Unlock()
		return wait.Expect(w.over() || time.Since(laterOf(last, began)) > stays || time.Since(began) > patience, "%s", why)
	})
	if err != nil {
		w.fail("settles", "%v", err)
	}
}

// tickEverySecond advances the clients and checks liveness, just before the daemons sample.
func (w *world) tickEverySecond(ctx context.Context) {
	time.Sleep(950 * time.Millisecond)
	for ; ctx.Err() == nil; time.Sleep(w.untilNextTick()) {
		c := w.state()
		seen := observation{Cluster: c, leaderless: w.leader() == nil, obstacles: map[string]string{}}
		for _, h := range w.hooks {
			if h.tick != nil {
				h.tick(c)
			}
			if h.unsettled != nil && seen.unsettled == "" {
				seen.unsettled = h.unsettled(c)
			}
			for name := range c.Services() {
				if h.obstacle != nil && seen.obstacles[name] == "" {
					seen.obstacles[name] = h.obstacle(c, name)
				}
			}
		}
		w.guard.Lock()
		w.serveClients(c)
		w.checkSticky(c)
		w.checkLiveness(seen)
		w.guard.Unlock()
	}
}

// state returns the newest committed state.
func (w *world) state() state.Cluster {
	w.guard.Lock()
	defer w.guard.Unlock()
	return w.latest
}

// committed is called once for each accepted command, in the view of its project and with the checker locked.
func (w *world) committed(before, after state.Cluster, cmd state.Command) {
	if after.Rebuild.Active() && after.Instances.Len() > 0 {
		w.fail("rebuild-first", "an instance exists before %v are restored", after.Unrestored())
	}
	w.guard.Lock()
	w.latest = after.Main()
	w.reached[state.Kind(cmd)] = true
	if after.LastEvent != before.LastEvent {
		w.events = append(w.events, after.EventsAfter(before.LastEvent)...)
	}
	if after.Spec.Revision != before.Spec.Revision || after.Canary.ID != before.Canary.ID {
		for _, spec := range []state.Spec{after.Canary.Spec, after.Spec} {
			for name, s := range spec.Services {
				w.definitions[[2]string{name, s.Hash}] = s
			}
		}
	}
	w.checkProjectCommand(before, cmd)
	if !isEviction(cmd) {
		w.checkCommand(before, after, cmd)
	}
	w.guard.Unlock()
	for _, h := range w.hooks {
		if h.commit != nil {
			h.commit(before, after, cmd)
		}
	}
}

// definitionOf returns the definition that an instance was placed from. The caller must hold
// the guard.
func (w *world) definitionOf(i state.Instance) state.Service {
	return w.definitions[[2]string{i.Service, i.Revision}]
}

// compose renders and loads a file that an operator has written.
func (w *world) compose(keys composeKeys) simFile {
	text := keys.yaml()
	w.guard.Lock()
	w.written[text] = keys
	w.guard.Unlock()
	w.mu.Lock()
	f, known := w.files[text]
	w.mu.Unlock()
	if known {
		return f
	}
	f = simFile{text: text, last: &compose.Project{}}
	f.last.Spec, _, f.wrong = composeFile().Parse(context.Background(), []byte(text))
	w.wrote(f)
	return f
}

func composeFile() compose.File {
	return compose.File{Path: "/etc/supervisord/docker-compose.prod.yml"}
}

// loadedFiles is a deploy.File that loads each text once.
type loadedFiles struct {
	compose.File
	sim *sim
}

// Parse implements deploy.File.
func (l loadedFiles) Parse(ctx context.Context, text []byte) (state.Spec, []string, error) {
	l.sim.mu.Lock()
	f, known := l.sim.files[string(text)]
	l.sim.mu.Unlock()
	if !known {
		return l.File.Parse(ctx, text)
	}
	return f.last.Spec, nil, f.wrong
}

func (w *world) host(st step) *simHost { return w.hosts[st.host%len(w.hosts)] }

func (w *world) hostNamed(name string) *simHost {
	all := w.allHosts()
	return all[slices.IndexFunc(all, func(h *simHost) bool { return h.name == name })]
}

// node returns the leader's node, or nil if no host leads.
func (w *world) node() *node.Node {
	if l := w.leader(); l != nil {
		if p := l.process.Load(); p != nil {
			return p.node
		}
	}
	return nil
}

var errNoLeader = errors.New("no host leads")

// propose commits an operator's commands.
func (w *world) propose(cmds ...state.Command) error {
	n := w.node()
	if n == nil {
		return errNoLeader
	}
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	if err := n.Cluster.Propose(ctx, cmds...); err != nil {
		return fmt.Errorf("%s: %w", state.Kind(cmds[0]), err)
	}
	return nil
}
