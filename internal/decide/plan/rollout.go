package plan

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// rollout pauses the rollout in progress or rolls it back after too many failures, or if
// clients get worse responses.
func (r *round) rollout() {
	ro := r.Cluster.Rollout
	if !ro.Active() {
		return
	}
	for _, name := range ro.Services {
		// A rollback continues despite failures.
		s, ok := r.Cluster.Spec.Services[name]
		if ok && !ro.Back && tooManyFailed(r.Cluster, s) {
			rollBackOrPause(r.draft, s, ro.Last)
			return
		}
	}
	if !judgeImageFiles(r.draft) && !r.judgeRelease() && !r.judgeRoutes() && !r.judgeFrontPages() && !r.inDoubt() {
		judgeSites(r.draft)
	}
}

// finishRollout marks the release as healthy once all of its services have passed their
// stages and still work.
func (r *round) finishRollout() {
	ro := r.Cluster.Rollout
	// A rollback that this round proposes may still become a pause.
	if !ro.Active() || r.rollsBack() || r.inDoubt() || len(ro.Backups)+len(ro.Restores) > 0 {
		return
	}
	for h := range r.Cluster.Hosts.Values() {
		if !h.IsLost() && h.Routes < ro.Routes {
			return
		}
	}
	if awaitsPages(r.Cluster) != "" || awaitsFrontPage(r.draft) {
		return
	}
	cmd := state.FinishRollout{Revision: ro.Revision, Verify: true}
	for _, name := range ro.Services {
		s, defined := r.Cluster.Spec.Services[name]
		if defined && ((r.stages[name] != state.StageVerdict && stopped(r.Cluster, name) == "") || !r.converged(s)) {
			return
		}
		cmd.Full = cmd.Full || r.unplaced(s) > 0
	}
	if slices.ContainsFunc(ro.Services, func(name string) bool { return r.awaitsStandby(r.Cluster.Spec.Services[name]) }) {
		return
	}
	if r.do(cmd, "the monitor period has passed") {
		// A restart that the release has caused passes its own stages.
		for _, name := range ro.Services {
			delete(r.stages, name)
		}
	}
}

// tooManyFailed reports whether the failures of a service's new instances fail the release. A new service starts
// all instances together, and each may lose one race, such as that for its first migration.
func tooManyFailed(c state.Cluster, s state.Service) bool {
	failed := c.Rollout.Failed[s.Name]
	scale, _ := c.Scales.Get(s.Name)
	mayRace := !s.Once() && !c.HasWayBack(s.Name)
	return !s.Update.Tolerates(failed, scale.Desired) && !(mayRace && failed <= scale.Desired)
}

// rollBackOrPause rolls back a release. It pauses the rollout instead if the compose
// file specifies that or there is no revision to roll back to.
func rollBackOrPause(d *draft, s state.Service, why string) {
	ro := d.Cluster.Rollout
	if s.Update.OnFailure == state.OnFailurePause {
		d.do(state.PauseRollout{Revision: ro.Revision, Why: why}, "failed")
		return
	}
	target, obstacle := automaticTarget(d.Cluster)
	if obstacle != "" {
		why += "; " + obstacle
		d.do(state.PauseRollout{Revision: ro.Revision, Why: why}, "failed")
		return
	}
	d.do(state.RollBack{Revision: ro.Revision, To: target, By: "supervisord", Failed: true, Why: why}, "failed")
}

// nginxErrorTolerance is how long a rollout waits for an nginx that cannot be updated.
const nginxErrorTolerance = time.Minute

// judgeSites pauses the rollout if nginx rejects a site that the release changes, or cannot be
// updated.
func judgeSites(d *draft) {
	ro := d.Cluster.Rollout
	if ro.Routes == 0 {
		return
	}
	good, _ := d.Cluster.Releases.Get(state.ReleaseKey(ro.Good))
	for h := range d.Cluster.Hosts.Values() {
		if h.IsLost() {
			continue
		}
		if h.Routes < ro.Routes {
			if h.NginxError != "" && d.Now.Sub(h.NginxErrorSince) >= nginxErrorTolerance {
				d.do(state.PauseRollout{Revision: ro.Revision, Why: "nginx on " + h.Name + " cannot be updated: " + h.NginxError}, "failed")
				return
			}
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(h.RejectedSites)) {
			if !reflect.DeepEqual(good.Spec.Services[name].Ingress, d.Cluster.Spec.Services[name].Ingress) {
				why := "nginx on " + h.Name + " rejected the site of " + name + ": " + h.RejectedSites[name]
				d.do(state.PauseRollout{Revision: ro.Revision, Why: why}, "failed")
				return
			}
		}
	}
}

// complete reports whether a service's update has nothing left to replace or run.
func (r *round) complete(s state.Service) bool {
	scale, _ := r.Cluster.Scales.Get(s.Name)
	switch exit, exited := r.Cluster.ExitOf(s.Name); {
	case scale.Stopped():
		return true
	case s.Scheduled():
		// An earlier definition may have been a long-running service.
		return r.count(s).active == 0
	case s.Once():
		return r.Cluster.Completed(s.Name) || scale.Desired == 0 || jobOfCompose(r.Cluster, s) != ""
	case exited:
		return !exit.Regressed && allReplaced(r.Cluster, s)
	}
	return allReplaced(r.Cluster, s) && r.Cluster.Working(s.Name)+r.unplaced(s) >= scale.Desired
}

// unplaced returns how many instances the autoscaler wants beyond those that fit. A release
// does not wait for the load to fall, if the service has its minimum on hosts whose Docker responds.
func (r *round) unplaced(s state.Service) int {
	if owner := s.SidecarOf(); owner != "" {
		s = r.Cluster.Spec.Services[owner]
	}
	scale, _ := r.Cluster.Scales.Get(s.Name)
	active := r.count(s).active
	if s.Autoscale == nil || active >= scale.Wanted() {
		return 0
	}
	observed := 0
	for i := range r.Cluster.Replicas(s.Name) {
		if i.Active() && r.free.hasEngine(i.Host) {
			observed++
		}
	}
	if observed < max(1, s.Autoscale.Min) {
		return 0
	}
	if host, _ := r.choose(s); host != "" || r.roomComing(s) != "" {
		return 0
	}
	return scale.Wanted() - active
}

// converged reports whether a service is complete, and all of its instances are healthy,
// receive requests, and have been observed for the monitor period.
func (r *round) converged(s state.Service) bool {
	if !r.complete(s) {
		return false
	}
	if stopped(r.Cluster, s.Name) != "" || s.Once() || r.Cluster.Completed(s.Name) {
		return true
	}
	// A scale-out does not start the monitor period again, but a failure does.
	p, _ := r.Cluster.Progress.Get(s.Name)
	f, _ := r.Cluster.Failures.Get(s.Name)
	monitoring := !p.Stage.Before(state.StageMonitoring) && f.Last.Before(p.Since)
	until := r.witnessedAt(s)
	for i := range r.Cluster.Replicas(s.Name) {
		if !i.Active() {
			continue
		}
		if i.Unhealthy != "" || (s.Ingress != nil && !i.RoutedIn(r.Cluster)) {
			return false
		}
		start := since(i)
		if monitoring && start.After(p.Since) {
			start = p.Since
		}
		until = later(until, r.Observation.monitoredAt(i.Host, start, cmp.Or(s.Update.Monitor, state.DefaultMonitor)))
	}
	if r.Now.Before(until) {
		r.wake(until)
		return false
	}
	return r.Observation.obstacle(r.Cluster, s.Name) == ""
}

// finishRestart completes a service's restart once it has passed its stages.
func (r *round) finishRestart(s state.Service) {
	scale, _ := r.Cluster.Scales.Get(s.Name)
	if scale.Restarting() && r.stages[s.Name] == state.StageVerdict && r.converged(s) {
		r.do(state.FinishRestart{Service: s.Name}, "the monitor period has passed")
	}
}

// allReplaced reports whether all active instances of a service are ready and run
// the current definition. The rest of the release may take longer.
func allReplaced(c state.Cluster, s state.Service) bool {
	for i := range c.Replicas(s.Name) {
		if i.Active() && (i.Phase != state.Ready || superseded(s, i) || i.Resizing) {
			return false
		}
	}
	return true
}

// surge returns the number of extra instances allowed while outdated instances
// are replaced start-first.
func (r *round) surge(s state.Service, outdated int) int {
	if outdated == 0 || s.Stateful || s.Update.StopFirst {
		return 0
	}
	return min(outdated, r.parallelism(s))
}

// parallelism returns the number of a service's instances that may be replaced
// concurrently. It is one while most instances are unhealthy for an unknown
// reason.
func (r *round) parallelism(s state.Service) int {
	if r.Cluster.AwaitsSwap() && r.Cluster.Rollout.Of(s.Name) {
		// The replaced instances all stop at the same moment.
		scale, _ := r.Cluster.Scales.Get(s.Name)
		return max(1, scale.Wanted())
	}
	if r.panics[s.Name] {
		return 1
	}
	return max(1, s.Update.Parallelism)
}

// inUpdateDelay reports whether the delay between two replacements is still running. A
// doubt about the release extends the delay.
func (r *round) inUpdateDelay(s state.Service) bool {
	if r.held(s) || r.Cluster.AwaitsSwap() {
		return false
	}
	if r.doubts[s.Name] != "" {
		return true
	}
	if s.Update.Delay == 0 {
		return false
	}
	// If instances exit by design, their age does not show when the last replacement was.
	if p, _ := r.Cluster.Progress.Get(s.Name); p.Recycles {
		return !r.elapsed(p.Since, s.Update.Delay)
	}
	for i := range r.Cluster.Replicas(s.Name) {
		if i.Phase != state.Ready || i.Revision != s.Hash || since(i).Before(r.Cluster.Rollout.Began) {
			continue
		}
		if until := since(i).Add(s.Update.Delay); r.Now.Before(until) {
			r.wake(until)
			return true
		}
	}
	return false
}

// stopFirst drains outdated serving instances if the service updates
// stop-first, up to its parallelism.
func (r *round) stopFirst(s state.Service, want int) {
	if !s.Update.StopFirst || s.Stateful || r.inUpdateDelay(s) {
		return
	}
	var outdated []state.Instance
	missing := want
	displacing := map[string]bool{}
	for i := range r.Cluster.Replicas(s.Name) {
		if i.Phase != state.Ready {
			continue
		}
		missing--
		if r.unwanted(s, i) == "" || r.outlastsDependents(i) || r.Cluster.ServesUntilSwap(i) {
			continue
		}
		why, displaces := r.replaceable(s, i)
		if i.Unhealthy == "" {
			why = cmp.Or(r.stopAwaitsTurn(s), why)
		}
		if why != "" {
			r.pend(s.Name, why)
			continue
		}
		outdated = append(outdated, i)
		displacing[i.ID] = displaces
	}
	n := min(len(outdated), r.parallelism(s)-max(0, missing))
	slices.SortFunc(outdated, func(a, b state.Instance) int { return cmp.Compare(a.Slot, b.Slot) })
	if sortByStake(r.draft, s, outdated); 0 < n && n < len(outdated) && awaitsWork(r.draft, s.Name) {
		return
	}
	for _, i := range outdated[:max(0, n)] {
		if displacing[i.ID] {
			r.displace(r.withSidecars(s), i)
			continue
		}
		// Another instance may fail between the plan and its commit.
		keep := max(0, want-r.parallelism(s))
		r.do(state.Drain{ID: i.ID, Why: r.unwanted(s, i), KeepReady: keep, AfterJobs: r.stopIsOptional(s, i, want)}, "outdated")
	}
}
