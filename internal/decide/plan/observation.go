package plan

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

const (
	// reportOverdue is the silence after which a host counts as unobserved. Hosts report every second.
	reportOverdue = 3 * time.Second
	// roundInterval is the longest regular time between rounds. A leader that takes twice as long has stalled.
	roundInterval = time.Second
	// maxGaps is the number of gaps that are recorded separately.
	maxGaps = 64
)

// gap is a period in which nothing could be observed.
type gap struct{ from, to time.Time }

// gaps is a list of disjoint gaps, oldest first.
type gaps []gap

// with returns a copy that includes a later gap. Beyond maxGaps, the two oldest are merged.
func (all gaps) with(g gap) gaps {
	all = slices.Clone(all)
	if last := len(all) - 1; last >= 0 && !g.from.After(all[last].to) {
		all[last].to = g.to
		return all
	}
	if len(all) == maxGaps {
		all[1].from = all[0].from
		all = all[1:]
	}
	return append(all, g)
}

// after returns when a period ends if the gaps do not count toward it.
func (all gaps) after(start time.Time, period time.Duration) time.Time {
	end := start.Add(period)
	for _, g := range all {
		if g.to.After(start) && g.from.Before(end) {
			end = end.Add(g.to.Sub(later(g.from, start)))
		}
	}
	return end
}

// Observation records when a leader could not observe the hosts. The zero value has no gaps.
type Observation struct {
	// began and at are the times of the first and the latest round.
	began, at time.Time
	// resumed is when the latest gap of any host ended.
	resumed time.Time
	// interrupted is when the leader last noticed the start of a gap.
	interrupted time.Time
	// stalls are the periods in which the leader itself did not run.
	stalls gaps
	hosts  map[string]hostObservation
}

type hostObservation struct {
	// seen is the time of the last report with a working Docker.
	seen time.Time
	// gaps starts with all time before the leader's first round.
	gaps gaps
	// obstacle is why the host cannot be observed now, or "".
	obstacle string
}

// With returns the observation extended to the round of v.
func (o Observation) With(v View) Observation {
	switch pause := v.Now.Sub(o.at); {
	case o.at.IsZero(), pause < -roundInterval:
		o = Observation{began: v.Now, resumed: v.Now}
	case pause > 2*roundInterval:
		o.stalls = o.stalls.with(gap{o.at.Add(roundInterval), v.Now})
	}
	hosts := make(map[string]hostObservation, len(v.Contact))
	for name, contact := range v.Contact {
		h, known := o.hosts[name]
		if !known {
			h = hostObservation{seen: contact, gaps: gaps{{to: contact}}}
		}
		switch {
		case v.Now.Sub(contact) >= reportOverdue:
			h.obstacle = "it does not report"
		case v.NoEngine[name] != "":
			h.obstacle = v.NoEngine[name]
		case h.obstacle != "", contact.Sub(h.seen) >= reportOverdue:
			h = hostObservation{seen: contact, gaps: h.gaps.with(gap{h.seen, contact})}
			o.resumed = v.Now
		default:
			h.seen = contact
		}
		if h.obstacle != "" && o.hosts[name].obstacle == "" {
			o.interrupted = v.Now
		}
		hosts[name] = h
	}
	o.at = v.Now
	o.hosts = hosts
	return o
}

// monitoredAt returns when a host will have been observed for a period since start. After a gap, the
// host also gets time to report what has happened meanwhile.
func (o Observation) monitoredAt(host string, start time.Time, period time.Duration) time.Time {
	all := o.hosts[host].gaps
	end := all.after(start, period)
	if len(all) > 0 {
		end = later(end, all[len(all)-1].to.Add(min(period, reportOverdue)))
	}
	return end
}

// missedSince returns for how long this leader has been without sight of a host since a time. That
// excludes the time before its first round.
func (o Observation) missedSince(host string, start time.Time) (missed time.Duration) {
	start = later(start, o.began)
	for _, g := range o.hosts[host].gaps {
		if g.to.After(start) {
			missed += g.to.Sub(later(g.from, start))
		}
	}
	return missed
}

// obstacle returns why an instance of a service cannot be observed now, or "".
func (o Observation) obstacle(c state.Cluster, service string) string {
	for i := range c.Replicas(service) {
		if why := o.hosts[i.Host].obstacle; why != "" && i.Phase == state.Ready && !c.OnLostHost(i) {
			return i.Name + " cannot be monitored on host " + i.Host + ": " + why
		}
	}
	return ""
}
