package problems

import (
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/supervisor/internal/maintenance/absence"
	"github.com/supervisord/supervisord/supervisor/state"
)

// Problems of updates and reboots.
const (
	// MaintenanceFailed means that the last round of maintenance has stopped at a host.
	MaintenanceFailed Key = "maintenance_failed"
	// RebootNeeded means that an update has been waiting for a reboot for a week.
	RebootNeeded Key = "reboot_needed"
)

// System describes a host's operating system.
type System struct {
	Kernel string `json:"kernel,omitempty"`
	Docker string `json:"docker,omitempty"`
	// Boot changes with each boot. It is empty if the daemon cannot reboot the host, because it is not a systemd service.
	Boot string `json:"boot,omitempty"`
	// RebootDue is when an update started to need a reboot, or zero.
	RebootDue time.Time `json:"reboot_due,omitzero"`
}

// rebootPatience is how long a reboot may be due before that is a problem.
const rebootPatience = 7 * 24 * time.Hour

func maintenance(v View) (all []Problem) {
	if m := v.Cluster.Maintenance; m.Error != "" && !m.Canceled {
		all = append(all, Problem{
			Key: MaintenanceFailed, Severity: state.SeverityWarning, Subject: "cluster", Since: m.Since,
			Summary: fmt.Sprintf("the maintenance failed at host %s: %s", m.Host(), m.Error),
			Hint:    "remove the cause and run supervisord hosts maintain, or dismiss the failure with supervisord hosts maintain --cancel",
		})
	}
	for _, host := range v.reporting() {
		due := v.Facts[host].System.RebootDue
		if due.IsZero() || v.Now.Sub(due) < rebootPatience {
			continue
		}
		command := "supervisord hosts maintain " + host
		if v.Cluster.InPool(host) {
			command = "supervisord hosts drain " + host
		}
		all = append(all, Problem{
			Key: RebootNeeded, Severity: state.SeverityWarning, Subject: "host " + host, Since: due.Add(rebootPatience), Command: command,
			Summary: fmt.Sprintf("an update of %s has needed a reboot since %s", host, due.UTC().Format(time.DateOnly)), Hint: "run " + command,
		})
	}
	return all
}

// excusePlannedReboots delays the alerts for the expected effects of a planned reboot, until the host is late.
func excusePlannedReboots(v View, all []Problem) {
	c := v.Cluster
	for h := range c.Hosts.Values() {
		down := absence.MayBeDown(c, h, v.Now)
		for n, p := range all {
			pair, _ := c.Pairs.Get(p.Service)
			if p.Key == StandbyNotReady && pair.Standby.Host == h.Name && !pair.PromotionFailed(c) && (down || c.Maintenance.Holds(h.Name)) {
				// The standby has been stopped since the drain. The round and the reboot have their own limits.
				all[n].minDuration = 24 * time.Hour
			}
			if !down || !followsReboot(v, p, h.Name) {
				continue
			}
			all[n].minDuration = max(all[n].minDuration, absence.RebootLimit)
			if (h.IsLost() || p.Key == NoLeader) && slices.Contains([]Key{HostLost, NoLeader, ServiceDown, DatabaseDown, LinkDown}, p.Key) {
				// Recovering or removing the host would give up data that is about to return.
				all[n].Hint, all[n].Command = "wait for the planned reboot of "+h.Name, ""
			}
		}
	}
}

// followsReboot reports whether a problem is a likely effect of a host's reboot.
func followsReboot(v View, p Problem, host string) bool {
	c := v.Cluster
	switch p.Key {
	case HostLost, EngineDown, NginxDown, NginxOutdated, CannotSleep:
		return p.Subject == "host "+host
	case NoLeader:
		// Of two hosts, only one votes.
		h, _ := c.Hosts.Get(host)
		return h.Reboot.InProgress() && len(c.PermanentHosts()) == 2
	case StandbyNotReady, StandbyLag:
		pair, _ := c.Pairs.Get(p.Service)
		h, _ := c.Hosts.Get(host)
		away := h.IsLost() || h.Reboot.InProgress() || !h.Reboot.Ended.IsZero()
		// Commits wait for a standby only while the cluster can lose another host.
		return (pair.Standby.Host == host || pair.Standby.Streaming && away) && !pair.PromotionFailed(c)
	case ArchiveFailing:
		a, _ := c.Archives.Get(p.Service)
		home, _ := c.Homes.Get(p.Service)
		return home.Host == host || slices.ContainsFunc(a.Chains, func(h state.Chain) bool { return h.Open() && h.Receiver == host })
	case ServiceIncomplete, ActionPending:
		// The other hosts may lack the room for the host's instances.
		if v.Pending[p.Service] != "" {
			return true
		}
	case LinkDown:
		if p.Subject == "host "+host {
			return true
		}
	}
	if !failing(p.Key) && !slices.Contains([]Key{DatabaseDown, LinkDown, NameDown, MetricUnknown}, p.Key) || p.Key == JobFailed {
		return false
	}
	subject := v.definition(p.Service)
	h, _ := c.Hosts.Get(host)
	for name, s := range c.Services() {
		interrupted := c.Working(name) == 0 || !c.Maintenance.Holds(host) || h.Reboot.InProgress()
		if absence.Binds(c, s, host) != "" && interrupted && (name == p.Service || failing(p.Key) && mayUse(subject, s)) {
			return true
		}
	}
	return false
}
