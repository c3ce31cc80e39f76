// Package maintenance takes hosts through an update and a reboot, one at a time.
//
// The round is one record, state.Maintenance, so a new leader continues it. The leader ends the
// phases that depend on the cluster, and fails a phase that takes too long. The current host runs
// the update and the reboot, and ends its own drain once it works again, also after a failed round.
package maintenance

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// The functions in this file are pure.

const (
	// window is how late a scheduled round may start, and how long a host waits for a healthy cluster.
	window = time.Hour
	// updateLimit is the timeout for the update command. stepLimit is the timeout for the other phases.
	updateLimit = time.Hour
	stepLimit   = 30 * time.Minute
	// silenceLimit is how long the current host may be lost outside its reboot, or fail to work after it.
	silenceLimit = 3 * time.Minute
	// settleTime lets the hosts report the problems that a reboot has caused.
	settleTime = 15 * time.Second
)

// Decide returns the leader's next commands.
func Decide(v problems.View) []state.Command {
	cmds := schedule(v)
	m := v.Cluster.Maintenance
	if m.Phase == "" {
		return cmds
	}
	h, known := v.Cluster.Hosts.Get(m.Host())
	step := state.AdvanceMaintenance{ID: m.ID, Host: m.Host(), Phase: m.Phase, Boot: v.Facts[h.Name].System.Boot}
	failure := plan.ProofFailure(v.Cluster, v.Now)
	switch why, age := Waiting(v), v.Now.Sub(m.Since); {
	case !known:
		step.Error = "the host was removed"
	case m.Phase != state.MaintenanceWaiting && m.Phase != state.MaintenanceRebooting && h.IsLost() &&
		min(age, v.Now.Sub(h.Lost)) >= silenceLimit:
		step.Error = "the host is lost"
	case m.Phase == state.MaintenanceChecking && h.Reboot.Ended.Sub(h.Reboot.Began) > plan.RebootLimit:
		// No leader was there to enforce the limit.
		step.Error = "the reboot took " + state.Brief(h.Reboot.Ended.Sub(h.Reboot.Began))
	case m.Phase == state.MaintenanceChecking && h.AutoResume && age >= silenceLimit:
		step.Error = "the host does not work after its reboot: " + why
	case failure != "":
		step.Error = "the host does not work after its reboot: " + failure
	case why != "" && age >= limit(v.Cluster):
		step.Error = fmt.Sprintf("after %s, %s", state.Brief(limit(v.Cluster)), why)
	case why == stoppingSurplus:
		return append(cmds, stopSurplus(v.Cluster, h)...)
	case why != "":
		return cmds
	}
	return append(cmds, step)
}

// limit returns the timeout for the current phase.
func limit(c state.Cluster) time.Duration {
	switch phase := c.Maintenance.Phase; {
	case phase == state.MaintenanceWaiting:
		return window
	case phase == state.MaintenanceUpdating:
		return updateLimit
	case phase == state.MaintenanceRebooting:
		return plan.RebootLimit
	case phase == state.MaintenanceDraining && c.Spec.PublicAddress != nil:
		return stepLimit + c.Spec.PublicAddress.TTL
	}
	return stepLimit
}

// schedule keeps the next window up to date, and starts a round in it. A window in which no daemon ran is skipped.
func schedule(v problems.View) []state.Command {
	c := v.Cluster
	m := v.Cluster.Maintenance
	var next state.ScheduleMaintenance
	var afterGap time.Time
	if s := c.Spec.Maintenance; s != nil && s.Schedule != "" {
		// The loader has accepted the schedule.
		if when, err := backup.ParseSchedule(s.Schedule, s.Timezone); err == nil {
			next = state.ScheduleMaintenance{Schedule: strings.TrimSpace(s.Schedule + " " + s.Timezone), Next: when.Next(v.Now)}
			afterGap = when.Next(v.Now.Truncate(time.Minute).Add(state.MaintenanceGap - time.Second))
		}
	}
	switch {
	case next.Schedule != m.Schedule:
	case m.Next.IsZero() || v.Now.Before(m.Next):
		return nil
	case m.Phase != "":
		next.Next = afterGap
	case v.Now.Sub(m.Next) < window:
		next.Next = afterGap
		return []state.Command{next, Start(c, nil, "the schedule")}
	}
	return []state.Command{next}
}

// Waiting returns what the current phase waits for. It returns "" if the leader can end the phase.
func Waiting(v problems.View) string {
	c := v.Cluster
	m := v.Cluster.Maintenance
	h, _ := c.Hosts.Get(m.Host())
	switch m.Phase {
	case state.MaintenanceWaiting:
		return Obstacle(v, []string{h.Name})
	case state.MaintenanceDraining, state.MaintenanceUpdated:
		return cmp.Or(unreported(v), Unsafe(v, h), releasing(c), unhealthyElsewhere(v, h.Name), surplus(c, h))
	case state.MaintenanceUpdating:
		if s := c.Spec.Maintenance; s == nil || len(s.Exec) == 0 {
			return "there is no update command, and the host has not responded yet"
		}
		return "the update command is still running"
	case state.MaintenanceRebooting:
		return "the host has not returned from its reboot"
	case state.MaintenanceChecking:
		why := cmp.Or(unreported(v), unhealthy(v, []string{h.Name}), resuming(c), plan.MissingProof(c, v.Now), staleArchive(c, m.Since))
		if why == "" && v.Facts[h.Name].System.Untried && plan.ProofNeedsContainer(c, v.Now) {
			return "no test container has run on " + h.Name
		}
		if why == "" && v.Now.Sub(m.Since) < settleTime {
			return "the host has only just returned"
		}
		return why
	}
	return ""
}

// Obstacle returns why the maintenance of the hosts cannot start now, or "".
func Obstacle(v problems.View, hosts []string) string {
	c := v.Cluster
	why := cmp.Or(unhealthy(v, hosts), unreported(v), resuming(c), releasing(c))
	for _, name := range hosts {
		if v.Facts[name].System.Boot == "" {
			why = cmp.Or(why, "the daemon on "+name+" is not a systemd service, so it cannot reboot the host")
		}
		if spare := v.Facts[name].Disk.Spare; spare != nil && *spare <= 0 {
			why = cmp.Or(why, "the disk of "+name+" is too full for an update")
		}
		serving := func(h state.Host) bool { return h.Name != name && !h.Draining }
		if all := c.PermanentHosts(); len(all) > 1 && !slices.ContainsFunc(all, serving) {
			why = cmp.Or(why, "all hosts but "+name+" are drained")
		}
		why = cmp.Or(why, interrupted(v, name), lacksMemory(c, name))
	}
	return why
}

// blockers returns the problems that make it risky to take a host out, most severe first.
// Those of side projects and of pool hosts do not hold up the updates of production.
func blockers(v problems.View) []problems.Problem {
	keys := []problems.Key{
		problems.NoLeader, problems.HostLost, problems.EngineDown, problems.NginxDown, problems.NginxOutdated, problems.LoopStalled,
		problems.ClockSkew, problems.LinkDown, problems.NameDown, problems.SiteRejected, problems.ImageMissing, problems.StorageMissing,
		problems.ServiceDown, problems.ServiceIncomplete, problems.InstancesUnhealthy, problems.CrashLoop, problems.DatabaseDown,
		problems.InstancesAvoided,
		problems.ArchiveFailing, problems.RolloutPaused,
	}
	if len(v.Cluster.PermanentHosts()) > 1 {
		keys = append(keys, problems.StandbyNotReady)
	}
	return slices.DeleteFunc(problems.Find(v), func(p problems.Problem) bool {
		name, _ := problems.AboutHost.Name(p.Subject)
		return !slices.Contains(keys, p.Key) || p.Project != "" || v.Cluster.InPool(name)
	})
}

// unhealthy returns the worst of the blockers, or "". A standby on one of the given hosts may stay stopped
// if an operator has drained that host. The planner moves the standby when the round is at another host.
func unhealthy(v problems.View, hosts []string) string {
	for _, p := range blockers(v) {
		pair, _ := v.Cluster.Pairs.Get(p.Service)
		h, _ := v.Cluster.Hosts.Get(pair.Standby.Host)
		if p.Key != problems.StandbyNotReady || !h.Draining || h.AutoResume || !slices.Contains(hosts, h.Name) {
			return p.Summary
		}
	}
	return ""
}

// unhealthyElsewhere returns a problem of another host, which makes the current host indispensable.
func unhealthyElsewhere(v problems.View, host string) string {
	for _, p := range blockers(v) {
		if problems.AboutHost.Is(p.Subject) && p.Subject != problems.AboutHost.Subject(host) && p.Key != problems.LinkDown {
			return p.Summary
		}
	}
	return ""
}

// unreported returns a host whose health is unknown, as it is just after an election, or "".
func unreported(v problems.View) string {
	for _, h := range v.Cluster.PermanentHosts() {
		if _, reported := v.Facts[h.Name]; h.IsLost() {
			return "host " + h.Name + " is lost"
		} else if !reported {
			return h.Name + " has not reported its health"
		}
	}
	return ""
}

// resuming returns a host that is not back in service after its reboot or update, or "".
func resuming(c state.Cluster) string {
	for _, h := range c.PermanentHosts() {
		if h.AutoResume || h.Reboot.InProgress() {
			return h.Name + " is not back in service"
		}
	}
	return ""
}

// releasing returns a release of the main project that a reboot could fail, or "".
func releasing(c state.Cluster) string {
	switch {
	case c.Rollout.Revision != 0 && !c.Rollout.Paused:
		return fmt.Sprintf("revision %d is being released", c.Rollout.Revision)
	case c.Canary.Active():
		return "a canary is running"
	case c.Rebuild.Active():
		return "the cluster is being rebuilt"
	}
	return ""
}

// staleArchive returns a working database whose archive has no transaction from after a time, or "".
// The next switch could otherwise break its chain.
func staleArchive(c state.Cluster, since time.Time) string {
	for a := range c.Archives.Values() {
		current := func(h state.Chain) bool { return h.Open() && h.Head().Until.After(since) }
		if c.Owns(a.Service) && c.Spec.ContinuousOf(a.Service) != nil && c.Working(a.Service) > 0 && !slices.ContainsFunc(a.Chains, current) {
			return "the WAL archive of " + a.Service + " is catching up"
		}
	}
	return ""
}

// stopSurplus stops the instances that cannot move, if their services work on other hosts. A reboot
// would cut off their requests.
func stopSurplus(c state.Cluster, h state.Host) (cmds []state.Command) {
	staying := slices.DeleteFunc(Staying(c, h.Name), func(s Stay) bool { return s.Down })
	for _, i := range c.OnHost(h.Name) {
		s, _ := c.Service(i.Service)
		elsewhere := slices.ContainsFunc(slices.Collect(c.Replicas(i.Service)), func(other state.Instance) bool {
			healthy := other.Phase == state.Ready && other.Unhealthy == ""
			return other.Host != h.Name && healthy && (s.Ingress == nil || other.RoutedIn(c))
		})
		if h.Draining && i.Active() && i.Role == state.RoleServing && i.Owner == "" && stays(staying, i.Service) && elsewhere {
			cmds = append(cmds, state.Drain{ID: i.ID, Why: "its host " + h.Name + " is about to reboot"})
		}
	}
	return cmds
}

const stoppingSurplus = "instances that cannot move are being stopped"

func surplus(c state.Cluster, h state.Host) string {
	if len(stopSurplus(c, h)) > 0 && c.Maintenance.Phase == state.MaintenanceDraining {
		return stoppingSurplus
	}
	return ""
}
