package plan

import (
	"cmp"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// maxUndeclaredWait limits how long a service waits for a database that it does not
// list in depends_on, and so may not use.
const maxUndeclaredWait = 5 * time.Minute

// awaitsDependencies returns why a service's update must wait for a dependency's update, or ""
// if it need not wait.
//
// A dependency that is replaced start-first stays available, so it delays neither jobs,
// restarts nor a rollback. A rollback of stateless code waits only for a dependency whose credentials change.
func (r *round) awaitsDependencies(s state.Service) string {
	ro := r.Cluster.Rollout
	active := r.count(s).active
	good, _ := r.Cluster.Releases.Get(state.ReleaseKey(ro.Good))
	if _, adopting := adoptionFinishing(r.Cluster); ro.Revision != 0 && len(good.Spec.Services) == 0 && !adopting && active == 0 {
		// On the first start, depends_on.condition decides.
		return ""
	}
	scale, _ := r.Cluster.Scales.Get(s.Name)
	_, repairable := r.Cluster.Fallback(s.Name)
	undoes := ro.Back || (!ro.Of(s.Name) && scale.Restarting())
	// A recorded stage does not close again, so a missing instance must not end the wait of others.
	missing := active < scale.Desired && active == 0
	urgent := s.Once() || undoes || (missing && !repairable)
	for _, name := range append(dependencies(r.Cluster.Spec, s.Name), undeclaredDatabases(r.Cluster, r.Now, s)...) {
		d := r.Cluster.Spec.Services[name]
		// The update of a database would cut a job's connection, even if it starts first.
		startsFirst := !d.Stateful && !d.Update.StopFirst
		seamless := startsFirst && (!s.Once() || d.Database == nil)
		if (urgent && seamless) || (undoes && r.waits[name] != "") || goesBackFirst(r.Cluster, s, name) {
			continue
		}
		// A dependency that serves until a swap is replaced last.
		if r.updating(d) && len(servingUntilSwap(r.Cluster, name)) == 0 {
			return "waiting for " + name + " to be updated first"
		}
	}
	return ""
}

// goesBackFirst reports whether a rollback replaces a service regardless of a dependency, whose own way back
// may be slow, or may need the memory that the service frees.
func goesBackFirst(c state.Cluster, s state.Service, dependency string) bool {
	if !c.Rollout.Back || s.Stateful || s.Once() {
		return false
	}
	replaced, _ := c.Releases.Get(state.ReleaseKey(c.Spec.Revision - 1))
	return !state.ChangesLogin(replaced.Spec, c.Spec, dependency)
}

// awaitsAdoptionOrder returns why the first new instance of a service must wait while adopted
// containers are replaced, or "". That follows the order of a release.
func (r *round) awaitsAdoptionOrder(s state.Service) string {
	if _, adopting := adoptionFinishing(r.Cluster); !adopting {
		return ""
	}
	if t, _ := r.Cluster.Adoptions.Get(s.Name); t.State == state.AdoptionFinishing {
		if why := openJobOf(r.Cluster, s); why != "" {
			r.Pending[s.Name] = why
		}
	}
	for i := range r.Cluster.Replicas(s.Name) {
		if i.Active() && i.Revision == s.Hash {
			return ""
		}
	}
	return cmp.Or(openJobOf(r.Cluster, s), r.awaitsDependencies(s))
}

// awaitsAdoptedDependencies returns why a job must wait for adopted containers to be replaced,
// or "".
func (r *round) awaitsAdoptedDependencies(s state.Service) string {
	if _, adopting := adoptionFinishing(r.Cluster); !adopting {
		return ""
	}
	return r.awaitsDependencies(s)
}

// adoptionFinishing returns since when adopted containers of any service are being replaced.
func adoptionFinishing(c state.Cluster) (time.Time, bool) {
	for t := range c.Adoptions.Values() {
		if t.State == state.AdoptionFinishing && c.Scope() == "" {
			return t.Since, true
		}
	}
	return time.Time{}, false
}

// updateBegan returns when a release, a restart or the end of an adoption started to update a
// service, or false if none does.
func updateBegan(c state.Cluster, service string) (time.Time, bool) {
	if ro := c.Rollout; ro.Of(service) {
		return later(ro.Began, ro.Resumed), !ro.Paused
	}
	if scale, _ := c.Scales.Get(service); scale.Restarting() {
		return scale.Restart.Began, true
	}
	// The service's own record ends with its adopted container, before the new one works.
	return adoptionFinishing(c)
}

// updating reports whether a service is being updated and is not ready for its dependents yet.
func (r *round) updating(s state.Service) bool {
	scale, _ := r.Cluster.Scales.Get(s.Name)
	if _, ok := updateBegan(r.Cluster, s.Name); !ok || s.Once() || scale.Wanted() == 0 || r.Cluster.Completed(s.Name) ||
		adoptionUndecided(r.Cluster, s) != "" {
		return false
	}
	_, adopting := adoptionFinishing(r.Cluster)
	if stage, staged := r.stages[s.Name]; staged && (stage.Before(state.StageMonitoring) || r.doubts[s.Name] != "") {
		return true
	}
	return adopting && (!allReplaced(r.Cluster, s) || r.Cluster.Working(s.Name) == 0)
}

// undeclaredDatabases returns the databases that are being replaced, which a service may
// use without depends_on. It returns none for a service that a database waits for.
func undeclaredDatabases(c state.Cluster, now time.Time, s state.Service) (names []string) {
	good, _ := c.Releases.Get(state.ReleaseKey(c.Rollout.Good))
	for _, name := range sortedNames(c.Spec.Services) {
		if c.Spec.Services[name].Database == nil {
			continue
		}
		if name == s.Name || slices.Contains(dependencies(c.Spec, name), s.Name) {
			return nil
		}
		_, existed := good.Spec.Services[name]
		if began, ok := updateBegan(c, name); ok && (existed || !c.Rollout.Of(name)) && now.Before(began.Add(maxUndeclaredWait)) {
			names = append(names, name)
		}
	}
	return names
}
