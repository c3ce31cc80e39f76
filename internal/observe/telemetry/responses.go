package telemetry

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

const (
	// secondsBefore and secondsDuring are the numbers of seconds retained per definition
	// from before a rollout and from during it.
	secondsBefore, secondsDuring = 60, 180
	// responsesMaxAge is how long responses are retained between rollouts.
	responsesMaxAge = 10 * time.Minute
)

// responses records each service's responses by second and definition, so that a release
// can be compared with what preceded it. The zero value is empty.
type responses struct {
	unread    []map[string]accesslog.Counts
	byService map[string][]plan.Second
}

// add queues a report's traffic, which is keyed by instance ID.
func (p *responses) add(traffic map[string]accesslog.Counts) {
	if len(traffic) > 0 {
		p.unread = append(p.unread, traffic)
	}
}

// look records the queued reports. It returns a copy of the records of the projects that have
// a rollout, or nil if none has.
func (p *responses) look(c state.Cluster, now time.Time, impaired map[string]bool) map[string][]plan.Second {
	if p.byService == nil {
		p.byService = map[string][]plan.Second{}
	}
	for of, second := range p.read(c, impaired) {
		second.At = now
		second.Definition = of.definition
		p.byService[of.service] = appendSecond(p.byService[of.service], *second, c.For(of.service).Rollout)
	}
	var all map[string][]plan.Second
	main := c.Main()
	releasing := main.Rollout.Revision != 0
	for project := range main.Projects.Values() {
		releasing = releasing || project.Rollout.Revision != 0
	}
	if releasing {
		all = map[string][]plan.Second{}
	}
	for name, seconds := range p.byService {
		if all != nil && c.For(name).Rollout.Revision != 0 {
			// A removed project may have had the same name.
			project, _ := c.Projects.Get(c.ProjectOf(name))
			all[name] = slices.DeleteFunc(slices.Clone(seconds), func(s plan.Second) bool { return s.At.Before(project.Created) })
			continue
		}
		switch n := slices.IndexFunc(seconds, func(s plan.Second) bool { return now.Sub(s.At) <= responsesMaxAge }); {
		case n < 0:
			delete(p.byService, name)
		case n > 0:
			p.byService[name] = slices.Delete(seconds, 0, n)
		}
	}
	return all
}

type serviceDefinition struct{ service, definition string }

// read sums and clears the queued reports.
func (p *responses) read(c state.Cluster, impaired map[string]bool) map[serviceDefinition]*plan.Second {
	if len(p.unread) == 0 {
		return nil
	}
	sums := map[serviceDefinition]*plan.Second{}
	ofInstance := map[string]*plan.Second{}
	for _, flows := range p.unread {
		for id, counts := range traffic.Instances(flows) {
			sum, known := ofInstance[id]
			if !known {
				i, ok := c.Instances.Get(id)
				if !ok {
					continue
				}
				key := serviceDefinition{i.Service, i.Revision}
				if sum = sums[key]; sum == nil {
					sum = &plan.Second{}
					sums[key] = sum
				}
				sum.Overloaded = sum.Overloaded || impaired[i.Host]
				ofInstance[id] = sum
			}
			counts.Clients = nil
			sum.Absorb(counts)
		}
	}
	p.unread = nil
	return sums
}

// appendSecond adds responses to a service's record and drops the oldest second of their
// definition if it has too many.
func appendSecond(all []plan.Second, s plan.Second, ro state.Rollout) []plan.Second {
	limit := secondsBefore
	if ro.Revision != 0 {
		limit = secondsDuring
	}
	for n := len(all) - 1; n >= 0 && !all[n].At.Before(ro.Began); n-- {
		if all[n].Definition != s.Definition {
			continue
		}
		if all[n].At.Unix() == s.At.Unix() {
			all[n].Merge(s.Counts)
			all[n].Overloaded = all[n].Overloaded || s.Overloaded
			return all
		}
		if limit--; limit <= 0 {
			all = slices.Delete(all, n, n+1)
		}
	}
	return append(all, s)
}

// impairedHosts returns the set of hosts whose condition explains missing responses of their instances.
func impairedHosts(v plan.View) map[string]bool {
	const silentAfter = 3 * time.Second
	impaired := map[string]bool{}
	for name := range v.Cluster.Hosts.All() {
		last, known := v.Contact[name]
		silent := known && v.Now.Sub(last) >= silentAfter
		impaired[name] = silent || v.NoEngine[name] != "" || v.Hosts[name].Overloaded()
	}
	return impaired
}

// responsesOf returns the services' recent responses during a rollout.
func (k *Collector) responsesOf(c state.Cluster, impaired map[string]bool) map[string][]plan.Second {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.responses.look(c, k.now(), impaired)
}
