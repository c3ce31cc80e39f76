package problems

import (
	"cmp"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

// sortCausesFirst moves each cause ahead of its symptoms, even if a symptom is more severe. Problems
// without a known relation are ordered by layer.
func (v View) sortCausesFirst(all []Problem) {
	// worst maps the ID of each cause to the rank of its most severe symptom.
	worst := map[string]int{}
	for _, p := range all {
		if known, ok := worst[p.Cause]; !ok || rank(p.Severity) < known {
			worst[p.Cause] = rank(p.Severity)
		}
	}
	impact := func(p Problem) int {
		if p.Key == HostLost && p.Severity != state.SeverityInfo {
			return rank(state.SeverityError)
		}
		if symptom, ok := worst[p.Ref]; ok {
			return min(symptom, rank(p.Severity))
		}
		return rank(p.Severity)
	}
	slices.SortStableFunc(all, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(impact(a), impact(b)), cmp.Compare(v.layerOf(a), v.layerOf(b)))
	})
}

// layer is a level of the stack. A failure can cause failures in the later layers.
type layer int

const (
	layerQuorum layer = iota
	layerHost
	layerSystem
	layerData
	layerNetwork
	layerService
	layerOther
	layerSymptom
)

func (v View) layerOf(p Problem) layer {
	if p.Cause != "" {
		return layerSymptom
	}
	switch p.Key {
	case NoLeader, StateDiffers, HostTooOld:
		return layerQuorum
	case HostLost:
		return layerHost
	case EngineDown, NginxDown, NginxOutdated, LoopStalled, HostDisk, HostCPU:
		return layerSystem
	case StorageMissing, DataRewound, DatabaseDown, DatabaseLocked, ConnectionsHigh:
		return layerData
	case LinkDown, NameDown, PathMTU, ConntrackFull:
		return layerNetwork
	case ServiceDown:
		// Its clients need not declare a dependency.
		if v.definition(p.Service).Database != nil {
			return layerData
		}
		return layerService
	case AdoptionPending, Overloaded, ErrorRatio:
		return layerService
	}
	return layerOther
}
