package problems

import (
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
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
	// Untried is set until the daemon has run a test container.
	Untried bool `json:"untried,omitempty"`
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
			Key: RebootNeeded, Severity: state.SeverityWarning, Subject: AboutHost.Subject(host), Since: due.Add(rebootPatience), Command: command,
			Summary: fmt.Sprintf("an update of %s has needed a reboot since %s", host, due.UTC().Format(time.DateOnly)), Hint: "run " + command,
		})
	}
	return all
}

// excusePlannedReboots delays the alerts for the expected effects of a planned reboot, until the host is late.
func excusePlannedReboots(v View, all []Problem) {
	c := v.Cluster
	for h := range c.Hosts.Values() {
		checking := c.Maintenance.Host() == h.Name && c.Maintenance.Phase == state.MaintenanceChecking
		down := checking || plan.MayBeDown(c, h, v.Now)
		planned := plan.IsShortAbsence(c, h, v.Now)
		for n, p := range all {
			pair, _ := c.Pairs.Get(p.Service)
			ofItsStandby := p.Key == StandbyNotReady && pair.Standby.Host == h.Name
			if ofItsStandby && !pair.PromotionFailed(c) && (down || c.Maintenance.Holds(h.Name)) {
				// The standby has been stopped since the drain. The round and the reboot have their own limits.
				all[n].minDuration = 24 * time.Hour
			}
			if isStartingStandby(c, p, h.Name) || (planned && followsPair(v, p, h.Name)) {
				all[n].minDuration = max(all[n].minDuration, plan.RebootLimit)
			}
			if !down || !followsReboot(v, p, h.Name) {
				continue
			}
			all[n].minDuration = max(all[n].minDuration, plan.RebootLimit)
			if (h.IsLost() || p.Key == NoLeader) && slices.Contains([]Key{HostLost, NoLeader, ServiceDown, DatabaseDown, LinkDown}, p.Key) {
				// Recovering or removing the host would give up data that is about to return.
				all[n].Hint = "wait for the planned reboot of " + h.Name
				all[n].Command = ""
			}
		}
	}
}

// isStartingStandby reports whether a problem means only that a standby on a host is still starting, as it does
// after any drain. StandbyNotReady covers a start that takes too long.
func isStartingStandby(c state.Cluster, p Problem, host string) bool {
	if p.Key != DatabaseDown {
		return false
	}
	i, _ := c.StandbyOf(p.Service)
	return i.Host == host && i.Phase != state.Ready && p.Subject == AboutDatabase.Subject(i.Name)
}

// followsPair reports whether a problem is a likely effect of switching a primary away from a host, or of
// stopping a standby there.
func followsPair(v View, p Problem, host string) bool {
	for pair := range v.Cluster.Pairs.Values() {
		primary, _ := v.Cluster.PrimaryOf(pair.Service)
		// A host's last report may name an instance that is gone.
		ofServer := p.Key == DatabaseDown && isDatabaseOf(p.Subject, AboutService.Subject(pair.Service))
		ofReads := p.Key == LinkDown && p.Service == state.ReadOnlyName(pair.Service)
		ofStandby := ofReads || (ofServer && p.Subject != AboutDatabase.Subject(primary.Name))
		if ofStandby && pair.Standby.Host == host {
			return true
		}
		affected := ofServer || ofReads || followsOutage(v, p, pair.Service)
		if affected && pair.Switch.From == host && isSwitching(v, pair) {
			return true
		}
	}
	return false
}

// followsOutage reports whether a problem is expected while a database has no primary.
func followsOutage(v View, p Problem, database string) bool {
	if failing(p.Key) && p.Key != JobFailed {
		return p.Service == database || mayUse(v.definition(p.Service), v.definition(database))
	}
	return p.Service == database && slices.Contains([]Key{LinkDown, NameDown, MetricUnknown, ArchiveFailing, StandbyNotReady}, p.Key)
}

// switchEcho is how long health checks and reports may still show a switch that has finished.
const switchEcho = time.Minute

// isSwitching reports whether a planned switch interrupts a database, or has just done so. A failover does not count.
func isSwitching(v View, pair state.Pair) bool {
	s := pair.Switch
	if s.Phase == state.SwitchStopping {
		return true
	}
	if s.Checkpoint == 0 || s.Error != "" || pair.PromotionFailed(v.Cluster) {
		return false
	}
	return s.Phase == state.SwitchPromoting || v.Now.Sub(s.Since) < switchEcho
}

// followsReboot reports whether a problem is a likely effect of a host's reboot.
func followsReboot(v View, p Problem, host string) bool {
	c := v.Cluster
	switch p.Key {
	case HostLost, EngineDown, NginxDown, NginxOutdated, CannotSleep:
		return p.Subject == AboutHost.Subject(host)
	case NoLeader:
		// Of two hosts, only one votes.
		h, _ := c.Hosts.Get(host)
		return h.Reboot.InProgress() && len(c.PermanentHosts()) == 2
	case StandbyNotReady, StandbyLag:
		pair, _ := c.Pairs.Get(p.Service)
		h, _ := c.Hosts.Get(host)
		away := h.IsLost() || h.Reboot.InProgress() || !h.Reboot.Ended.IsZero()
		// Commits wait for a standby only while the cluster can lose another host.
		return (pair.Standby.Host == host || (pair.Standby.Streaming && away)) && !pair.PromotionFailed(c)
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
		if p.Subject == AboutHost.Subject(host) {
			return true
		}
	}
	if (!failing(p.Key) && !slices.Contains([]Key{DatabaseDown, LinkDown, NameDown, MetricUnknown}, p.Key)) || p.Key == JobFailed {
		return false
	}
	subject := v.definition(p.Service)
	h, _ := c.Hosts.Get(host)
	for name, s := range c.Services() {
		interrupted := c.Working(name) == 0 || !c.Maintenance.Holds(host) || h.Reboot.InProgress()
		if plan.AbsenceBinds(c, s, host) != "" && interrupted && (name == p.Service || (failing(p.Key) && mayUse(subject, s))) {
			return true
		}
	}
	return false
}
