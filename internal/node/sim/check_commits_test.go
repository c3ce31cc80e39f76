package sim

import (
	"bytes"
	"fmt"
	"reflect"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/raftstore"
)

// checker verifies the invariants at every commit and every engine action.
type checker struct {
	sim *sim

	mu sync.Mutex
	// latest is the newest state that any host has applied. policies holds
	// every policy that each service has had.
	latest   state.Cluster
	policies map[string][]autoscale.Policy
	good     map[string]bool
	// running holds the running containers by ID. troubled maps each container
	// that may legitimately be marked as failed to the end of that period.
	running  map[string]agent.Container
	troubled map[string]time.Time
	// starts counts the started containers by service and revision.
	starts map[string]int
	// frames holds the input frames of the last rounds by service, because two
	// hosts may briefly plan at the same time.
	frames map[string][][]autoscale.Frame
	// sickSince is when an unhealthy instance of a service was last marked as
	// failed. It is reset when another becomes ready.
	sickSince map[string]time.Time
	scaled    int
	// backAt is when a lost host last returned.
	backAt map[string]time.Time
	// lostDown is the result of down at the time a host was lost.
	lostDown map[string]int64
	// phaseAt is when an instance's phase was committed. The state records this
	// by the cluster clock, which may be ahead.
	phaseAt map[string]time.Time
	// plannedOn is the state from which the last proposed round was planned.
	plannedOn state.Cluster
	// lately holds the times of a service's placements in the last second.
	lately map[string][]time.Time
	// owners maps each current or former address to its instance.
	owners map[string]string
	facts  lifecycleFacts
}

// framesKept is the number of rounds whose frames are retained.
const framesKept = 8

// maxPlacedPerSecond is the maximum number of placements per service per second. More
// indicates a planner that is undoing its own work.
const maxPlacedPerSecond = 40

func newChecker(s *sim) *checker {
	return &checker{
		sim: s, latest: state.New(),
		policies: map[string][]autoscale.Policy{}, good: map[string]bool{"": true},
		starts: map[string]int{}, running: map[string]agent.Container{}, troubled: map[string]time.Time{},
		frames: map[string][][]autoscale.Frame{}, sickSince: map[string]time.Time{}, backAt: map[string]time.Time{},
		lately: map[string][]time.Time{}, phaseAt: map[string]time.Time{}, lostDown: map[string]int64{},
		owners: map[string]string{}, facts: newLifecycleFacts(),
	}
}

// remember records the frames passed to a planning round.
func (k *checker) remember(frames func(string) []autoscale.Frame) func(string) []autoscale.Frame {
	return func(service string) []autoscale.Frame {
		f := frames(service)
		k.mu.Lock()
		defer k.mu.Unlock()
		seen := append(k.frames[service], f)
		k.frames[service] = seen[max(0, len(seen)-framesKept):]
		return f
	}
}

// proposes records the state from which a leader has planned the round that it is about to propose.
func (k *checker) proposes(plannedOn state.Cluster) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.plannedOn = plannedOn
}

// applied checks an entry that a host has just applied. If another host, or
// this host before a restart, has already applied it, the resulting state must
// be the same.
func (k *checker) applied(h *simHost, e raftstore.Entry, before, after state.Cluster) {
	p, err := state.Decode(e.Data)
	if err != nil {
		k.sim.violated("7 the log: entry %d: %v", e.Index, err)
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case e.Index < k.latest.Index:
		return
	case e.Index == k.latest.Index:
		// Comparing serializes the entire state, so do it only periodically. A
		// divergence persists.
		if e.Index%compareEvery == 0 && !sameState(after, k.latest) {
			k.sim.violated("7 the log: replayed on %s up to entry %d, it gives another state", h.name, e.Index)
		}
		return
	}
	if e.Index%compareEvery == 0 {
		k.sim.checksumsSurviveSnapshot(after)
	}
	c := before
	for _, cmd := range p.Commands {
		next, errs := state.Apply(c, e.Index, state.Proposal{At: p.At, Commands: []state.Command{cmd}, Corrections: p.Corrections})
		k.sim.tracef("commit %d: %v %v", e.Index, lazyCommand{cmd}, lazyErr{errs[0]})
		if errs[0] == nil {
			k.accepted(c, next, cmd)
		}
		c = next
	}
	for id, i := range after.Instances.All() {
		if was, _ := before.Instances.Get(id); was.Phase != i.Phase {
			k.phaseAt[id] = time.Now()
		}
		k.owns(i)
	}
	k.health(after)
	k.latest = after
}

// owns checks that no other instance has served at an address, because an
// outdated nginx may still send to it.
func (k *checker) owns(i state.Instance) {
	if i.Address == "" || i.Phase != state.Ready {
		return
	}
	if other, used := k.owners[i.Address]; used && other != i.ID {
		k.sim.violated("2 drain: %s has the address %s, which %s had", i.ID, i.Address, other)
	}
	k.owners[i.Address] = i.ID
}

// short describes a command briefly for the trace.
func short(cmd state.Command) string {
	switch cmd := cmd.(type) {
	case state.SetSpec:
		return "SetSpec " + cmd.Spec.Hash
	case state.InProject:
		return "in " + cmd.Project + ": " + short(cmd.Command)
	case state.StartCanary:
		return fmt.Sprintf("StartCanary %s %.2f", cmd.Spec.Hash, cmd.Share)
	case state.ScaleTo:
		return "ScaleTo " + cmd.Decision.Sentence(cmd.Service)
	case state.Note:
		return "Note " + string(cmd.Event.Kind)
	case state.Hold:
		if cmd.Count != nil {
			return fmt.Sprintf("Hold %s %d", cmd.Service, *cmd.Count)
		}
	}
	return strings.TrimPrefix(fmt.Sprintf("%T %+v", cmd, cmd), "state.")
}

type lazyCommand struct{ state.Command }

func (l lazyCommand) String() string { return short(l.Command) }

type lazyErr struct{ err error }

func (l lazyErr) String() string {
	if l.err == nil {
		return ""
	}
	return "REFUSED: " + l.err.Error()
}

// compareEvery is the number of entries between comparisons of the hosts'
// states.
const compareEvery = 64

func sameState(a, b state.Cluster) bool {
	var one, other bytes.Buffer
	_, errA := a.WriteTo(&one)
	_, errB := b.WriteTo(&other)
	return errA == nil && errB == nil && bytes.Equal(one.Bytes(), other.Bytes())
}

// restored checks a state restored from a snapshot.
func (k *checker) restored(h *simHost, c state.Cluster) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if c.Index == k.latest.Index && !sameState(c, k.latest) {
		k.sim.violated("7 the log: the snapshot of %s at entry %d holds another state", h.name, c.Index)
	}
}

// command checks one applied command.
func (k *checker) command(c, next state.Cluster, cmd state.Command) {
	switch cmd := cmd.(type) {
	case state.SetSpec:
		for name, s := range cmd.Spec.Services {
			if c.Spec.Services[name].Hash != s.Hash {
				delete(k.sickSince, name) // a new definition starts over
			}
			if s.Autoscale != nil {
				k.policies[name] = append(k.policies[name], *s.Autoscale)
			}
		}
		if !k.good[next.Spec.Hash] {
			k.sim.violated("8 wrong config: a spec that the operator never wrote is in force: %s", next.Spec.Hash)
		}
	case state.Promote:
		for name, s := range next.Spec.Services {
			if c.Spec.Services[name].Hash != s.Hash {
				delete(k.sickSince, name)
			}
			if s.Autoscale != nil {
				k.policies[name] = append(k.policies[name], *s.Autoscale)
			}
		}
	case state.RollBack:
		for name, s := range next.Spec.Services {
			if c.Spec.Services[name].Hash != s.Hash {
				delete(k.sickSince, name)
			}
		}
		to, _ := c.Releases.Get(state.ReleaseKey(cmd.To))
		if to.State != state.ReleaseHealthy && cmd.Failed {
			k.sim.violated("8 wrong config: revision %d is brought back, which is %s", cmd.To, to.State)
		}
	case state.FinishRollout:
		for name, s := range next.Spec.Services {
			if isStopped(next, name) {
				continue // its instances are about to be drained
			}
			for i := range next.Of(name) {
				mayFinish := i.Role == state.RoleJob && (c.Rollout.Back || s.Scheduled())
				// The canary that the release has ended is drained later in the same round.
				if i.Active() && i.Revision != s.Hash && !mayFinish && i.Role != state.RoleCanary {
					k.sim.violated("9 rollouts: revision %d is called healthy, and %s is of another", cmd.Revision, i.Name)
				}
				if c.Rollout.Of(name) && s.Ingress != nil && i.Phase == state.Ready && !i.RoutedIn(next) {
					k.sim.violated("9 rollouts: revision %d is called healthy, and %s gets no requests", cmd.Revision, i.Name)
				}
			}
		}
	case state.ReportSpecError:
		if !reflect.DeepEqual(c.Spec, next.Spec) {
			k.sim.violated("8 wrong config: a wrong edit changed the spec from revision %d", c.Spec.Revision)
		}
	case state.ScaleTo:
		k.scaleTo(c, next, cmd)
	case state.Place:
		k.placed(next, cmd)
	case state.Unpark:
		i, _ := next.Instances.Get(cmd.ID)
		scale, _ := next.Scales.Get(i.Service)
		if active, _, _ := k.count(next, i.Service); active > scale.Wanted() {
			k.sim.violated("1 bounds: %s is unparked, which makes %d; %d are wanted", i.ID, active, scale.Wanted())
		}
	case state.Drain:
		k.drained(c, next, cmd)
	case state.Observe:
		if i, _ := next.Instances.Get(cmd.ID); i.Phase == state.Ready {
			delete(k.sickSince, i.Service)
		}
	case state.Fail:
		k.failed(c, next.Time, cmd)
	case state.LoseHost:
		k.lostDown[cmd.Name] = k.down(cmd.Name)
	case state.HostReturned:
		k.backAt[cmd.Name] = next.Time
		if life := k.down(cmd.Name); life != 0 && life == k.lostDown[cmd.Name] {
			k.sim.violated("7 explained: %s returns, and its daemon has not run since it was lost", cmd.Name)
		}
	}
}

// down identifies the last run of a host's daemon, or returns 0 while it is
// running.
func (k *checker) down(name string) int64 {
	for _, h := range k.sim.allHosts() {
		if h.name == name && h.process.Load() == nil {
			return h.since.Load()
		}
	}
	return 0
}

func (k *checker) scaleTo(c, next state.Cluster, cmd state.ScaleTo) {
	k.scaled++
	d := cmd.Decision
	policy := next.Spec.Services[cmd.Service].Autoscale
	switch {
	case policy == nil:
		k.sim.violated("1 bounds: %s is scaled and has no policy", cmd.Service)
		return
	case d.To < policy.Min || d.To > policy.Max:
		k.sim.violated("1 bounds: %s is scaled to %d, min is %d, max %d", cmd.Service, d.To, policy.Min, policy.Max)
	case d.Reason == "" || d.Sentence(cmd.Service) == "":
		k.sim.violated("7 explained: %s is scaled without a reason: %+v", cmd.Service, d)
	}
	if k.sim.cfg.world != nil {
		return // only the fixed project's policy can be replayed from the frames alone
	}
	scale, _ := c.Scales.Get(cmd.Service)
	var ofHost autoscale.PerMetric[bool]
	for m, measure := range d.Measures {
		ofHost[m] = measure.OfHost
	}
	var back time.Duration
	if p := next.Spec.Services[cmd.Service].Parking; p != nil && p.For > 0 {
		back = 50 * time.Millisecond
	}
	for _, p := range k.policies[cmd.Service] {
		for _, hold := range []*int{scale.Hold, nil} {
			for _, frames := range k.frames[cmd.Service] {
				for _, full := range []bool{false, true} {
					again := autoscale.Decide(autoscale.Input{
						Now: d.At, Policy: p, Desired: d.From, Ready: d.Ready, Starting: d.Starting,
						Frames: frames, LastOut: scale.LastOut, LastIn: scale.LastIn, Hold: hold,
						TimeToServe: d.TimeToServe, TimeToReturn: back, Parked: d.Parked, TimeToStart: d.TimeToStart, OfHost: ofHost, HostsFull: full,
						UsableCores: d.Measures[autoscale.CPU].Cores, Kills: autoscale.Kills{Count: d.Basis.Killed, Last: d.At},
					})
					if sameDecision(again, d) {
						return
					}
				}
			}
		}
	}
	k.sim.violated("7 explained: a decision does not come out again of its inputs: %+v", d)
}

// sameDecision compares two decisions, one of which has been through the Raft
// log.
func sameDecision(a, b autoscale.Decision) bool {
	if !a.At.Equal(b.At) || !a.Until.Equal(b.Until) || len(a.Limits) != len(b.Limits) {
		return false
	}
	for n := range a.Limits {
		if a.Limits[n] != b.Limits[n] {
			return false
		}
	}
	a.At, a.Until, a.Limits = b.At, b.Until, b.Limits
	return reflect.DeepEqual(a, b)
}

// count returns the numbers of a service's active, ready and total instances.
func (k *checker) count(c state.Cluster, service string) (active, ready, all int) {
	for i := range c.Replicas(service) {
		all++
		if i.Active() {
			active++
		}
		if i.Phase == state.Ready {
			ready++
		}
	}
	return active, ready, all
}

// fits checks that a placement never makes a host's instances, including parked
// ones, reserve more memory than the host has.
func (k *checker) fits(next state.Cluster, host string) {
	if room := plan.RoomsOf(next)[host]; room.Memory < 0 {
		k.sim.violated("1 bounds: the instances of %s reserve %d bytes more than it has", host, -room.Memory)
	}
}

func (k *checker) placed(next state.Cluster, cmd state.Place) {
	if k.sim.cfg.world == nil {
		// A generated scenario changes limits and has jobs, so it checks the running containers instead.
		k.fits(next, cmd.Host)
	}
	if s := next.Spec.Services[cmd.Service]; s.Global {
		k.placedGlobal(next, s, cmd.Host)
		return
	}
	if cmd.Owner != "" {
		return // the state admits one sidecar for each owner
	}
	if cmd.Spare {
		s := next.Spec.Services[cmd.Service]
		scale, _ := next.Scales.Get(cmd.Service)
		n := 0
		for i := range next.Of(cmd.Service) {
			// A canary is a temporary extra instance.
			if i.Role != state.RoleCanary && (i.Active() || i.Phase == state.Parked) {
				n++
			}
		}
		if s.Stateful || n > max(scale.Desired, s.Autoscale.Max) {
			k.sim.violated("1 bounds: a spare of %s is started, which makes %d", cmd.Service, n)
		}
		return
	}
	lately := k.lately[cmd.Service]
	for len(lately) > 0 && time.Since(lately[0]) > time.Second {
		lately = lately[1:]
	}
	k.lately[cmd.Service] = append(lately, time.Now())
	if len(lately) == maxPlacedPerSecond {
		k.sim.violated("stability: the %dth instance of %s within a second is placed", maxPlacedPerSecond+1, cmd.Service)
	}
	s := next.Spec.Services[cmd.Service]
	scale, _ := next.Scales.Get(cmd.Service)
	active, _, all := k.count(next, cmd.Service)
	// A rollout may add one instance, or more if the file allows it.
	surge := max(1, s.Update.Parallelism)
	if k.sim.cfg.world != nil {
		// Repairs during a release follow the last good revision.
		good, _ := lastGood(next, s.Name)
		scale.Desired, surge = mostDesired(next, s.Name), max(surge, good.Update.Parallelism)
		if next.AwaitsSwap() {
			// All replaced instances stop together, so all successors start before.
			surge = max(surge, scale.Desired)
		}
		// Stateless predecessors may remain on a lost host, so the containers are checked instead.
		s.Stateful = false
	}
	switch {
	case s.Stateful && all > 1:
		k.sim.violated("3 stateful: %d instances of %s", all, cmd.Service)
	case active > scale.Desired+surge:
		k.sim.violated("1 bounds: %d instances of %s are placed, %d are wanted", active, cmd.Service, scale.Desired)
	case s.Autoscale != nil && active > s.Autoscale.Max+surge && scale.Desired <= s.Autoscale.Max:
		// This is allowed only if an edit has just lowered max.
		k.sim.violated("1 bounds: %d instances of %s are placed, max is %d", active, cmd.Service, s.Autoscale.Max)
	}
}

// failed checks that there was a reason to mark an instance as failed.
func (k *checker) failed(c state.Cluster, now time.Time, cmd state.Fail) {
	i, _ := c.Instances.Get(cmd.ID)
	if i.Phase == state.Parked || i.Returning() {
		return // a cold start replaces it in any case
	}
	if i.Phase == state.Assigned {
		return // Docker reported a launch failure
	}
	if s := c.Spec.Services[i.Service]; s.Scheduled() && s.Job.Timeout > 0 && now.Sub(i.PhaseAt) >= s.Job.Timeout {
		return
	}
	if sidecar, runs := k.running[i.Container]; runs && cmd.Stopped && k.detached(sidecar) {
		return
	}
	_, runs := k.running[i.Container]
	until, troubled := k.troubled[i.Container]
	// Both a slow start and the time that past trouble counts against an
	// instance are limited.
	slow := i.Phase == state.Starting && now.Sub(i.PhaseAt) >= 50*time.Second
	if runs && !slow && (!troubled || time.Since(until) > time.Minute) {
		k.sim.violated("5 nothing is undone: %s runs well and is given up: %s", i.ID, cmd.Reason)
	}
	// The report of a crash can arrive after a partitioned host has started the container again.
	if sick := cmd.Unhealthy || k.sim.cfg.world == nil; sick && runs && i.Phase == state.Ready && i.Role == state.RoleServing {
		scale, _ := c.Scales.Get(i.Service)
		_, ready, _ := k.count(c, i.Service)
		if at, one := k.sickSince[i.Service]; one && time.Since(at) < 30*time.Second && ready < scale.Desired {
			k.sim.violated("1 bounds: %s is given up as sick, and the one before it has not been replaced", i.ID)
		}
		k.sickSince[i.Service] = time.Now()
	}
}

// trouble records that a container may legitimately be marked as failed until
// the given time.
func (k *checker) trouble(id string, until time.Time) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.troubled[id] = until
}
