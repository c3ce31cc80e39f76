package problems

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// foreignCPU returns the fraction of a host's CPU that processes other than its instances use, if that is
// most of it. It returns false if an instance has no sample.
func (v View) foreignCPU(host string) (share float64, isMost bool) {
	h, _ := v.Cluster.Hosts.Get(host)
	if h.CPUs == 0 {
		return 0, false
	}
	share = v.Facts[host].Use.CPU
	for i := range v.Cluster.Instances.Values() {
		if i.Host != host {
			continue
		}
		s, measured := v.Samples[i.ID]
		if !measured && i.Phase == state.Ready {
			return 0, false
		}
		share -= s.CPUCores / h.CPUs
	}
	return share, share > 0.5
}

// blameOtherProcesses rewrites a host's HostCPU problem if its instances are not what fills it.
func (v View) blameOtherProcesses(p Problem, host string) Problem {
	if share, isMost := v.foreignCPU(host); isMost {
		p.Summary = fmt.Sprintf("%s has no spare CPU: processes other than its instances use %.0f%%", host, 100*share)
		p.Hint = "run top on " + host + " to find those processes, and stop or limit them"
	}
	return p
}

// followsStarvation reports whether p is a likely symptom of the other processes that fill a host. Failures
// usually have another cause, so they count only while the lack of CPU holds back the service, or
// while the database that does not respond waits for a core.
func (v View) followsStarvation(p, cause Problem, host string) bool {
	isSlow := slices.Contains([]Key{Overloaded, Latency, LatencyUnmet, Bottleneck, HostFull}, p.Key)
	isHeldBack := failing(p.Key) && v.Decisions[p.Service].Reason == autoscale.ReasonHostFull
	isSilenced := p.Key == DatabaseDown && v.isStarvedOn(p.Service, host)
	if !(isSlow || isHeldBack || isSilenced) || predates(p, cmp.Or(cause.Since, v.Now)) || !v.runsOn(p.Service, host) {
		return false
	}
	_, isMost := v.foreignCPU(host)
	return isMost
}

func (v View) isStarvedOn(service, host string) bool {
	for i := range v.Cluster.Of(service) {
		if i.Host == host && plan.IsStarved(v.Samples[i.ID]) {
			return true
		}
	}
	return false
}
