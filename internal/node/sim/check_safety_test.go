package sim

import (
	"cmp"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// This file checks what must never happen in a generated scenario. The methods need the guard,
// except the ones that the checker calls: floor, mayMakeRoom and isFull.

// past is what the safety checks remember.
type past struct {
	// introduced maps a service to the time at which its definition became active, which is zero
	// if a rollback restored it.
	introduced map[string]time.Time
	// completed maps a job to its last successful run.
	completed map[string]completedRun
	// migrated is the set of changes that the databases have.
	migrated map[schema]bool
	// placed maps instance ID to the circumstances of its placement.
	placed map[string]placementFacts
	// projects maps project name to its facts. reclaimed is the last time that a permanent project may have
	// used the memory of evicted previews, or zero before the first eviction.
	projects  map[string]*projectFacts
	reclaimed time.Time
	// images is the set of all images that a revision or a canary has used.
	images map[string]bool
	// firstUsed maps each of those images to the Raft log index of its first use.
	firstUsed map[string]uint64
	// deploying counts the deploys in progress, and operated is the time of the last stop, start,
	// scale or drain.
	deploying int
	operated  time.Time
	// canaryBegan is the start time of the last canary.
	canaryBegan time.Time
	// stoppedAt maps a service to the last time that an operator stopped it.
	stoppedAt map[string]time.Time
	// bestShare maps a site to its highest share of good responses since its release was paused or rolled back.
	bestShare map[string]float64
	// untried is the set of definitions that became healthy while their service was stopped, by service and hash.
	untried map[[2]string]bool
}

type completedRun struct {
	placementFacts
	host  *simHost
	ended time.Time
	hash  string
	// rerun is set once an operator has asked for another run.
	rerun bool
}

type placementFacts struct {
	at       time.Time
	revision uint64
	desired  int
	// stopFirst is set if both the active definition and the instance's own are stop-first.
	stopFirst, canary bool
}

func newPast() past {
	return past{
		introduced: map[string]time.Time{}, completed: map[string]completedRun{}, placed: map[string]placementFacts{},
		images: map[string]bool{}, projects: map[string]*projectFacts{}, stoppedAt: map[string]time.Time{},
		migrated: map[schema]bool{}, firstUsed: map[string]uint64{}, untried: map[[2]string]bool{},
		bestShare: map[string]float64{},
	}
}

// checkCommand checks one accepted command.
func (w *world) checkCommand(before, after state.Cluster, cmd state.Command) {
	w.checkVerdicts(before, after)
	w.checkRollbackTarget(before, after, cmd)
	w.checkHalfRollback(after)
	if after.Spec.Revision != before.Spec.Revision {
		w.noteLineage(before, after, cmd)
	}
	w.noteRevision(before, after)
	w.checkDatabases(before, after)
	w.checkInterruption(before, after, cmd)
	w.followShortages(before, after, cmd)
	w.allowRunsAfterRecovery(after, cmd)
	w.checkPreviewMigrations(before, after, cmd)
	switch cmd := cmd.(type) {
	case state.Place:
		w.checkReserveUsed(before, cmd)
		w.notePlacement(before, after, cmd.Service)
		w.checkShare(before, after, cmd.Service, cmd)
	case state.HostReturned:
		w.checkStickyReturn(before, cmd.Name)
	case state.PlaceCanary:
		w.notePlacement(before, after, cmd.Service)
	case state.Unpark:
		i, _ := after.Instances.Get(cmd.ID)
		w.checkShare(before, after, i.Service, cmd)
	case state.Drain:
		i, _ := before.Instances.Get(cmd.ID)
		if s, kept := before.Spec.Services[i.Service]; kept && w.works(i) && isDrainedByChoice(before, s, i) {
			w.checkOrder(before, after, s, i)
			w.checkShare(before, after, i.Service, cmd)
		}
	case state.ReportHealth:
		b := w.boxes[cmd.ID]
		if cmd.Unhealthy != "" && b.answers() && time.Since(b.hungAt) > time.Minute {
			w.fail("working-instance-is-healthy", "%s works and is declared unhealthy: %s", cmd.ID, cmd.Unhealthy)
		}
	case state.Complete:
		// The cluster may learn of an exit late, and considers the run in progress until then.
		i, _ := after.Instances.Get(cmd.ID)
		run := w.completed[i.Service]
		run.ended = time.Now()
		w.completed[i.Service] = run
	case state.LoseHost:
		// A host is also lost if only its daemon is down.
		w.machines[w.hostNamed(cmd.Name)].awayAt = time.Now()
	case state.RemoveHost:
		w.machines[w.hostNamed(cmd.Name)].givenUpAt = time.Now()
	case state.BeginTask:
		w.checkTestSpace(cmd)
		if t, _ := after.Tasks.Get(cmd.Service); t.Kind == state.TaskRecover && t.Source != "" {
			w.machines[w.hostNamed(t.Source)].givenUpAt = time.Now()
		}
	case state.RunJob:
		run := w.completed[cmd.Service]
		run.rerun = true
		w.completed[cmd.Service] = run
	case state.StopService:
		w.operated, w.stoppedAt[cmd.Service] = time.Now(), time.Now()
	case state.StartService, state.Hold, state.DrainHost, state.DrainMachine:
		w.operated = time.Now()
	}
}

func (w *world) noteRevision(before, after state.Cluster) {
	if after.Canary.ID != before.Canary.ID {
		w.canaryBegan = time.Now()
		w.noteImages(after.Canary.Spec, after.Index)
	}
	if after.Spec.Revision == before.Spec.Revision {
		return
	}
	w.of(after).releaseBegan = time.Now()
	w.noteImages(after.Spec, after.Index)
	for name, s := range after.Spec.Services {
		if after.Rollout.Back {
			w.introduced[name] = time.Time{}
		} else if s.Hash != before.Spec.Services[name].Hash {
			w.introduced[name] = time.Now()
		}
	}
}

func (w *world) noteImages(spec state.Spec, index uint64) {
	for _, s := range spec.Services {
		w.images[s.Container.Image], w.firstUsed[s.Container.Image] = true, cmp.Or(w.firstUsed[s.Container.Image], index)
	}
}

func (w *world) notePlacement(before, after state.Cluster, service string) {
	for i := range after.Of(service) {
		if _, known := before.Instances.Get(i.ID); !known {
			w.placed[i.ID] = placementFacts{
				at: time.Now(), revision: after.Spec.Revision, desired: mostDesired(after, service), canary: i.Role == state.RoleCanary,
				stopFirst: after.Spec.Services[service].Update.StopFirst && w.definitionOf(i).Update.StopFirst && i.Role == state.RoleServing,
			}
		}
	}
}

// mostDesired returns a service's desired count, or the last good revision's if a release that
// lowers it is still open.
func mostDesired(c state.Cluster, service string) int {
	scale, _ := c.Scales.Get(service)
	if good, ok := lastGood(c, service); ok && good.Autoscale == nil {
		return max(scale.Desired, good.Replicas)
	}
	return scale.Desired
}

// isDrainedByChoice reports whether the planner drains a serving instance for a release or a
// scale-in, and not because of its health, its host or an operator's command.
func isDrainedByChoice(c state.Cluster, s state.Service, i state.Instance) bool {
	h, _ := c.Hosts.Get(i.Host)
	_, against := s.Placement.Against(h)
	return i.Role == state.RoleServing && i.Unhealthy == "" && i.Restart == "" && !h.Draining && !against && wanted(c, s) > 0 &&
		!isVacated(c, s.Name)
}

// isVacated reports whether a move, a restore or a recovery keeps a service stopped.
func isVacated(c state.Cluster, service string) bool {
	_, vacated := state.Vacated(c, service)
	return vacated || c.LeftBehind(service)
}

// checkOrder checks that a release removes an old instance only after the service's jobs have
// completed and its dependencies are updated.
func (w *world) checkOrder(before, after state.Cluster, s state.Service, i state.Instance) {
	introduced := w.introduced[s.Name]
	if i.Revision == s.Hash || !before.Rollout.Of(s.Name) || introduced.IsZero() || w.count(after, s).outdated >= wanted(after, s) {
		return
	}
	if (!s.Stateful && !s.Global && w.hasSurplusOn(before, s, i.Host)) || w.makesRoomForJob(before, i) {
		return
	}
	for _, d := range s.DependsOn {
		other := before.Spec.Services[d.Service]
		// A release uses the result of a run that is in progress, if the job has not changed.
		run := w.completed[d.Service]
		reused := run.hash == other.Hash && !run.ended.Before(introduced)
		switch {
		case d.Completed && run.at.Before(introduced) && !reused:
			w.fail("job-before-rollout", "%s is drained for revision %d before %s has completed", i.ID, before.Spec.Revision, d.Service)
		case wanted(before, other) > 0 && !w.introduced[d.Service].After(introduced) && w.count(before, other).outdated > 0:
			w.fail("dependencies-first", "%s is drained for revision %d while %s has old instances", i.ID, before.Spec.Revision, d.Service)
		}
	}
}

// hasSurplusOn reports whether a host has more instances of a service than its placement allows.
func (w *world) hasSurplusOn(c state.Cluster, s state.Service, host string) bool {
	active, _, _ := countOn(c, s.Name, host)
	return s.Placement.MaxPerHost > 0 && active > s.Placement.MaxPerHost
}

// makesRoomForJob reports whether a job is due that fits nowhere while an instance runs.
func (w *world) makesRoomForJob(c state.Cluster, i state.Instance) bool {
	for _, job := range c.Spec.Services {
		if isMigration(job) && !c.Completed(job.Name) && w.runningJob(c, job.Name) == nil && !w.hasRoom(c, job, nil) {
			h, _ := c.Hosts.Get(i.Host)
			return mayRunOn(c, job, h)
		}
	}
	return false
}

// runningJob returns the running container of a job, or nil if there is none.
func (w *world) runningJob(c state.Cluster, name string) *box {
	for i := range c.InRole(name, state.RoleJob) {
		if b := w.boxes[i.ID]; b != nil && b.running && !w.machines[b.host].away && !c.OnLostHost(i) {
			return b
		}
	}
	return nil
}

// newShare returns the fraction of a service's active instances that have the active definition.
func newShare(c state.Cluster, service string) float64 {
	fresh, all := 0, 0
	for i := range c.Replicas(service) {
		if i.Active() {
			if all++; i.Revision == c.Spec.Services[service].Hash {
				fresh++
			}
		}
	}
	return float64(fresh) / float64(max(1, all))
}

// checkShare checks that the planner does not spread a revision that has failed and is paused.
// A stateful service has no choice once the new definition has run on its data.
func (w *world) checkShare(before, after state.Cluster, service string, cmd state.Command) {
	s := after.Spec.Services[service]
	atPause, failed := w.of(after).failedShare[service]
	good, ok := lastGood(after, service)
	if !failed || !ok || good.Hash == s.Hash || s.Stateful || good.Stateful || s.Once() {
		return
	}
	if share := newShare(after, service); share > newShare(before, service) && share > atPause {
		w.fail("pause-holds-share", "%s raises the share of paused revision %d in %s from %.2f to %.2f",
			state.Kind(cmd), after.Spec.Revision, service, newShare(before, service), share)
	}
}

// lastGood returns a service's definition in the last healthy revision, while a release is open.
func lastGood(c state.Cluster, service string) (state.Service, bool) {
	good, _ := c.Releases.Get(state.ReleaseKey(c.Rollout.Good))
	s, ok := good.Spec.Services[service]
	return s, ok && c.Rollout.Revision != 0
}

// checkVerdicts checks the outcomes of releases and canaries.
func (w *world) checkVerdicts(before, after state.Cluster) {
	for h := range after.Hosts.Values() {
		// A stopped daemon harms no container until its host is declared lost.
		if old, _ := before.Hosts.Get(h.Name); h.IsLost() && !old.IsLost() {
			w.harmed = time.Now()
		}
	}
	was, _ := before.Releases.Get(state.ReleaseKey(before.Spec.Revision))
	now, _ := after.Releases.Get(state.ReleaseKey(before.Spec.Revision))
	switch {
	case now.State == state.ReleaseFailed && was.State != now.State, after.Rollout.Paused && !before.Rollout.Paused:
		if !awaitsImpossibleBackup(after, now) && !w.hasCause(before, before.Spec, w.of(after).releaseBegan.Add(-time.Minute)) {
			w.fail("good-release-passes", "revision %d is %s without cause: %s", now.Revision, now.State, now.Why)
		}
		w.of(after).failedShare = map[string]float64{}
		for _, name := range after.Rollout.Services {
			w.of(after).failedShare[name] = newShare(after, name)
		}
	case before.Rollout.Paused && !after.Rollout.Paused && before.Spec.Revision == after.Spec.Revision && w.deploying == 0:
		if before.Rollout.Good == 0 {
			break // a first release has nothing to return to, and keeps trying
		}
		w.fail("failed-release-stays", "revision %d became %s without an operator; it was paused: %s", now.Revision, now.State, was.Why)
	case now.State == state.ReleaseHealthy && was.State != now.State:
		w.checkHealthyRelease(before)
		w.checkUnseenCrashes(before)
		w.noteUntried(before)
		w.checkSchema(before)
	}
	if !after.Rollout.Paused {
		w.of(after).failedShare = nil
	}
	if k := after.Canary; k.State == state.CanaryFailed && before.Canary.Active() && !w.hasCause(before, k.Spec, w.canaryBegan) {
		w.fail("good-canary-passes", "a canary with a share of %.2f failed without cause: %s", k.Share, k.Why)
	}
}

// hasCause reports whether something that happened since the comparison of responses began, or a
// fault shortly before, may make a spec look bad.
func (w *world) hasCause(c state.Cluster, spec state.Spec, began time.Time) bool {
	for name, s := range spec.Services {
		old, ok := lastGood(c, name)
		if !ok {
			old = c.Spec.Services[name]
		}
		if flawOf(s) != "" || namesMissingDir(s) || w.overloaded[name].After(began.Add(-2*time.Second)) || s.Container.Resources.CPULimit < old.Container.Resources.CPULimit {
			return true
		}
	}
	excused := laterOf(w.harmed, w.of(c).evicted).After(began.Add(-90*time.Second)) || w.slowed > 0
	if excused {
		w.reached[excusedFailure] = true
	}
	return excused
}

// excusedFailure marks a run in which only a fault explains the failure of a good release or canary.
const excusedFailure = "excused failure"

// checkHealthyRelease checks that a release whose version fails half of its requests is not
// called healthy, if nothing obscures the comparison with the old version.
func (w *world) checkHealthyRelease(c state.Cluster) {
	w.checkHealthyRoutes(c)
	for _, name := range c.Rollout.Services {
		for i := range c.Replicas(name) {
			if i.Phase == state.Ready && flawOf(w.definitionOf(i)) == neverReady {
				w.fail("bad-release-fails", "revision %d is healthy, and %s has never passed its check", c.Spec.Revision, i.Name)
			}
		}
	}
	quiet := w.of(c).releaseBegan.Add(-time.Minute)
	if c.Rollout.Back || laterOf(w.operated, w.of(c).evicted).After(quiet) || w.rate < 15 {
		return
	}
	for _, name := range c.Rollout.Services {
		if c.MaySleep(name) {
			continue // it has no steady load
		}
		s := c.Spec.Services[name]
		good, ok := lastGood(c, name)
		compared := ok && flawOf(good) == "" && len(s.DependsOn)+len(good.DependsOn) == 0 && s.Update.OnFailure != state.OnFailureContinue
		if compared && flawOf(s) == returnsErrors && wanted(c, s) > 0 && w.introduced[name].Equal(w.of(c).releaseBegan) {
			invariant := "bad-release-fails"
			if w.calmSince.After(quiet) {
				invariant = "errors-pass-after-disturbance"
			}
			w.fail(invariant, "revision %d is healthy, and %s fails half of its requests", c.Spec.Revision, name)
		}
	}
}

// floor returns the number of ready instances that must remain when an instance is drained.
func (w *world) floor(c state.Cluster, s state.Service, i state.Instance) int {
	w.guard.Lock()
	defer w.guard.Unlock()
	scale, _ := c.Scales.Get(s.Name)
	floor := scale.Desired
	if h, _ := c.Hosts.Get(i.Host); h.Draining && c.Rollout.Of(s.Name) && i.Revision != s.Hash {
		// A service whose release waits leaves a host in the order of its last good revision.
		good, _ := lastGood(c, s.Name)
		s.Update.StopFirst = s.Update.StopFirst || good.Update.StopFirst
	}
	switch {
	case scale.Stopped() || scale.Asleep || s.Once() || isVacated(c, s.Name):
		return 0
	case w.definitionOf(i).Stateful || w.hasSurplusOn(c, s, i.Host), isOutdated(s, i) && w.blocksRestore(c, s):
		return 0
	case s.Update.StopFirst && w.hasRoom(c, s, nil) && !w.makesRoomForJob(c, i):
		good, _ := lastGood(c, s.Name)
		floor -= max(1, s.Update.Parallelism, good.Update.Parallelism)
		if len(c.Rollout.Restores) > 0 {
			// The instances that serve before and after the swap must share the desired count.
			floor = min(floor, scale.Desired/2)
		}
	case s.Update.StopFirst, isOutdated(s, i) && (!w.hasRoomAfterJobs(c, s) || w.makesRoomForJob(c, i)):
		floor = min(floor, leastReady(c, s))
	}
	if w.hasFailedRequests(i) {
		// The passive health check takes out up to half of the instances.
		return min(floor, scale.Desired/2)
	}
	return floor
}

// hasFailedRequests reports whether an instance fails requests, or has just been out of its clients' reach.
func (w *world) hasFailedRequests(i state.Instance) bool {
	b := w.boxes[i.ID]
	if b != nil && i.Avoided != "" && flawOf(b.definition) == returnsErrors {
		return true
	}
	return b != nil && (!b.answers() || b.sick || time.Since(laterOf(b.hungAt, w.machines[b.host].awayAt)) < 20*time.Second)
}

// mayMakeRoom reports whether an outdated instance of a global service may leave before its
// replacement starts. It also holds for a service that is stopped, as by a restore.
func (w *world) mayMakeRoom(c state.Cluster, s state.Service, i state.Instance) bool {
	w.guard.Lock()
	defer w.guard.Unlock()
	full := !w.fitsOn(c, s, w.hostNamed(i.Host), nil) || w.makesRoomForJob(c, i)
	isOff := isStopped(c, s.Name) || c.Asleep(s.Name) || isVacated(c, s.Name)
	return isOff || (isOutdated(s, i) && full && c.Working(s.Name) >= leastReady(c, s))
}

func isOutdated(s state.Service, i state.Instance) bool {
	return i.Revision != s.Hash || i.Restart != "" || i.ResizeError != ""
}

// isFull reports whether an autoscaled service has its minimum and no room for more.
func (w *world) isFull(c state.Cluster, s state.Service) bool {
	w.guard.Lock()
	defer w.guard.Unlock()
	return s.Autoscale != nil && c.Working(s.Name) >= s.Autoscale.Min && !w.hasRoom(c, s, nil)
}

// leastReady returns the number of ready instances that a rollout keeps when it has to make room.
func leastReady(c state.Cluster, s state.Service) int {
	switch {
	case c.Rollout.Back || s.Update.StopFirst || s.Stateful:
		return 0
	case s.Autoscale != nil:
		return s.Autoscale.Min
	}
	return 1
}

// checkStart checks a container that has just started.
func (w *world) checkStart(b *box) {
	s, facts := b.definition, w.placed[b.instance]
	alongside := 1
	for _, other := range w.boxes {
		if other == b || !other.running || w.machines[other.host].away || other.definition.Name != s.Name {
			continue
		}
		i, known := w.latest.Instances.Get(other.instance)
		if returned := w.machines[other.host].awayAt.After(other.startedAt); !known || returned {
			continue
		}
		if s.Stateful && other.definition.Stateful && !s.HasStandby() && !other.definition.HasStandby() {
			w.fail("stateful-runs-alone", "%s starts while %s runs", b.instance, other.instance)
		}
		if w.isStaleRestart(other) && w.latest.OnLostHost(i) {
			continue
		}
		if !w.placed[other.instance].canary && i.Role == state.RoleServing && !i.Parking && (!s.Global || other.host == b.host) {
			alongside++
		}
	}
	scale, _ := w.latest.Scales.Get(s.Name)
	limit := max(facts.desired, scale.Desired)
	if s.Global {
		limit = 1
	}
	if facts.stopFirst && alongside > limit && !w.isStaleRestart(b) {
		w.fail("stop-first-count", "%s starts as container %d of %d desired", b.instance, alongside, limit)
	}
	w.checkMemory(b)
	if s.Once() {
		w.checkJobStart(b)
	}
}

// isStaleRestart reports whether a container has been restarted although its instance is given up. A host
// restarts crashed containers until it has caught up.
func (w *world) isStaleRestart(b *box) bool {
	i, _ := w.latest.Instances.Get(b.instance)
	return b.revived && !i.Active()
}

// checkMemory checks that the limits of a host's containers fit in its memory once b has started.
func (w *world) checkMemory(b *box) {
	var reserved int64
	for _, other := range w.boxes {
		if other.running && other.host == b.host {
			reserved += other.memory
		}
	}
	if memory := w.machines[b.host].memory; reserved > memory {
		w.fail("memory-fits", "with %s, the limits on %s add up to %d of %d MiB", b.instance, b.host.name, reserved>>20, memory>>20)
	}
}

// noteExit records the successful run of a job.
func (w *world) noteExit(b *box) {
	if isRemoved(w.latest, b.definition.Name) {
		// A new project with this name must run the job again.
		return
	}
	if b.definition.Once() && !b.stopping && b.behavior.ExitCode == 0 && time.Since(b.startedAt) >= b.behavior.EndsAfter {
		w.completed[b.definition.Name] = completedRun{placementFacts: w.placed[b.instance], host: b.host, hash: b.definition.Hash, ended: time.Now()}
		w.migrated[schemaOf(b.definition)] = true
	}
}
