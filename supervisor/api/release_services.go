package api

import (
	"reflect"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// ReleaseProgress is the status of one service in an open release.
type ReleaseProgress struct {
	Service string `json:"service"`
	// Stage is "backups", "jobs", "dependencies", "replacement", "monitoring" or "verdict". It
	// is omitted until all hosts run a version that records it.
	Stage state.Stage `json:"stage,omitempty"`
	// Since is when the service's update last advanced.
	Since time.Time `json:"since,omitzero"`
	// Waiting is what the service is waiting for, if anything.
	Waiting string `json:"waiting,omitempty"`
}

func (v view) releaseProgress() (all []ReleaseProgress) {
	for _, name := range v.Rollout.Services {
		p, _ := v.Progress.Get(name)
		all = append(all, ReleaseProgress{Service: name, Stage: p.Stage, Since: p.Since, Waiting: v.pending(name)})
	}
	for _, r := range v.Rollout.Restores {
		if !v.Rollout.Of(r.Service) {
			all = append(all, ReleaseProgress{Service: r.Service, Since: v.Rollout.Began, Waiting: v.pending(r.Service)})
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
