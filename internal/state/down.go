package state

import (
	"maps"
	"slices"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// StopScope is what an operator has asked to stop.
type StopScope string

// The scopes. A stop from before stateformat.ExactDeploys has none.
const (
	// StopOfService lasts until the service is started by name.
	StopOfService StopScope = "service"
	// StopOfProject is part of a down, which the next up undoes.
	StopOfProject StopScope = "project"
)

func (cmd StopService) scope(c Cluster) StopScope {
	switch {
	case !c.Supports(stateformat.ExactDeploys):
		return ""
	case cmd.Down:
		return StopOfProject
	}
	return StopOfService
}

// DownOf returns the sorted services that a down has stopped. rests has all services of a project, with nil for
// those that are not stopped. A stop without a scope counts if the entire project is stopped.
func DownOf(rests map[string]*Rest) (names []string) {
	allStopped := !slices.Contains(slices.Collect(maps.Values(rests)), nil)
	for _, name := range slices.Sorted(maps.Keys(rests)) {
		if r := rests[name]; r != nil && (r.Scope == StopOfProject || (r.Scope == "" && allStopped)) {
			names = append(names, name)
		}
	}
	return names
}

// Down returns the sorted services that an up starts.
func (c Cluster) Down() []string { return DownOf(c.restsOf(c.Spec)) }

// StartOrder puts the stateful services first. They can run only where their data is, so no other service
// may take the memory there, or that of their standbys.
func StartOrder(names []string, isStateful func(name string) bool) []string {
	var first, rest []string
	for _, name := range names {
		if isStateful(name) {
			first = append(first, name)
		} else {
			rest = append(rest, name)
		}
	}
	return append(first, rest...)
}

func (c Cluster) restsOf(spec Spec) map[string]*Rest {
	rests := map[string]*Rest{}
	for name := range spec.Services {
		scale, _ := c.Scales.Get(name)
		rests[name] = scale.Rest
	}
	return rests
}

// followStops runs when the active spec has replaced old, and the removed services still have their Scale. It
// records the stops of those services for a rollback. In a project that is down, it stops the added services,
// which would otherwise start without the others.
func (ch *change) followStops(old Spec) {
	if !ch.Supports(stateformat.ExactDeploys) {
		return
	}
	staying, removed := ch.restsOf(old), map[string]Rest{}
	for name, rest := range staying {
		if _, kept := ch.Spec.Services[name]; kept {
			continue
		}
		if delete(staying, name); rest != nil {
			removed[name] = *rest
		}
	}
	if len(removed) > 0 {
		ch.amend(old.Revision, func(r *Release) { r.Stopped = removed })
	}
	down := DownOf(staying)
	if len(down) == 0 || slices.Contains(slices.Collect(maps.Values(staying)), nil) {
		return
	}
	for name := range ch.Spec.Services {
		if _, known := old.Services[name]; !known {
			ch.setRest(name, *staying[down[0]])
		}
	}
}

// restoreStops stops the services that a rollback brings back, if they were stopped when they were removed.
func (ch *change) restoreStops(old Spec) {
	for name := range ch.Spec.Services {
		if _, known := old.Services[name]; known {
			continue
		}
		var last Release
		for r := range ch.Releases.Values() {
			if _, had := r.Spec.Services[name]; had && r.Revision < old.Revision {
				last = r
			}
		}
		if rest, stopped := last.Stopped[name]; stopped {
			ch.setRest(name, rest)
		}
	}
}

func (ch *change) setRest(service string, rest Rest) {
	scale, _ := ch.Scales.Get(service)
	scale.Service = service
	scale.Rest, scale.Asleep, scale.Sleep = &rest, false, Sleep{}
	ch.Scales = ch.Scales.Put(service, scale)
}
