package sim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state"
)

// Liveness is checked as a list of duties: things that the cluster owes its users right now.
// A duty that stays open beyond its bound violates its invariant, and a cluster without duties
// has settled. Bounds start again after each fault. All methods need the guard.

// observation is the input of one liveness check.
type observation struct {
	state.Cluster
	leaderless bool
	// unsettled and obstacles hold the results of the features' hooks.
	unsettled string
	obstacles map[string]string
}

// duties tracks what the cluster owes.
type duties struct {
	// open maps the key of each duty to its start, and seen is the set of keys of this check.
	open map[string]time.Time
	seen map[string]bool
	// stepped is the time of the last step. pending counts the steps and faults that have not ended.
	stepped time.Time
	pending int
	// editDue is when a daemon applies the latest edit if that edit only removes things.
	editDue time.Time
	// busyAt is the last time at which the cluster had not settled, and busyWith is the reason.
	busyAt   time.Time
	busyWith string
	// calmSince is the last time with a fault or without a leader.
	calmSince time.Time
	// blocked is since when a release has been waiting for an obstacle or a long migration, or zero.
	blocked time.Time
	// leftovers describes what remains of removed projects.
	leftovers []string
}

const (
	// stallLimit is the time after which a release or a restart without progress must have ended,
	// in addition to its services' timeouts. The end of a wait for a database that a service does
	// not list counts as progress, although no container changes.
	stallLimit = 18 * time.Minute
	// promptly is the time for anything that nothing stands in the way of. It covers the longest
	// backoff and the wait for a database that a service does not list.
	promptly = 6 * time.Minute
)

// blockedKey is in duties.seen while a release is blocked.
const blockedKey = "blocked"

// owe records an open duty. Its bound starts again whenever its subject changes.
func (w *world) owe(invariant, subject string, bound time.Duration, detail func() string) {
	if !w.watch(invariant, subject, bound, detail) {
		w.busyAt, w.busyWith = time.Now(), invariant+" "+subject
	}
}

// watch is owe for a duty that does not keep the cluster from settling. It reports whether the
// duty is overdue.
func (w *world) watch(invariant, subject string, bound time.Duration, detail func() string) (overdue bool) {
	key := invariant + " " + subject
	w.seen[key] = true
	if w.open[key].IsZero() {
		w.open[key] = time.Now()
	}
	late := time.Since(laterOf(w.open[key], w.calmSince)) - bound
	if late > 0 && late <= time.Second {
		w.fail(invariant, "for %s, %s", bound, detail())
	}
	return late > 0
}

func (w *world) checkLiveness(seen observation) {
	w.seen = map[string]bool{}
	defer func() {
		if w.blocked = cmp.Or(w.blocked, time.Now()); !w.seen[blockedKey] {
			w.blocked = time.Time{}
		}
	}()
	defer maps.DeleteFunc(w.open, func(key string, _ time.Time) bool { return !w.seen[key] })
	stepping := w.pending > 0 || time.Now().Before(w.editDue)
	if stepping || seen.unsettled != "" || seen.leaderless {
		w.busyAt, w.busyWith = time.Now(), cmp.Or(seen.unsettled, "a step or an election is in progress")
	}
	w.checkSilentDaemons(seen.Cluster)
	if w.faults > 0 || seen.leaderless {
		w.calmSince = time.Now()
		return
	}
	for view := range seen.Views() {
		w.checkServices(observation{Cluster: view, obstacles: seen.obstacles})
	}
	w.checkProjects(seen.Cluster)
	for i := range seen.Instances.Values() {
		w.checkInstance(seen.For(i.Service), i)
	}
	w.checkContainers(seen.Cluster)
	w.checkCanary(seen.Cluster)
	w.checkImages(seen.Cluster)
}

// checkServices checks the release and the services of one project.
func (w *world) checkServices(seen observation) {
	w.checkRelease(seen)
	for _, s := range seen.Spec.Services {
		if s.Once() {
			w.checkJob(seen, s)
			continue
		}
		w.checkCount(seen, s)
		w.checkRestart(seen.Cluster, s)
		w.checkWayBack(seen, s)
		if s.Autoscale != nil && s.Ingress != nil {
			w.checkScaling(seen.Cluster, s)
		}
	}
}

// timeoutsOf returns the longest time that one step of a service's rollout may take.
func timeoutsOf(s state.Service) time.Duration {
	return s.StartTimeout() + timing(s, "STARTS_IN") + 2*s.Update.Monitor + s.Update.Delay + s.Drain + s.GracePeriod()
}

// describe lists a service's instances and what the status reports about the service.
func (w *world) describe(c state.Cluster, service string) string {
	var all []string
	for i := range c.Of(service) {
		image := w.definitionOf(i).Container.Image
		all = append(all, strings.TrimSpace(fmt.Sprintf("%s (%s) %s on %s %s", i.ID, image, i.Phase, i.Host, i.Role)))
	}
	pending := ""
	if n := w.node(); n != nil {
		pending = n.Leader.Round().Pending[service]
	}
	return fmt.Sprintf("%s has %v, and is pending: %q", service, all, pending)
}

// checkRelease checks that a release ends, and that it waits only for a real obstacle.
func (w *world) checkRelease(seen observation) {
	c := seen.Cluster
	r, _ := c.Releases.Get(state.ReleaseKey(c.Spec.Revision))
	if c.Rollout.Paused || (r.State != state.ReleaseRolling && r.State != state.ReleasePaused) {
		return
	}
	score, desired, timeouts := 0, 0, time.Duration(0)
	for _, name := range c.Rollout.Services {
		s := c.Spec.Services[name]
		n := w.count(c, s)
		score, timeouts = score+n.current-n.outdated, max(timeouts, timeoutsOf(s))
		desired += wanted(c, s)
	}
	if w.of(c).progressOf != r.Revision || desired < w.of(c).fewest {
		w.of(c).fewest = desired
	}
	if w.of(c).progressOf != r.Revision || score > w.of(c).progress {
		w.of(c).progress, w.of(c).progressOf = score, r.Revision
	}
	for _, b := range w.boxes {
		if b.running && c.Owns(b.instance) && isMigration(b.definition) && !w.machines[b.host].away {
			w.owe("release-ends", b.instance, time.Hour, func() string { return b.instance + " has been running" })
			w.seen[blockedKey] = true
			return
		}
	}
	subject, obstacle := fmt.Sprint(r.Revision, " at ", w.of(c).progress, " of ", w.of(c).fewest), w.releaseObstacle(seen)
	detail := func() string {
		text := fmt.Sprintf("revision %d has been %s without progress (%q); the obstacle is %q", r.Revision, r.State, r.Why, obstacle)
		for _, name := range c.Rollout.Services {
			text += "; " + w.describe(c, name)
		}
		return text
	}
	if r.State == state.ReleaseRolling || r.Why == "" {
		w.owe("release-ends", subject, stallLimit+timeouts, detail)
		w.seen[blockedKey] = w.seen[blockedKey] || obstacle != ""
	}
	if obstacle == "" {
		w.owe("release-progresses", subject, promptly+timeouts, detail)
	}
}

// checkRestart checks that a restart ends.
func (w *world) checkRestart(c state.Cluster, s state.Service) {
	if scale, _ := c.Scales.Get(s.Name); !scale.Restarting() {
		return
	}
	left := 0
	for i := range c.Replicas(s.Name) {
		if i.Active() && i.Restart != "" {
			left++
		}
	}
	w.owe("restart-ends", fmt.Sprint(s.Name, " with ", left), stallLimit+timeoutsOf(s), func() string {
		return "a restart has made no progress; " + w.describe(c, s.Name)
	})
}

// checkJob checks that a run that is due starts and ends. The runs of a scheduled job may
// follow each other without a gap, so only the ones around a step keep the cluster busy.
func (w *world) checkJob(seen observation, s state.Service) {
	c := seen.Cluster
	run, _ := c.Jobs.Get(s.Name)
	if scale, _ := c.Scales.Get(s.Name); scale.Wanted() == 0 {
		return
	}
	detail := func() string { return "a run has been due; " + w.describe(c, s.Name) }
	b := w.runningJob(c, s.Name)
	if b == nil && ((run.State != "" && (run.Next.IsZero() || run.Next.After(time.Now()))) || w.jobObstacle(seen, s) != "") {
		return
	}
	subject, bound := fmt.Sprint(s.Name, " due ", run.Due.Unix()), promptly+timeoutsOf(s)+timing(s, "RUNS_FOR")
	if b != nil {
		subject, bound = b.instance, time.Minute+s.GracePeriod()+cmp.Or(b.behavior.EndsAfter, s.Job.Timeout, time.Hour)
	}
	if b != nil && b.behavior.EndsAfter == 0 && s.Job.Timeout == 0 {
		return // the run hangs, and its timeout has been removed
	}
	if s.Scheduled() && run.Due.After(laterOf(w.stepped, w.of(c).releaseBegan).Add(2*time.Minute)) {
		w.watch("job-ends", subject, bound, detail)
	} else {
		w.owe("job-ends", subject, bound, detail)
	}
}

// jobObstacle returns why a job that is due need not start now, or "".
func (w *world) jobObstacle(seen observation, s state.Service) string {
	switch _, existed := lastGood(seen.Cluster, s.Name); {
	case !existed && seen.Rollout.Paused && seen.Rollout.Good != 0:
		return "the release that adds it has failed"
	case isMigration(s) && seen.Rollout.Revision != 0:
		return "its release is checked instead"
	case !w.hasRoom(seen.Cluster, s, nil):
		return "there is no room"
	case isMigration(s) && w.silentMigration(seen.Cluster) != "":
		return "its last run may be in progress"
	}
	return cmp.Or(w.downDependency(seen, s), seen.obstacles[s.Name])
}

// checkCount checks that a service has its desired number of working instances.
func (w *world) checkCount(seen observation, s state.Service) {
	c := seen.Cluster
	n, want := w.count(c, s), wanted(c, s)
	bound := 2*time.Minute + timeoutsOf(s)
	if good, ok := lastGood(c, s.Name); ok {
		bound = max(bound, 2*time.Minute+timeoutsOf(good))
	}
	detail := func() string {
		return fmt.Sprintf("%d instances have worked and %d are desired; %s", n.working, want, w.describe(c, s.Name))
	}
	subject := fmt.Sprint(s.Name, " with ", n.working)
	if s.Update.StopFirst {
		// A stop-first rollout is one instance short for as long as it advances.
		subject += fmt.Sprint(" and outdated ", n.outdated, " and restarting ", n.restarting)
	}
	for i := range c.Replicas(s.Name) {
		// A stateful successor waits for the previous instance, which has the grace period of its
		// own revision.
		if grace := w.definitionOf(i).GracePeriod(); s.Stateful && i.Phase == state.Draining && grace > s.GracePeriod() {
			subject, bound = subject+" after "+i.ID, bound+grace
		}
	}
	if good, _ := lastGood(c, s.Name); good.Stateful && !good.Global && c.Rollout.Of(s.Name) && n.current == 0 {
		// The release has yet to replace a definition that allows only one instance.
		want = min(want, 1)
	}
	_, exited := c.ExitOf(s.Name)
	switch {
	case n.working < want && w.repairObstacle(seen, s) == "":
		w.owe("missing-instance-replaced", subject, bound, detail)
	case n.working < want && !s.Stateful && w.repairObstacle(seen, s) == storageIsChanging && w.hasRoom(c, s, nil):
		w.owe("repair-during-storage-change", subject, bound, detail)
	case n.working > want && !exited && c.Rollout.Revision == 0:
		w.owe("surplus-instance-removed", subject, promptly+bound, detail)
	}
}

// checkScaling checks that an autoscaled service gets the instances that a steady load needs.
func (w *world) checkScaling(c state.Cluster, s state.Service) {
	scale, _ := c.Scales.Get(s.Name)
	n, policy := scale.Desired, s.Autoscale.WithDefaults()
	if scale.Hold != nil || scale.Stopped() || w.count(c, s).current != n || flawOf(s) != "" || w.lacksDatabase(c, s) {
		return
	}
	rate := w.rateOf(s)
	// busy is the number of instances that the load would saturate, or take to their threshold.
	busy, idle := rate*requestCost/cmp.Or(s.Container.Resources.CPULimit, 1), 0.25
	if band := policy.Bands[autoscale.Requests]; band.Above > 0 {
		busy, idle = rate/band.Above, 0.4
	}
	kind := "thresholds"
	if policy.Automatic() {
		kind, idle = "model", 0.35
	}
	detail := func() string {
		why := ""
		if leader := w.node(); leader != nil {
			why = leader.Leader.Round().Decisions[s.Name].Sentence(s.Name)
		}
		return fmt.Sprintf("%s has had %d instances for a load that saturates %.1f: %s", s.Name, n, busy, why)
	}
	full := slices.ContainsFunc(w.allHosts(), func(h *simHost) bool { return w.machines[h].cores > 0.8*w.machines[h].cpus })
	switch subject := fmt.Sprint(s.Name, " with ", n); {
	case busy > 1.1*float64(n) && n < policy.Max && !full && w.hasRoom(c, s, nil):
		w.owe("scales-out/"+kind, subject, promptly, detail)
	case n > policy.Min && busy < idle*float64(n-1) && !full && c.Rollout.Revision == 0 && !c.Canary.Active() && !scale.Restarting():
		w.owe("scales-in/"+kind, subject, 2*promptly, detail)
	}
}

// checkInstance checks that an instance does not stay on a lost host or in a transitional phase,
// and that clients reach it.
func (w *world) checkInstance(c state.Cluster, i state.Instance) {
	own := w.definitionOf(i)
	detail := func(what string) func() string {
		return func() string { return fmt.Sprintf("%s has been %s; %s", i.ID, what, w.describe(c, i.Service)) }
	}
	switch m := w.machines[w.hostNamed(i.Host)]; {
	case m.away && i.Active() && !own.HasHome() && i.Role != state.RoleStandby && !isMigration(own):
		w.owe("lost-host-vacated", i.ID, 3*time.Minute, detail("active on a lost host"))
	case m.away:
	case i.Reserve && c.For(i.Service).Rollout.Active():
		w.owe("reserve-ends", i.ID, promptly+10*time.Minute+serviceIn(c, i.Service).Update.Monitor, detail("in reserve"))
	case i.Phase == state.Draining, i.Phase == state.Failed:
		w.owe("instance-leaves", i.ID, promptly+timeoutsOf(own), detail(string(i.Phase)))
	case c.IdlesUntilSwap(i) && w.lacksDatabase(c, serviceIn(c, i.Service)):
		// The swap needs the database.
	case i.Avoided != "" && flawOf(own) == returnsErrors:
		// nginx spares clients an instance that fails their requests.
	case w.works(i) && i.Role.Routed() && i.Unhealthy == "":
		if why := w.unreachable(c, i, m); why != "" {
			w.owe("instance-is-reached", i.ID, time.Minute, detail(why))
		}
	}
}

// unreachable describes an nginx or a service name that does not lead to a working instance.
func (w *world) unreachable(c state.Cluster, i state.Instance, on *machine) string {
	b := w.boxes[i.ID]
	s, kept := c.Spec.Services[i.Service]
	for _, m := range w.machines {
		if s.Ingress != nil && b.address != "" && !m.away && !m.routed[b.address] {
			return "missing from nginx on " + m.host.name
		}
	}
	for _, k := range on.balancers {
		if kept && k.Service == i.Service && i.Role == state.RoleServing && i.Avoided == "" && !k.leadsTo(b) {
			return "missing from the load balancer of its name"
		}
	}
	if s.IsInternal() && i.Revision == s.Hash && !on.balancesCalls(i.Service) {
		return "called without nginx"
	}
	return ""
}

// checkContainers checks that no container outlives its instance or its service.
func (w *world) checkContainers(c state.Cluster) {
	for id, b := range w.boxes {
		c := c.For(id)
		_, known := c.Instances.Get(id)
		_, kept := c.Spec.Services[b.definition.Name]
		if b.running && !w.machines[b.host].away && (!known || (!kept && c.Rollout.Revision == 0 && staysUp(b.definition))) {
			w.owe("container-removed", id, promptly+timeoutsOf(b.definition)+b.behavior.EndsAfter, func() string {
				return id + " has been running without a purpose; " + w.describe(c, b.definition.Name)
			})
		}
	}
}

// checkCanary checks that a canary with a bad version is removed.
func (w *world) checkCanary(c state.Cluster) {
	for _, name := range c.Canary.Services {
		// The stable version is a basis for comparison only if it works.
		stable := c.Spec.Services[name]
		comparable := flawOf(stable) == "" && w.count(c, stable).working > 0 && c.Rollout.Revision == 0 &&
			!w.lacksDatabase(c, stable) && len(stable.DependsOn) == 0 && w.calmSince.Before(w.canaryBegan)
		for i := range c.InRole(name, state.RoleCanary) {
			b := w.boxes[i.ID]
			if b == nil || !i.Active() {
				continue
			}
			if f := flawOf(b.definition); f == neverReady || (f == returnsErrors && b.served > 200 && comparable) {
				w.owe("bad-canary-fails", i.ID, promptly+timeoutsOf(b.definition), func() string { return i.ID + " has been a canary" })
			}
		}
	}
}

// checkImages checks that the images that no retained revision and no canary uses are retired.
func (w *world) checkImages(c state.Cluster) {
	uses := func(spec state.Spec, image string) bool {
		for _, s := range spec.Services {
			if s.Container.Image == image {
				return true
			}
		}
		return false
	}
	for image := range w.images {
		used := c.Canary.Active() && uses(c.Canary.Spec, image)
		for view := range c.Views() {
			used = used || uses(view.Spec, image)
			for r := range view.Releases.Values() {
				used = used || uses(r.Spec, image)
			}
		}
		switch {
		case used:
		case slices.Contains(c.Retired, image):
			delete(w.images, image)
		default:
			w.owe("images-retired", image, 30*time.Second, func() string { return image + " has been unused and is not retired" })
		}
	}
}
