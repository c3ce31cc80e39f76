package traffic

import (
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// version identifies the code behind a response. It includes the dependencies, because a site
// may be a proxy in front of the application.
type version struct {
	// site is a definition's hash, and dependencies a series of hashes.
	site, dependencies string
}

// dependenciesOf returns the long-running services that a site depends on, directly or not, sorted.
func dependenciesOf(spec state.Spec, site string) []string {
	found := []string{site}
	for n := 0; n < len(found); n++ {
		for _, d := range spec.Services[found[n]].DependsOn {
			if !slices.Contains(found, d.Service) {
				found = append(found, d.Service)
			}
		}
	}
	found = slices.DeleteFunc(found[1:], func(name string) bool { return spec.Services[name].Once() })
	slices.Sort(found)
	return found
}

func versionIn(spec state.Spec, site string) version {
	v := version{site: spec.Services[site].Hash}
	for _, name := range dependenciesOf(spec, site) {
		v.dependencies += spec.Services[name].Hash
	}
	return v
}

// runningDependencies returns version.dependencies for the ready instances. ok is false while a
// dependency runs several definitions.
func runningDependencies(c state.Cluster, site string) (hashes string, ok bool) {
	for _, name := range dependenciesOf(c.Spec, site) {
		running := ""
		for i := range c.Replicas(name) {
			if i.Phase != state.Ready {
				continue
			}
			if running != "" && running != i.Revision {
				return "", false
			}
			running = i.Revision
		}
		if running == "" {
			running = c.Spec.Services[name].Hash
		}
		hashes += running
	}
	return hashes, true
}

// hasOutage reports whether a dependency of a site, or a database of its project, is down.
func hasOutage(c state.Cluster, site string) bool {
	used := dependenciesOf(c.Spec, site)
	for name, s := range c.Spec.Services {
		if s.Database != nil && !s.Once() {
			used = append(used, name)
		}
	}
	return slices.ContainsFunc(used, func(name string) bool {
		scale, _ := c.Scales.Get(name)
		return scale.Wanted() > 0 && !c.Completed(name) && c.Working(name) == 0
	})
}

// lastChange returns the last healthy release with another version of a site, and the release that
// then introduced the current version. Either is zero if the state no longer has it.
func lastChange(c state.Cluster, site string) (good, change state.Release) {
	current := versionIn(c.Spec, site)
	for r := range c.Releases.Values() {
		same := versionIn(r.Spec, site) == current
		switch {
		case !same && r.State == state.ReleaseHealthy:
			good = r
			change = state.Release{}
		case same && change.Revision == 0 && r.State != state.ReleaseFailed:
			change = r
		}
	}
	return good, change
}
