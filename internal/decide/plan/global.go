package plan

import (
	"cmp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// A global service is reconciled like any other, with the number of its eligible
// hosts as the desired count. This file adds the rules that keep one instance on
// each of those hosts.

// byHost maps each host to a service's active instances, best first: wanted,
// healthy, ready, oldest.
func (r *round) byHost(s state.Service) map[string][]state.Instance {
	all := map[string][]state.Instance{}
	for i := range r.Cluster.Replicas(s.Name) {
		if i.Active() {
			all[i.Host] = append(all[i.Host], i)
		}
	}
	for _, here := range all {
		slices.SortFunc(here, func(a, b state.Instance) int {
			return cmp.Or(
				cmpBool(r.unwanted(s, a) == "", r.unwanted(s, b) == ""),
				cmpBool(a.Unhealthy == "", b.Unhealthy == ""),
				cmpBool(a.Phase == state.Ready, b.Phase == state.Ready),
				cmpBool(a.Revision == s.Hash, b.Revision == s.Hash),
				a.PlacedAt.Compare(b.PlacedAt),
				cmp.Compare(a.ID, b.ID),
			)
		})
	}
	return all
}

// retireSurplus drains the instances of a global service that need no replacement:
// those on a host that has a better one, and those on hosts that are no longer
// eligible.
func (r *round) retireSurplus(s state.Service, want int) {
	if !s.Global {
		return
	}
	all := r.byHost(s)
	for h := range r.Cluster.Hosts.Values() {
		for n, i := range all[h.Name] {
			best := all[h.Name][0]
			why := r.unwanted(s, i)
			switch {
			case i.IsAdopted() && why == "":
			case !s.Eligible(h):
				// The last working instances serve until an eligible host takes over.
				if want == 0 || r.Cluster.Working(s.Name) > 0 || (r.Cluster.InPool(h.Name) && currentProject(r.Cluster).IsPreview()) {
					r.do(state.Drain{ID: i.ID, Why: cmp.Or(why, "its host "+h.Name+" is not eligible")}, "global")
				}
			case n == 0 || best.Phase != state.Ready || best.Unhealthy != "" || r.unwanted(s, best) != "":
			case why != "":
				r.do(state.Drain{ID: i.ID, Why: why, Reserve: r.mayReserve(s, i)}, "replaced")
			default:
				r.retireDuplicate(s, i, all, want)
			}
		}
	}
}

// retireDuplicate removes a second instance from a host, as after a change of
// deploy.mode. If another host is about to get its first, the duplicate is
// replaced like an outdated instance, so that no capacity is lost.
func (r *round) retireDuplicate(s state.Service, i state.Instance, all map[string][]state.Instance, want int) {
	why := "its host " + i.Host + " has another instance of the global service"
	coming := slices.ContainsFunc(r.Cluster.EligibleHosts(s), func(host string) bool {
		here := all[host]
		if len(here) == 0 {
			return r.lacksGlobal(s, host) == ""
		}
		return here[0].Phase != state.Ready
	})
	if coming && i.Phase == state.Ready && r.count(s).ready <= want {
		r.moving[i.ID] = why
		return
	}
	r.do(state.Drain{ID: i.ID, Why: why}, "global")
}

// lacksGlobal returns the reason a host cannot start an instance of a global
// service now, or "" if it can.
func (r *round) lacksGlobal(s state.Service, host string) string {
	room := r.free[host]
	if s.Update.StopFirst && room.Instances[s.Name] > 0 {
		return "is waiting for the previous instance to stop"
	}
	return room.lacks(s, "")
}

// dueHosts returns the eligible hosts without an instance of a global service,
// followed by those whose instance may be replaced now.
func (r *round) dueHosts(s state.Service) []string {
	all := r.byHost(s)
	var empty, outdated []string
	replacing := 0
	for _, name := range r.Cluster.EligibleHosts(s) {
		switch here := all[name]; {
		case len(here) == 0:
			empty = append(empty, name)
		case r.unwanted(s, here[0]) != "":
			outdated = append(outdated, name)
		case len(here) > 1 && here[0].Phase != state.Ready:
			replacing++
		}
	}
	if s.Update.StopFirst || r.inUpdateDelay(s) || replacing >= r.parallelism(s) {
		outdated = nil
	}
	// A host on which instances fail must not use up every attempt.
	avoid := avoided(r.Cluster, s.Name, r.Now)
	slices.SortStableFunc(empty, func(a, b string) int { return cmpBool(a != avoid, b != avoid) })
	return append(empty, outdated...)
}

// shortOfMemory returns the due hosts that lack memory for an instance of a global
// service.
func (r *round) shortOfMemory(s state.Service) []string {
	_, need := Need(s)
	return slices.DeleteFunc(r.dueHosts(s), func(host string) bool {
		return r.free[host].available(s.Project) >= need || (s.Update.StopFirst && r.free[host].Instances[s.Name] > 0)
	})
}

// chooseGlobal returns the first due host that can start an instance.
func (r *round) chooseGlobal(s state.Service) (host, why string) {
	var lacks []string
	for _, name := range r.dueHosts(s) {
		lack := r.lacksGlobal(s, name)
		if lack == "" {
			return name, s.Name + " runs on every eligible host"
		}
		lacks = append(lacks, name+" "+lack)
	}
	return "", cmp.Or(strings.Join(lacks, ", "), "waiting for an instance to become ready")
}

// surplusOn reports whether a global service can do without one of the count active
// instances on a host.
func surplusOn(c state.Cluster, s state.Service, host string, count int) bool {
	h, _ := c.Hosts.Get(host)
	return s.Global && (count > 1 || !s.Eligible(h))
}
