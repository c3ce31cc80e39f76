package diff

import (
	"cmp"
	"slices"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// step is the commit of a change, before any instance has followed.
type step struct {
	before, after state.Cluster
	// started lists the services that an up starts.
	started     []string
	connections []plan.ConnectionUsage
}

// addTo adds the jobs, the instances and the downtime to the differences of two specs.
func (st step) addTo(d *Diff) {
	services := map[string]*Service{}
	names := union(st.before.Spec.Services, st.after.Spec.Services)
	for _, name := range names {
		s := Service{Name: name, Change: Unchanged}
		if at := slices.IndexFunc(d.Services, func(s Service) bool { return s.Name == name }); at >= 0 {
			s = d.Services[at]
		}
		scale, _ := st.after.Scales.Get(name)
		s.Started, s.Stopped = slices.Contains(st.started, name), scale.Stopped() && s.Change != Unchanged
		if st.runs(name) {
			d.Jobs = append(d.Jobs, name)
		} else if !st.after.Spec.Services[name].Once() {
			st.count(&s)
		}
		services[name] = &s
	}
	d.Services = []Service{}
	for _, name := range names {
		s := *services[name]
		if s.Downtime == "" {
			s.Downtime, s.Dependency = st.borrowedDowntime(name, services)
		}
		moves := s.Instances != nil && *s.Instances != Instances{}
		if s.Change != Unchanged || s.Started || moves || s.Downtime != "" {
			d.Services = append(d.Services, s)
		}
	}
}

// runs reports whether a job, or a command that has exited, runs because of the step.
func (st step) runs(name string) bool {
	s := st.after.Spec.Services[name]
	scale, _ := st.after.Scales.Get(name)
	if s.Scheduled() || scale.Wanted() == 0 || st.after.Completed(name) {
		return false
	}
	run, _ := st.after.Jobs.Get(name)
	due := st.after.Rollout.Of(name) || (slices.Contains(st.started, name) && run.State == "")
	return (s.Once() && due) || (s.Worker() && st.before.Spec.Services[name].Worker() && st.before.Completed(name))
}

// count sets the effect on a service's instances.
func (st step) count(s *Service) {
	now := st.after.Spec.Services[s.Name]
	var n Instances
	running := 0
	for i := range st.before.Replicas(s.Name) {
		if !i.Active() {
			continue
		}
		running++
		switch {
		case st.resizes(i):
			n.Resize++
		case i.Revision != now.Hash, st.replacesAlong(now):
			n.Replace++
		}
	}
	was, _ := st.before.Scales.Get(s.Name)
	scale, _ := st.after.Scales.Get(s.Name)
	wanted := scale.Wanted()
	if owner, _ := st.after.Scales.Get(now.SidecarOf()); now.SidecarOf() != "" && wanted > 0 {
		wanted = owner.Wanted()
	}
	// The repair of a service that the step leaves alone is not its effect.
	if s.Change != Unchanged || wanted != was.Wanted() || st.after.Rollout.Of(s.Name) {
		n.Start = max(0, wanted-running)
		n.Stop = max(0, running-wanted)
	}
	n.Replace = min(n.Replace, wanted)
	n.Resize = min(n.Resize, wanted-n.Replace)
	s.Instances, s.Downtime = &n, ""
	switch db, lacksPool := plan.LacksPool(st.before, st.connections, s.Name); {
	case st.before.Working(s.Name) == 0:
	case s.Change == Removed && !st.before.Spec.Services[s.Name].Once():
		s.Downtime = DowntimeRemoved
	case n.Replace == min(running, wanted):
		s.Downtime = downtime(st.replacedLike(now), n.Replace)
		if s.Downtime == "" && lacksPool && n.Replace == 1 {
			s.Downtime, s.Dependency = DowntimeConnections, db.Database
		}
		if s.Downtime != "" {
			s.LastStart = lastStart(st.before, s.Name)
		}
	}
}

// resizes reports whether an instance gets other limits without a restart.
func (st step) resizes(i state.Instance) bool {
	now := st.after.Spec.Services[i.Service]
	was, known := st.before.Definition(i.Service, i.Revision)
	return i.Revision != now.Hash && known && i.Phase == state.Ready && !i.IsAdopted() && state.OnlyLimits(was, now) && !st.replacesAlong(now)
}

// replacedLike returns the definition whose order of updates applies to a service.
func (st step) replacedLike(s state.Service) state.Service {
	if s.SidecarOf() == "" {
		return s
	}
	if owner := st.after.Spec.Services[s.SidecarOf()]; st.replacesAlong(s) || st.replacesAlong(owner) {
		return owner
	}
	s.Update.StopFirst = true
	return s
}

// replacesAlong reports whether a service's instances are replaced because of another service: an owner, a
// sidecar that the owner waits for, or a dependency with restart.
func (st step) replacesAlong(s state.Service) bool {
	spec := st.after.Spec
	changes := func(other state.Service) bool {
		old, existed := st.before.Spec.Services[other.Name]
		return existed && old.Hash != other.Hash && !state.OnlyLimits(old, other)
	}
	if owner := spec.Services[s.SidecarOf()]; s.SidecarOf() != "" && (changes(owner) || st.replacesAlong(owner)) {
		return true
	}
	for _, sidecar := range spec.Sidecars(s.Name) {
		if s.Name != "" && changes(sidecar) && spec.OwnerAwaits(sidecar) && !s.HasHome() && !s.Update.StopFirst && !sidecar.Update.StopFirst {
			return true
		}
	}
	return !st.after.Rollout.Of(s.Name) && st.restarts(s)
}

// restarts reports whether a dependency with restart is replaced or restarted.
func (st step) restarts(s state.Service) bool {
	return !s.Once() && slices.ContainsFunc(s.DependsOn, func(d state.Dependency) bool {
		return d.Restart && (st.after.Rollout.Of(d.Service) || st.restarts(st.after.Spec.Services[d.Service]))
	})
}

// borrowedDowntime returns the downtime that a working service gets from a service that it uses.
func (st step) borrowedDowntime(name string, services map[string]*Service) (reason Downtime, dependency string) {
	spec := st.after.Spec
	if s, defined := spec.Services[name]; !defined || s.Once() || st.before.Working(name) == 0 {
		return "", ""
	}
	users := append(plan.Behind(spec, name), name)
	for _, other := range union(spec.Services, nil) {
		refers := func(user string) bool { return state.RefersTo(spec, user, other) }
		if other == name || services[other].Downtime == "" || (!slices.Contains(users, other) && !slices.ContainsFunc(users, refers)) {
			continue
		}
		if own := services[name].Instances; spec.Services[other].Stateful && state.ChangesLogin(st.before.Spec, spec, other) && own != nil && own.Replace > 0 {
			return DowntimeLogin, other
		}
		reason, dependency = DowntimeDependency, cmp.Or(dependency, other)
	}
	return reason, dependency
}

// lastStart returns the seconds that a service's newest instance took to become ready, or 0.
func lastStart(c state.Cluster, service string) (seconds float64) {
	for e := range c.Events.Values() {
		if e.Kind == state.EventInstanceReady && e.Service == service && e.Reason == "" {
			seconds = e.Duration.Seconds()
		}
	}
	return seconds
}
