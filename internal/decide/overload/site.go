// Package overload decides how many of a site's requests the hosts may have in its instances.
//
// Each nginx counts its requests and enforces the result, and one daemon applies this rule to the sum of all
// hosts' counts. docs/traffic/routing.md states the rule, and lbconfig/testdata/sim plays it against a plain nginx.
package overload

import (
	"maps"
	"slices"
	"sort"
)

const (
	// most is the fraction of requests from which they count as late, or their clients as giving up.
	most = 0.6
	// aim is the fraction of a tolerated delay that a limit aims at.
	aim = 0.8
	// rise and fall are the factors by which a value counts as higher and as lower.
	rise, fall = 1.25, 0.7
	// several is a number of requests, or of the gaps between them, that chance does not explain.
	several = 10
	// noDelay is a delay in seconds that is too short to show a queue.
	noDelay = 0.1
	// stuck is the seconds without a request after which earlier ones say nothing about now.
	stuck = 3
	// calm is the seconds without a late or held request after which the limits end.
	calm = 5
	// past is the seconds for which the levels and a silent host are remembered. It is nginx's read timeout.
	past = 60
)

// Site has what the rule remembers of a site. The zero value is ready for use.
type Site struct {
	hosts   map[string]*host
	history []moment
	crowd   crowd
	full    full
	// troubledAt is the time of the latest late or held request.
	troubledAt float64
}

// moment counts the heavy requests that are open, and those that have ended so far.
type moment struct{ at, open, ended float64 }

// step is the input of both limits.
type step struct {
	// now is in seconds, and elapsed the time since any host's previous report.
	now, elapsed float64
	// Report is the new report of one host.
	Report
	total   load
	history []moment
}

// before returns the moment at which a request was sent that has taken some seconds.
func (s step) before(seconds float64) moment {
	n := sort.Search(len(s.history), func(n int) bool { return s.history[n].at >= s.now-seconds })
	return s.history[min(n, len(s.history)-1)]
}

// Decide records a host's report, and returns that host's limits. now is the positive seconds of a monotonic clock.
func (s *Site) Decide(now float64, name string, r Report) Limits {
	h, isKnown := s.hosts[name]
	isNew := !isKnown || now-h.at > calm
	in := s.record(now, name, r)
	total := in.total.all()
	if isNew && !s.isTroubled(now) {
		s.inherit(in)
	}
	s.crowd.decide(in)
	s.full.decide(in, &s.crowd)
	if (in.all().Late > 0 && (s.crowd.value > 0 || max(s.crowd.late, s.full.late) > most)) || total.Held > 0 {
		s.troubledAt = now
	}
	if !s.isTroubled(now) {
		s.crowd, s.full = crowd{late: s.crowd.late}, full{late: s.full.late}
		return Limits{}
	}
	limits := Limits{
		All:      share(s.full.value, r.all(), total, in.total.hosts),
		Heavy:    share(s.crowd.value, r.Heavy, in.total.Heavy, in.total.hosts),
		Troubled: true,
	}
	if s.full.value > 0 {
		limits.Patience, limits.Trial = s.full.order()
	} else if s.crowd.value > 0 {
		limits.Patience = s.crowd.clients.patienceLimit()
	}
	return limits
}

// inherit continues the limits that another daemon has set. Ending them would flood the instances with the held requests.
func (s *Site) inherit(in step) {
	if in.LimitsHeavy {
		s.crowd.value, s.crowd.others.at, s.crowd.heavy.at = in.Heavy.Open+1, in.now, in.now
	}
	if in.LimitsAll {
		s.full.value, s.full.capacity = in.all().Open+1, in.all().Open/fullTolerance
	}
}

func (s *Site) isTroubled(now float64) bool { return s.troubledAt > 0 && now-s.troubledAt < calm }

// IsIdle reports whether the site has nothing left that is worth remembering.
func (s *Site) IsIdle(now float64) bool {
	return len(s.history) == 0 || now-s.history[len(s.history)-1].at > past
}

func (s *Site) record(now float64, name string, r Report) step {
	if s.IsIdle(now) {
		*s = Site{hosts: map[string]*host{}, history: []moment{{at: now}}}
	}
	maps.DeleteFunc(s.hosts, func(_ string, h *host) bool { return now-h.at > past })
	if s.hosts[name] == nil {
		s.hosts[name] = &host{}
	}
	s.hosts[name].record(now, r, s.isTroubled(now))
	total, last := sum(s.hosts, now), s.history[len(s.history)-1]
	s.history = slices.DeleteFunc(s.history, func(m moment) bool { return now-m.at > past })
	s.history = append(s.history, moment{now, total.Heavy.Open, last.ended + r.Heavy.Answered + r.Heavy.Left})
	if r.Seconds > fresh {
		// What has happened in a calm period says nothing about now.
		r = Report{}
	}
	return step{now: now, elapsed: min(now-last.at, fresh), Report: r, total: total, history: s.history}
}
