package health

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// This file assembles the input from which package problems derives problems.
// The alerting loop and the HTTP API both use it, so they report the same problems.

// Symptoms is what one host has observed, in addition to the replicated state.
type Symptoms struct {
	Host string
	// Connected is false while the host has no contact with a leader.
	Connected bool
	// Round is the result of the leader's latest planning round.
	Round exchange.Round
	// Facts is the host's current health. It replaces the older entry in Round.Facts.
	Facts     problems.Facts
	Receivers []exchange.Receiver
}

// View combines the observations with the replicated state.
func (in Symptoms) View(c state.Cluster, now time.Time) problems.View {
	r := in.Round
	facts := map[string]problems.Facts{}
	maps.Copy(facts, r.Facts)
	// Only a host's reports have the requests that its nginx holds.
	in.Facts.Overloads = facts[in.Host].Overloads
	facts[in.Host] = in.Facts
	return problems.View{
		Now: now.UTC(), Cluster: c, Host: in.Host, Connected: in.Connected, Facts: facts, FailingRoutes: r.FailingRoutes,
		Pending: r.Pending, Decisions: r.Decisions, Samples: r.Samples, Skew: r.Skew, Memory: r.Memory, FullAt: r.FullAt,
		Receivers: failingReceivers(in.Receivers), Databases: databaseLoads(DatabaseSymptoms(c, r.Databases)),
	}
}

// HostSymptoms is what a host has observed about itself.
type HostSymptoms struct {
	// Reports are its health reports, oldest first.
	Reports []exchange.HealthReport
	Links   []LinkSymptoms
	// Names maps a service to the reason why its load balancer does not work.
	Names map[string]string
	// Metrics maps a service to the reason why its custom metric cannot be read.
	Metrics map[string]string
	Machine exchange.Machine
	Disk    problems.Disk
	System  problems.System
	State   problems.StateDifference
	// Stalled is the reason why the daemon's loop counts as stuck, if it does.
	Stalled string
	// CannotHold and OutdatedHelpers are as in problems.Facts.
	CannotHold      string
	OutdatedHelpers []string
}

// LinkSymptoms is the status of the connection to a service on another host.
type LinkSymptoms struct {
	Service string
	// Problem is empty while the service is reachable.
	Problem string
}

// Facts summarizes the host's health.
func (h HostSymptoms) Facts() problems.Facts {
	return problems.Facts{
		Checks: failedChecks(h.Reports), Links: brokenLinks(h.Links), Linked: linkedServices(h.Links),
		Names: h.Names, Metrics: h.Metrics, Use: h.Machine.Use(), Disk: h.Disk, System: h.System, Stalled: h.Stalled, CannotHold: h.CannotHold,
		OutdatedHelpers: h.OutdatedHelpers, State: h.State,
	}
}

// DatabaseSymptoms returns the measurements of the databases that still exist.
func DatabaseSymptoms(c state.Cluster, measured []exchange.Database) []exchange.Database {
	all := []exchange.Database{}
	for _, d := range measured {
		if _, external := c.Spec.ExternalDatabase(d.Name); external || hasInstance(c, d.Instance) {
			// The last report of a lost host must not outlast the job.
			d.LockWaits = slices.DeleteFunc(slices.Clone(d.LockWaits), func(w problems.LockWait) bool {
				return !slices.ContainsFunc(slices.Collect(c.InRole(w.Job, state.RoleJob)), state.Instance.Active)
			})
			all = append(all, d)
		}
	}
	return all
}

func hasInstance(c state.Cluster, nameOrID string) bool {
	for i := range c.Instances.Values() {
		if i.Name == nameOrID || i.ID == nameOrID {
			return true
		}
	}
	return false
}

// databaseLoads returns the connection counts of databases, by client service, and their stale collations.
func databaseLoads(databases []exchange.Database) (all []problems.Database) {
	for _, d := range databases {
		b := problems.Database{
			Name: d.Name, Connections: d.Connections, Limit: d.Limit(), Pools: map[string]problems.Pool{}, LockWaits: d.LockWaits,
			Refuses: d.Refuses(),
		}
		for _, s := range d.StaleCollations {
			b.StaleCollations = append(b.StaleCollations, problems.StaleCollation(s))
		}
		for _, k := range d.Clients {
			if k.Service != "" {
				pool := b.Pools[k.Service]
				pool.Instances++
				pool.Connections += k.Connections
				b.Pools[k.Service] = pool
			}
		}
		all = append(all, b)
	}
	return all
}

// failingReceivers returns the receivers to which delivery is failing.
func failingReceivers(all []exchange.Receiver) map[string]problems.Failure {
	failing := map[string]problems.Failure{}
	for _, r := range all {
		if !r.FailingSince.IsZero() {
			failing[r.Name] = problems.Failure{Reason: r.Error, Since: r.FailingSince}
		}
	}
	return failing
}

// brokenLinks maps each service that this host cannot reach to the reason.
func brokenLinks(links []LinkSymptoms) map[string]string {
	broken := map[string]string{}
	for _, l := range links {
		if l.Problem != "" {
			broken[l.Service] = l.Problem
		}
	}
	return broken
}

func linkedServices(links []LinkSymptoms) (all []string) {
	for _, l := range links {
		if l.Service != "" {
			all = append(all, l.Service)
		}
	}
	return all
}

// failedChecks returns the components that are not healthy in the newest
// report, each with the time it began failing, and the limits that requests have exceeded.
func failedChecks(reports []exchange.HealthReport) (failed []problems.Check) {
	if len(reports) == 0 {
		return nil
	}
	for _, c := range reports[len(reports)-1].Components {
		if strings.HasPrefix(c.Name, string(problems.LimitExceeded)+":") {
			failed = append(failed, problems.Check{Name: c.Name, Severity: state.SeverityInfo, Detail: c.Detail})
		}
		if c.Status == exchange.Healthy {
			continue
		}
		check := problems.Check{Name: c.Name, Severity: state.SeverityWarning, Detail: c.Detail}
		if c.Status == exchange.Unhealthy {
			check.Severity = state.SeverityError
		}
		for n := len(reports) - 1; n >= 0 && statusOf(reports[n], c.Name) != exchange.Healthy; n-- {
			check.Since = reports[n].At
		}
		failed = append(failed, check)
	}
	return failed
}

// statusOf is the status of a component in a report, exchange.Healthy where it was not
// looked at.
func statusOf(r exchange.HealthReport, name string) string {
	for _, c := range r.Components {
		if c.Name == name {
			return c.Status
		}
	}
	return exchange.Healthy
}
