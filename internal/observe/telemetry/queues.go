package telemetry

import (
	"cmp"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// idleCores is the CPU usage up to which a worker only polls its queue. idleOfLimit applies to
	// workers with a very low CPU limit.
	idleCores   = 0.05
	idleOfLimit = 0.5
)

// queues holds plan.View.Queues.
type queues struct {
	// at is the time of the last update.
	at time.Time
	by map[string]plan.Queue
}

// watchQueues updates the queues from the latest reports and returns them. Idle time counts only
// while this leader observes it.
func (k *Collector) watchQueues(c state.Cluster) map[string]plan.Queue {
	k.mu.Lock()
	defer k.mu.Unlock()
	now := k.advance()
	before := k.queues
	k.queues = queues{at: now, by: map[string]plan.Queue{}}
	for name, s := range c.Services() {
		if s.MetricIn() == "" && !isProjectWorker(c, s) {
			continue
		}
		last := before.by[name]
		if now.Sub(before.at) > clientsStale {
			last.IdleSince = time.Time{}
		}
		length, known := k.demand.queueLength(now, name)
		q := plan.Queue{Length: length}
		switch {
		case !known && s.MetricIn() != "":
			q.UnknownSince = cmp.Or(last.UnknownSince, now)
		case length == 0 && k.cpuIdle(now, c, s):
			q.IdleSince = cmp.Or(last.IdleSince, now)
		}
		k.queues.by[name] = q
	}
	return k.queues.by
}

// isProjectWorker reports whether a service may be running jobs that its project's sleep would interrupt.
func isProjectWorker(c state.Cluster, s state.Service) bool {
	if s.Project == "" || s.WakesByRequest() || s.Database != nil || s.Once() {
		return false
	}
	p, _ := c.Projects.Get(s.Project)
	return p.Idle > 0 && !c.Asleep(s.Name)
}

// queueLength returns the highest value of a service's metric in the hosts' recent reports.
func (k *clients) queueLength(now time.Time, service string) (length float64, known bool) {
	for _, all := range k.heard {
		newest := &all[len(all)-1]
		if value, ok := newest.Own[state.MetricKey(service)]; ok && now.Sub(newest.at) <= clientsStale {
			length = max(length, value)
			known = true
		}
	}
	return length, known
}

// cpuIdle reports whether every active instance of a service has a recent sample that shows no work.
func (k *Collector) cpuIdle(now time.Time, c state.Cluster, s state.Service) bool {
	threshold := min(idleCores, cmp.Or(idleOfLimit*s.Container.Resources.CPULimit, idleCores))
	for i := range c.Replicas(s.Name) {
		if !i.Active() || c.OnLostHost(i) {
			continue
		}
		if sample := k.latest[i.ID]; now.Sub(sample.At) > clientsStale || sample.CPUCores > threshold || sample.Jobs > 0 {
			return false
		}
	}
	return true
}

// queuePart is customMetric for a metric that is read in another service. The entire value is the
// part of the host that reads it.
func (k *clients) queuePart(now time.Time, c state.Cluster, s state.Service, host string) (length float64, known bool) {
	if source, found := c.MetricSource(s); found && host != "" && source.Host != host {
		return 0, true
	}
	return k.queueLength(now, s.Name)
}
