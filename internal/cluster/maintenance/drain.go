package maintenance

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// The functions in this file are pure.

// Stay is a service that a drain cannot take off a host.
type Stay struct {
	Service, Reason string
	// Down is false if the service has instances on other hosts.
	Down bool
}

// Staying returns the services that run on a host and cannot move, sorted by name.
func Staying(c state.Cluster, host string) []Stay {
	found := map[string]Stay{}
	for _, i := range c.OnHost(host) {
		s, defined := c.Service(i.Service)
		if !defined || !i.Active() || i.Role != state.RoleServing {
			continue
		}
		if why := plan.AbsenceBinds(c, s, host); why != "" {
			found[s.Name] = Stay{Service: s.Name, Reason: why, Down: true}
		} else if lacksSlots(c, s, host) {
			found[s.Name] = Stay{Service: s.Name, Reason: "the other hosts run as many instances as they may"}
		}
	}
	return slices.SortedFunc(maps.Values(found), func(a, b Stay) int { return cmp.Compare(a.Service, b.Service) })
}

// lacksSlots reports whether max_replicas_per_node or a host port keeps the other hosts from running
// all instances of a service.
func lacksSlots(c state.Cluster, s state.Service, host string) bool {
	if owner, defined := c.Service(s.SidecarOf()); defined {
		s = owner
	}
	most := s.Placement.MaxPerHost
	if alone := s.Container.PerHost(); alone > 0 && (most == 0 || alone < most) {
		most = alone
	}
	slots := 0
	for _, h := range c.PermanentHosts() {
		if h.Name != host && s.Eligible(h) {
			slots += most
		}
	}
	scale, _ := c.Scales.Get(s.Name)
	return !s.Global && !s.HasHome() && slots > 0 && slots < scale.Wanted()
}

func stays(all []Stay, service string) bool {
	return slices.ContainsFunc(all, func(s Stay) bool { return s.Service == service })
}

// lacksMemory returns why the other hosts cannot take a host's instances, or "".
func lacksMemory(c state.Cluster, host string) string {
	rooms := plan.RoomsOf(c)
	staying := Staying(c, host)
	if delete(rooms, host); c.Spec.HostPool != nil || len(rooms) == 0 {
		return ""
	}
	for _, i := range c.OnHost(host) {
		s, defined := c.Service(i.Service)
		moves := defined && i.Active() && i.Role == state.RoleServing && i.Owner == "" && !s.Global && c.HostFor(s) == ""
		if !moves || stays(staying, s.Name) || c.InPreview(s.Name) {
			continue
		}
		to, why := rooms.Choose(s, "", "")
		if to == "" {
			return fmt.Sprintf("%s cannot leave %s: %s", s.Name, host, why)
		}
		_, memory := plan.Need(s)
		rooms[to].Memory -= memory
		rooms[to].Instances[s.Name]++
	}
	return ""
}

// Unsafe returns what a reboot of a drained host must wait for, or "" if the reboot is safe.
func Unsafe(v problems.View, h state.Host) string {
	if h.IsLost() || v.Cluster.InPool(h.Name) {
		return ""
	}
	return cmp.Or(unmoved(v, h), interrupted(v, h.Name), unsafeDatabase(v.Cluster, h), cachedAddress(v, h), neededVote(v, h),
		leavingReceiver(v.Cluster, h))
}

// unmoved returns the instances that have yet to leave a host, or "".
func unmoved(v problems.View, h state.Host) string {
	c := v.Cluster
	staying := Staying(v.Cluster, h.Name)
	var left []string
	reason := ""
	for _, i := range c.OnHost(h.Name) {
		s, _ := c.Service(i.Service)
		pending := v.Pending[i.Service]
		switch {
		case i.Phase == state.Done, i.Phase == state.Parked:
		case i.Active() && i.Role == state.RoleCanary && plan.AbsenceBinds(c, s, h.Name) != "":
		case i.Active() && i.Role != state.RoleJob && (!h.Draining || stays(staying, i.Service)):
		case i.Active() && pending != "" && c.InPreview(i.Service):
			// A preview does not hold up the host.
		default:
			left = append(left, i.Name)
			reason = cmp.Or(reason, pending)
		}
	}
	if len(left) == 0 {
		return ""
	}
	if reason != "" {
		reason = " (" + reason + ")"
	}
	return fmt.Sprintf("%s still runs %s%s", h.Name, strings.Join(left, ", "), reason)
}

// unsafeDatabase returns a change of a primary or a standby that a reboot would interrupt, or "".
func unsafeDatabase(c state.Cluster, h state.Host) string {
	for p := range c.Pairs.Values() {
		switch here := p.Standby.Host == h.Name; {
		case !here && p.Primary != h.Name, !h.Draining:
		case here && p.Sync != state.SyncOff && c.Working(p.Service) > 0:
			return "the commits of " + p.Service + " still wait for " + h.Name
		case here && p.Standby.Checkpoint != 0 && p.Standby.Stage != state.StandbyBuilt && p.Error == "":
			return "the former primary of " + p.Service + " is becoming its standby"
		case !here && c.Working(p.Service) == 0 && p.Standby.Host != "" && wanted(c, p.Service):
			return "the primary of " + p.Service + " is still on " + h.Name
		}
	}
	return ""
}

// leavingReceiver returns a WAL chain that a permanently drained host receives until its successor can be
// restored, or "". Removing the host earlier would leave a gap in the archive.
func leavingReceiver(c state.Cluster, h state.Host) string {
	if !h.Draining || !h.DrainedAt.IsZero() || c.Maintenance.Holds(h.Name) {
		return ""
	}
	for a := range c.Archives.Values() {
		here := func(k state.Chain) bool { return k.Open() && k.InBuckets() && k.Receiver == h.Name }
		if home, _ := c.Homes.Get(a.Service); home.Host != h.Name && c.Working(a.Service) > 0 && slices.ContainsFunc(a.Chains, here) {
			return "the WAL of " + a.Service + " is moving to another receiver"
		}
	}
	return ""
}

func wanted(c state.Cluster, service string) bool {
	scale, _ := c.Scales.Get(service)
	return scale.Wanted() > 0
}

// interrupted returns an operation that a host's reboot would interrupt, or "".
func interrupted(v problems.View, host string) string {
	if b, blocked := v.Cluster.BlockerOf(v.Now, state.Operation{Kind: state.OperationReboot, Host: host}); blocked {
		return b.InProgress()
	}
	return ""
}

// cachedAddress returns why clients may still be sent to a host although other hosts could serve them, or "".
func cachedAddress(v problems.View, h state.Host) string {
	a := v.Cluster.Spec.PublicAddress
	p := v.Cluster.Publication
	switch {
	case a == nil || !h.Draining || HasOnlyAddress(v.Cluster, h.Name):
		return ""
	case slices.Contains(p.Hosts, h.Name) || slices.Contains(p.Confirmed, h.Name) || len(p.Confirmed) == 0:
		return strings.TrimSuffix("the public address may still point to "+h.Name+": "+p.Error, ": ")
	case v.Now.Before(p.ConfirmedAt.Add(a.TTL)):
		return fmt.Sprintf("clients may have cached the address of %s for %s", h.Name, state.Brief(a.TTL))
	}
	return ""
}

// HasOnlyAddress reports whether the public address cannot point to any other host.
func HasOnlyAddress(c state.Cluster, host string) bool {
	a := c.Spec.PublicAddress
	return a != nil && !slices.ContainsFunc(c.PermanentHosts(), func(h state.Host) bool {
		listed := len(a.Hosts) == 0 || slices.Contains(a.Hosts, h.Name)
		candidate := h.Name != host && !h.Draining && listed
		return candidate && (len(a.Exec) > 0 || len(h.PublicIPs()) > 0)
	})
}

// neededVote returns why the cluster cannot spare a host now, or "".
func neededVote(v problems.View, h state.Host) string {
	for _, other := range v.Cluster.PermanentHosts() {
		switch {
		case other.Name == h.Name:
		case other.IsLost() && !v.Cluster.SurvivesHostLoss():
			return fmt.Sprintf("%s is lost, so the cluster needs %s for its quorum", other.Name, h.Name)
		case other.Reboot.InProgress() && plan.MayBeDown(v.Cluster, other, v.Now):
			return other.Name + " is rebooting"
		}
	}
	return ""
}
