package plan

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// This file decides whether a host is away by plan and is expected back soon. The cluster then
// waits for the host instead of copying its data, and raises no alert for the reboot.

const (
	// RebootLimit is how long a planned reboot may take.
	RebootLimit = 10 * time.Minute
	// startLimit is how long a host's services may take to start after the reboot.
	startLimit = 2 * time.Minute
	// DrainLimit is how long a drain counts as the preparation of a reboot.
	DrainLimit = 30 * time.Minute
)

// MayBeDown reports whether a host, its Docker or its services may be down by plan.
func MayBeDown(c state.Cluster, h state.Host, now time.Time) bool {
	r := h.Reboot
	m := c.Maintenance
	switch {
	case m.Holds(h.Name) && m.Phase != state.MaintenanceDraining:
		// The round fails if a phase takes too long.
		return true
	case r.InProgress():
		return now.Sub(r.Began) < RebootLimit
	case h.IsLost() && !h.AutoResume && drainedShortlyBefore(h, h.Lost):
		// A host that is reset or powered off announces nothing.
		return now.Sub(h.Lost) < RebootLimit
	}
	return !r.Ended.IsZero() && now.Sub(r.Ended) < startLimit
}

// IsShortAbsence reports whether a host that is drained or lost keeps its standbys and its WAL receivers.
func IsShortAbsence(c state.Cluster, h state.Host, now time.Time) bool {
	m := c.Maintenance
	inRound := m.Host() == h.Name && m.Phase != "" && m.Phase != state.MaintenanceWaiting
	// A round needs running standbys for its other hosts.
	inTheWay := m.Phase != "" && m.Host() != h.Name
	brieflyDrained := !h.IsLost() && !inTheWay && drainedShortlyBefore(h, now)
	return inRound || MayBeDown(c, h, now) || brieflyDrained
}

// drainedShortlyBefore reports whether a host was drained, or has rebooted during its drain, within
// DrainLimit before a time. Earlier formats do not record the start of a drain.
func drainedShortlyBefore(h state.Host, at time.Time) bool {
	return !h.DrainedAt.IsZero() && (at.Sub(h.DrainedAt) < DrainLimit || at.Sub(h.Reboot.Ended) < DrainLimit)
}

// AbsenceBinds returns why a service cannot leave a host and is down while the host reboots, or "".
func AbsenceBinds(c state.Cluster, s state.Service, host string) string {
	if owner, defined := c.Service(s.SidecarOf()); defined {
		s = owner
	}
	h, _ := c.Hosts.Get(host)
	if _, against := s.Placement.Against(h); against || s.Once() {
		return ""
	}
	hosts := c.PermanentHosts()
	suits := func(other state.Host) bool {
		_, against := s.Placement.Against(other)
		return other.Name != host && !against
	}
	pair, _ := c.Pairs.Get(s.Name)
	switch home := c.HostFor(s); {
	case home == host && pair.Standby.Host != "" && c.SwitchLoss(s.Name) != "":
		return "a switch would lose " + c.SwitchLoss(s.Name)
	case c.InPool(host), home != "" && home != host, s.HasStandby() && pair.Standby.Host != "":
		return ""
	case len(hosts) == 1:
		return "there is no other permanent host"
	case home != "" && s.HasHome():
		return "its data is on " + host
	case home != "":
		return "it reads data on " + host
	case !slices.ContainsFunc(hosts, suits):
		return "no other host meets its placement constraints"
	}
	return ""
}
