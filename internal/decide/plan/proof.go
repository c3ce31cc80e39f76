package plan

import (
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// This file decides whether a host has shown that it can run instances after its maintenance. Docker may
// respond although every container exits, so the planner moves an instance to a host that would stay empty.

const (
	// steadyFor is how long an instance must have been ready. Without a health check, an instance is ready
	// even if it is about to exit.
	steadyFor = 5 * time.Second
	// attempts is the number of failed moves that fail the round.
	attempts = 3
)

// MissingProof returns what the round's current host has yet to show, or "". A host that has no instance
// and can take none runs a test container instead.
func MissingProof(c state.Cluster, now time.Time) string {
	host := c.Maintenance.Host()
	if isProven(c, host, now) || (!isOccupied(c, host) && ProofCandidate(c) == "") {
		return ""
	}
	return "no instance has become ready on " + host
}

// ProofNeedsContainer reports whether the round's current host must run a test container, because no instance can prove it.
func ProofNeedsContainer(c state.Cluster, now time.Time) bool {
	return c.Maintenance.Phase == state.MaintenanceChecking && ProofNeedsInstance(c, now) && ProofCandidate(c) == ""
}

// ProofNeedsInstance reports whether an instance must move to the round's current host.
func ProofNeedsInstance(c state.Cluster, now time.Time) bool {
	host := c.Maintenance.Host()
	return !isProven(c, host, now) && !isOccupied(c, host)
}

// ProofFailure returns why the instances that were moved to the round's current host keep failing, or "".
func ProofFailure(c state.Cluster, now time.Time) string {
	f, _ := c.Failures.Get(ProofCandidate(c))
	sinceReboot := f.Host == c.Maintenance.Host() && f.Last.After(c.Maintenance.Since)
	if !sinceReboot || f.Count < attempts || !ProofNeedsInstance(c, now) {
		return ""
	}
	return fmt.Sprintf("%s failed %d times in a row: %s", f.Service, f.Count, f.Reason)
}

func isProven(c state.Cluster, host string, now time.Time) bool {
	return slices.ContainsFunc(c.OnHost(host), func(i state.Instance) bool {
		works := i.Phase == state.Ready && i.Unhealthy == ""
		return works && i.Role != state.RoleJob && now.Sub(i.PhaseAt) >= steadyFor
	})
}

// isOccupied reports whether the main project has an instance on a host, or is about to start a standby there.
func isOccupied(c state.Cluster, host string) bool {
	h, _ := c.Hosts.Get(host)
	for p := range c.Pairs.Values() {
		resumes := p.Standby.Host == host && !h.Draining
		if resumes && c.Owns(p.Service) && c.Working(p.Service) > 0 {
			return true
		}
	}
	return slices.ContainsFunc(c.OnHost(host), func(i state.Instance) bool {
		return i.Active() && i.Role == state.RoleServing && c.Owns(i.Service)
	})
}

// ProofCandidate returns the service of the main project that is best suited to prove the round's current host.
// It returns "" if there is none, or if the round is not checking a host.
func ProofCandidate(c state.Cluster) string {
	if c.Maintenance.Phase != state.MaintenanceChecking {
		return ""
	}
	c = c.Main()
	h, _ := c.Hosts.Get(c.Maintenance.Host())
	var checked, unchecked []string
	for name, s := range c.Spec.Services {
		switch {
		case !isRunning(c, s) || !canProve(c, s, h):
		case s.Ingress != nil || s.Container.Healthcheck != nil:
			checked = append(checked, name)
		default:
			unchecked = append(unchecked, name)
		}
	}
	for _, names := range [][]string{checked, unchecked} {
		if len(names) > 0 {
			return slices.Min(names)
		}
	}
	return ""
}

// isRunning reports whether a service has replicas that supervisord has started and would replace.
func isRunning(c state.Cluster, s state.Service) bool {
	scale, _ := c.Scales.Get(s.Name)
	if _, exited := c.ExitOf(s.Name); exited || s.Once() || scale.Wanted() == 0 {
		return false
	}
	return !slices.ContainsFunc(slices.Collect(c.Replicas(s.Name)), state.Instance.IsAdopted)
}

// canProve reports whether an instance of a service can start on an empty host before another instance stops.
func canProve(c state.Cluster, s state.Service, h state.Host) bool {
	placedFreely := !s.Global && s.SidecarOf() == ""
	if !placedFreely || s.Update.StopFirst || !s.Eligible(h) {
		return false
	}
	var memory int64
	for _, part := range append(c.Spec.Sidecars(s.Name), s) {
		if part.Stateful || part.HasHome() || c.HostFor(part) != "" {
			return false
		}
		memory += part.Container.Resources.Memory()
	}
	return memory <= h.Memory
}

// proveHost moves an instance to a host that would stay empty after its maintenance. The old instance
// serves until the new instance has proven the host.
func (r *round) proveHost(s state.Service, want int) {
	if ProofCandidate(r.Cluster) != s.Name || r.count(s).outdated > 0 {
		return
	}
	host := r.Cluster.Maintenance.Host()
	why := "host " + host + " must run an instance after its maintenance"
	if ProofNeedsInstance(r.Cluster, r.Now) && r.mayTry(s, host, want) {
		r.placeOn(s, host, why)
	}
	arrived := false
	elsewhere := map[string]int{}
	for i := range r.Cluster.Replicas(s.Name) {
		if i.Host == host {
			arrived = arrived || i.Active()
		} else if i.Phase == state.Ready {
			elsewhere[i.Host]++
		}
	}
	if arrived && len(elsewhere) > 0 && r.count(s).active == want+1 {
		old := nextToMove(r.draft, s, elsewhere)
		r.moving[old.ID] = why
		r.rebalancing[old.ID] = why
	}
}

// mayTry reports whether a service is complete, and may start one more instance on a host now.
func (r *round) mayTry(s state.Service, host string, want int) bool {
	n := r.count(s)
	complete := n.active == want && n.ready == want
	failedRecently := avoided(r.Cluster, s.Name, r.Now) == host || r.backoff(s) != ""
	return complete && !failedRecently && r.free[host].lacks(r.withSidecars(s), "") == ""
}

// awaitsProof reports whether a service retains its one surplus instance, because the replacement is on
// a host that has yet to prove itself.
func (r *round) awaitsProof(s state.Service, want int) bool {
	if ProofCandidate(r.Cluster) != s.Name || r.Cluster.Updating(s.Name) {
		return false
	}
	arrived := r.free.instances(r.Cluster.Maintenance.Host(), s.Name) > 0
	return arrived && r.count(s).active == want+1 && MissingProof(r.Cluster, r.Now) != ""
}
