package server

import (
	"reflect"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func (v view) releaseProgress() (all []api.ReleaseProgress) {
	for _, name := range v.Rollout.Services {
		p, _ := v.Progress.Get(name)
		all = append(all, api.ReleaseProgress{Service: name, Stage: p.Stage, Since: p.Since, Waiting: v.pending(name)})
	}
	for _, r := range v.Rollout.Restores {
		if !v.Rollout.Of(r.Service) {
			all = append(all, api.ReleaseProgress{Service: r.Service, Since: v.Rollout.Began, Waiting: v.pending(r.Service)})
		}
	}
	return all
}

// releaseServices returns the sorted names of the services that the active release adds,
// removes, changes or runs again.
func releaseServices(c state.Cluster) []string {
	names := append([]string{}, c.Rollout.Services...)
	before, _ := c.Releases.Get(state.ReleaseKey(c.Spec.Revision - 1))
	now, _ := c.Releases.Get(state.ReleaseKey(c.Spec.Revision))
	for name := range before.Spec.Services {
		if _, kept := now.Spec.Services[name]; !kept {
			names = append(names, name)
		}
	}
	for name, s := range now.Spec.Services {
		old := before.Spec.Services[name]
		if s.Hash != old.Hash || s.Replicas != old.Replicas || !reflect.DeepEqual(s.Ingress, old.Ingress) || !reflect.DeepEqual(s.Autoscale, old.Autoscale) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
