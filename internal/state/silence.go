package state

import (
	"slices"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// A lost host may only be silent, so its containers may still run. From stateformat.DataFacts on,
// the runs of its jobs stay active, and its healthy instances can serve again when it returns.

// ReuseInstance reports the health of an instance that failed only because its host was lost. It
// makes the instance ready again. If Unfit is set, the instance is removed instead.
type ReuseInstance struct {
	ID    string `json:"id"`
	Unfit string `json:"unfit,omitempty"`
}

func (cmd ReuseInstance) apply(ch *change) error {
	i, ok := ch.Instances.Get(cmd.ID)
	switch {
	case !ok:
		return refuse("instance %q not found", cmd.ID)
	case !ch.MayReuse(i):
		return refuse("%s is %s and is not needed again", i.Name, i.Phase)
	}
	i = ch.reconfirmRoutes(i)
	if i.Reusable = false; cmd.Unfit != "" {
		ch.Instances = ch.Instances.Put(i.ID, i)
		return nil
	}
	ready := instanceEvent(EventInstanceReady, i)
	ready.Reason = "its host " + i.Host + " has returned"
	ch.event(ready)
	ch.enter(i, Ready, ready.Reason)
	return nil
}

// isReusable reports whether an instance whose host is being lost could serve again without a change.
func (c Cluster) isReusable(i Instance) bool {
	works := i.Phase == Ready && i.Role == RoleServing && i.Unhealthy == ""
	unchanged := i.Restart == "" && !i.Resizing && i.ResizeError == ""
	return works && unchanged && i.Owner == "" && !i.IsAdopted() && c.Supports(stateformat.DataFacts)
}

// MayReuse reports whether a host that has returned should keep an instance that failed with its loss:
// the service is short of ready instances, or would otherwise move one to that host.
func (c Cluster) MayReuse(i Instance) bool {
	if !i.Reusable || i.Phase != Failed {
		return false
	}
	c = c.For(i.Service)
	s := c.Spec.Services[i.Service]
	h, _ := c.Hosts.Get(i.Host)
	scale, _ := c.Scales.Get(i.Service)
	_, vacated := Vacated(c, i.Service)
	if i.Revision != s.Hash || !s.Eligible(h) || c.Updating(s.Name) || vacated || len(c.Spec.Sidecars(s.Name)) > 0 {
		return false
	}
	active := 0
	ready := map[string]int{}
	most := 0
	for other := range c.Replicas(s.Name) {
		if other.Active() {
			active++
		}
		if other.Phase == Ready {
			ready[other.Host]++
			most = max(most, ready[other.Host])
		}
	}
	switch limit := s.Placement.MaxPerHost; {
	case s.Global && ready[i.Host] > 0, limit > 0 && ready[i.Host] >= limit:
		return false
	case s.Update.StopFirst:
		return active < scale.Wanted()
	}
	return c.Working(s.Name) < scale.Wanted() || (scale.Wanted() > 0 && most >= ready[i.Host]+2)
}

// abandonRuns fails one project's runs of jobs on a host that will not report them. It is unknown how far
// they got, so each counts as an attempt.
func (ch *change) abandonRuns(host, why string) {
	if !ch.Supports(stateformat.DataFacts) {
		return
	}
	for _, i := range ch.OnHost(host) {
		if i.Role == RoleJob && i.Active() && ch.Owns(i.Service) {
			ch.failOnLostHost(i, why)
		}
	}
}

// failOnLostHost fails an instance without a report from its host.
func (ch *change) failOnLostHost(i Instance, why string) {
	if i.Role == RoleJob && !(jobs{ch}).fail(i, why) {
		ch.countAgainstRelease(i, Fail{ID: i.ID, Reason: why})
	}
	i.Reusable = ch.isReusable(i)
	ch.enter(i, Failed, why)
}

// MigrationUsing returns a running job of a release, such as a migration, that may use a service.
// A job that names no database in depends_on may use any. The job's host may be lost.
// This is the rule of the formats before stateformat.Avoidance. New code uses BlockerOf.
func (c Cluster) MigrationUsing(service string) (Instance, bool) {
	c = c.For(service)
	for i := range c.Instances.Values() {
		if i.Role != RoleJob || !i.Active() || !c.Owns(i.Service) {
			continue
		}
		job, known := c.OwnDefinition(i)
		if !known {
			job.Job = c.Spec.Services[i.Service].Job
		}
		used := c.Spec.dependenciesOf(job)
		namesDatabase := slices.ContainsFunc(used, func(name string) bool { return c.Spec.Services[name].Database != nil })
		mayUse := slices.Contains(used, service) || (c.Spec.Services[service].Database != nil && !namesDatabase)
		if !job.Scheduled() && mayUse {
			return i, true
		}
	}
	return Instance{}, false
}

// dependenciesOf returns the direct and indirect dependencies of a definition.
func (s Spec) dependenciesOf(service Service) (found []string) {
	for n, next := 0, service.DependsOn; ; n++ {
		for _, d := range next {
			if !slices.Contains(found, d.Service) {
				found = append(found, d.Service)
			}
		}
		if n == len(found) {
			return found
		}
		next = s.Services[found[n]].DependsOn
	}
}
