package sim

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/diff"
	"github.com/supervisord/supervisord/internal/node"
	"github.com/supervisord/supervisord/internal/state"
)

// unnoticedFor is how long a fault may have hit without the daemons knowing.
const unnoticedFor = 2 * time.Minute

// deployRun follows a deploy or an up of the main project as its user does. Once the command has exited, its exit
// code must agree with what clients get, and its dry run with what has happened.
type deployRun struct {
	node   *node.Node
	up     bool
	began  time.Time
	before state.Cluster
	// predicted is nil if something other than the command may explain a difference.
	predicted *diff.Diff
	// revision is 0 until the deploy is accepted, and released is zero until its release is healthy.
	revision uint64
	released time.Time
	exited   bool
	// ran is the set of the jobs that have run. interrupted has the services that served before, and is true for
	// those that clients have lost.
	ran, interrupted map[string]bool
}

// beginDeploy makes the dry run of a deploy, and returns the function that reports the deploy's result.
func (w *world) beginDeploy(n *node.Node, d exchange.Deploy, up bool) (sent func(revision uint64, err error)) {
	run := &deployRun{node: n, up: up, began: time.Now(), before: w.state(), ran: map[string]bool{}, interrupted: map[string]bool{}}
	var atRest bool
	w.locked(func() {
		atRest = w.isUndisturbed() && w.busyAt.Before(run.began.Add(-time.Second)) && run.before.Rollout.Revision == 0
	})
	// A host that is short of memory moves and stops other instances to make room.
	if atRest && w.scenario.hosts[0] == roomyHost() && !w.scenario.pooled {
		if predicted, err := dryRun(n, run.before, d, up); err == nil {
			run.predicted = &predicted
		}
	}
	w.locked(func() {
		w.deployRun = run
		for name, s := range run.before.Spec.Services {
			if !s.Once() && w.serving(run.before, s) > 0 {
				run.interrupted[name] = false
			}
		}
	})
	return func(revision uint64, err error) {
		w.guard.Lock()
		defer w.guard.Unlock()
		if run.revision = revision; err != nil && w.deployRun == run {
			w.deployRun = nil
		}
	}
}

// isUndisturbed reports whether the daemons know what there is to know. The caller must hold the guard.
func (w *world) isUndisturbed() bool {
	for _, m := range w.machines {
		if m.disturbed {
			return false
		}
	}
	return w.faults == 0 && time.Since(w.harmed) > unnoticedFor && time.Since(w.linkChanged) > unnoticedFor && !w.skewed.Load()
}

// noteDeployCommit records the jobs that run, and gives up the prediction if anything else changes instances.
func (w *world) noteDeployCommit(before, after state.Cluster, cmd state.Command) {
	w.guard.Lock()
	defer w.guard.Unlock()
	run := w.deployRun
	if run == nil || after.Scope() != "" {
		return
	}
	switch cmd := cmd.(type) {
	case state.Place:
		if s := after.Spec.Services[cmd.Service]; s.Once() && !s.Scheduled() {
			run.ran[cmd.Service] = true
		} else if spreads(before, cmd) {
			run.predicted = nil
		}
	case state.Fail, state.ReportExit, state.ScaleTo, state.SleepService, state.WakeService, state.Hold, state.StopService, state.RestartService,
		state.RunJob, state.DrainHost, state.AdvancePair, state.StopWriters:
		run.predicted = nil
	case state.StartService:
		if run.released.IsZero() {
			run.predicted = nil
		}
	case state.BeginTask:
		if cmd.Kind != state.TaskBackup {
			run.predicted = nil
		}
	}
}

// spreads reports whether a placement moves a service that no release or restart affects to a host without any of its instances.
func spreads(before state.Cluster, cmd state.Place) bool {
	scale, _ := before.Scales.Get(cmd.Service)
	perHost := map[string]int{}
	for i := range before.Replicas(cmd.Service) {
		perHost[i.Host]++
	}
	isUneven := perHost[cmd.Host] == 0 && len(perHost) < before.Working(cmd.Service)
	return isUneven && before.Working(cmd.Service) >= scale.Wanted() && !before.Rollout.Of(cmd.Service) && !scale.Restarting()
}

// followDeploy advances the latest deploy by a second.
func (w *world) followDeploy(c state.Cluster) {
	var run *deployRun
	w.locked(func() {
		if run = w.deployRun; run != nil {
			w.noteInterruptions(c, run)
		}
	})
	if run == nil || run.revision == 0 || c.Spec.Revision < run.revision {
		return
	}
	release, _ := c.Releases.Get(state.ReleaseKey(run.revision))
	own, _ := run.node.Cluster.Current()
	switch {
	case c.Spec.Revision != run.revision, release.State != state.ReleaseRolling && release.State != state.ReleaseHealthy:
		w.endDeploy(run)
	case release.State == state.ReleaseRolling, own.Index != c.Index:
	case run.released.IsZero():
		w.locked(func() { run.released = time.Now() })
		if run.up {
			w.afterward(0, func() {
				for _, name := range startedByUp(c) {
					w.command(state.StartService{Service: name, By: operator})
				}
			})
		}
	case !run.exited:
		code, exits := exitCode(run.node, c, time.Since(run.released))
		if run.exited = exits; exits {
			w.tracef("the deploy exits with code %d", code)
			w.locked(func() { w.checkExitCode(c, code) })
		}
		if code != 0 {
			w.endDeploy(run)
		}
	default:
		w.locked(func() {
			if time.Since(w.busyAt) > time.Second {
				w.checkPrediction(c, run)
				w.deployRun = nil
			}
		})
	}
}

// awaitsExit keeps a run from ending just before a command exits.
func (w *world) awaitsExit(state.Cluster) (why string) {
	w.locked(func() {
		if run := w.deployRun; run != nil && !run.exited && time.Since(run.released) < unnoticedFor {
			why = "a deploy is checking the services"
		}
	})
	return why
}

func (w *world) endDeploy(run *deployRun) {
	w.guard.Lock()
	defer w.guard.Unlock()
	if w.deployRun == run {
		w.deployRun = nil
	}
}

// serving returns the number of a service's instances that do their work for clients. The caller must hold the guard.
func (w *world) serving(c state.Cluster, s state.Service) (n int) {
	for i := range c.Replicas(s.Name) {
		if w.works(i) && (s.Ingress == nil || !w.failsEveryRequest(c, w.boxes[i.ID])) {
			n++
		}
	}
	return n
}

// noteInterruptions records the services that clients have lost. The caller must hold the guard.
func (w *world) noteInterruptions(c state.Cluster, run *deployRun) {
	if !w.isUndisturbed() {
		run.predicted = nil
	}
	for name, s := range c.Spec.Services {
		isOutdated := func(i state.Instance) bool { return w.predates(w.definitionOf(i), renaming) }
		// No dry run knows what a migration or a flaw does to the application.
		if flawOf(s) != "" || slices.ContainsFunc(slices.Collect(c.Replicas(name)), isOutdated) {
			run.predicted = nil
		}
		if _, served := run.interrupted[name]; served && wanted(c, s) > 0 && w.serving(c, s) == 0 {
			run.interrupted[name] = true
		}
	}
}

// checkExitCode compares an exit code with what clients get. The caller must hold the guard.
func (w *world) checkExitCode(c state.Cluster, code int) {
	if !w.isUndisturbed() {
		return
	}
	w.reached["exit code"] = true
	lacking := ""
	for _, name := range slices.Sorted(maps.Keys(c.Spec.Services)) {
		s := c.Spec.Services[name]
		least := wanted(c, s)
		if policy := c.Spec.Services[cmp.Or(s.SidecarOf(), name)].Autoscale; policy != nil {
			least = min(least, max(1, policy.Min))
		}
		// An instance that exits by design may have done so a moment ago.
		isUnnoticed := variable(s, "EXITS_AFTER") != "" && c.Working(name) >= least
		if n := w.count(c, s); (n.current < least && !isUnnoticed) || (least > 0 && w.serving(c, s) == 0) {
			lacking = name
		}
		// An instance that crashes may just have started, or may have crashed a moment ago.
		if !staysUp(s) && least > 0 && c.Working(name) > 0 {
			return
		}
		exit, _ := c.ExitOf(name)
		undone := exit.Unexpected || (s.Once() && !s.Scheduled() && !c.Completed(name)) || (c.Asleep(name) && c.WakeFailed(name))
		if scale, _ := c.Scales.Get(name); undone && !scale.Stopped() && scale.Desired > 0 {
			lacking = name
		}
	}
	if code == 0 && lacking != "" {
		w.fail("exit-code", "the deploy exits with code 0, but %s does not serve its clients", lacking)
	} else if code != 0 && lacking == "" {
		w.fail("exit-code", "the deploy exits with code %d, but every service serves its clients", code)
	}
}

// checkPrediction compares a dry run with what its deploy has done. The caller must hold the guard.
func (w *world) checkPrediction(c state.Cluster, run *deployRun) {
	if run.predicted == nil {
		return
	}
	w.reached["dry run"] = true
	services := map[string]diff.Service{}
	for _, s := range run.predicted.Services {
		services[s.Name] = s
	}
	active := func(c state.Cluster, service string) map[string]bool {
		ids := map[string]bool{}
		for i := range c.Replicas(service) {
			if i.Active() {
				ids[i.ID] = true
			}
		}
		return ids
	}
	names := maps.Clone(run.before.Spec.Services)
	maps.Copy(names, c.Spec.Services)
	for name, s := range names {
		predicted := services[name]
		if _, listed := services[name]; !listed && isStopped(run.before, name) && !isStopped(c, name) {
			w.fail("dry-run", "%s has started, which the dry run does not list", name)
		}
		if run.interrupted[name] && predicted.Downtime == "" {
			w.fail("dry-run", "%s was unavailable, but the dry run has no downtime for it", name)
		}
		if ran := run.ran[name]; s.Once() && ran != slices.Contains(run.predicted.Jobs, name) {
			w.fail("dry-run", "the dry run lists the jobs %v, and it is %v that %s has run", run.predicted.Jobs, ran, name)
		}
		if s.Once() || run.before.Spec.Services[name].Once() || run.before.Completed(name) {
			continue
		}
		was, is := active(run.before, name), active(c, name)
		stayed := len(slices.DeleteFunc(slices.Collect(maps.Keys(was)), func(id string) bool { return !is[id] }))
		n := cmp.Or(predicted.Instances, &diff.Instances{})
		if started, stopped := len(is)-stayed, len(was)-stayed; started != n.Start+n.Replace || stopped != n.Stop+n.Replace {
			w.fail("dry-run", "%d instances of %s have started and %d have stopped, but the dry run has %+v", started, name, stopped, *n)
		}
	}
}
