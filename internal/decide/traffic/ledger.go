package traffic

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

const (
	// maxRoutes is the number of a service's routes above which only the busier half is retained.
	// A route without a request for staleAfter is dropped first.
	maxRoutes  = 256
	staleAfter = 7 * 24 * time.Hour
	// maxVersions is the number of windows per route.
	maxVersions = 4
	// A window holds windowSize responses and takes perSecond of them, so it spans more than persistence.
	windowSize, perSecond = 40, 2
	// streak is the number of equal outcomes in a row that show that a route works, or has stopped working.
	streak = 3
	// noticeLag is how long an outage may have caused failures before it was noticed.
	noticeLag = time.Minute
)

type response struct {
	at       time.Time
	instance string
	client   uint32
	status   int
	failed   bool
}

// responses are sorted by time.
type responses []response

func (all responses) where(keep func(response) bool) responses {
	return slices.DeleteFunc(slices.Clone(all), func(r response) bool { return !keep(r) })
}

func failed(r response) bool    { return r.failed }
func succeeded(r response) bool { return !r.failed }

// endWith reports whether the last n responses all have an outcome.
func (all responses) endWith(n int, outcome func(response) bool) bool {
	return len(all) >= n && !slices.ContainsFunc(all[len(all)-n:], func(r response) bool { return !outcome(r) })
}

// window holds the latest responses of one version to one route.
type window struct {
	version   version
	responses responses
	// worked is set once the version has served the route. Later failures are not due to its release.
	worked bool
	// outcomes holds the responses below 500, in which everything but a page has failed. hasServed is set
	// once one was a page.
	outcomes  responses
	hasServed bool
}

// history is the record of one route.
type history struct {
	// windows has the most recently used window last.
	windows     []window
	samples     int
	first, last time.Time
	// clients holds the first leastClients for which the route worked. A flood cannot displace them.
	clients []uint32
}

func (h *history) of(v version) window {
	for _, w := range h.windows {
		if w.version == v {
			return w
		}
	}
	return window{version: v}
}

func (h *history) add(v version, r response) {
	w := h.of(v)
	w.addOutcome(r)
	// A 4xx response shows neither that a route works nor that it fails.
	if !isRejection(r.status) {
		h.samples++
		h.last = r.at
		if !r.failed && len(h.clients) < leastClients && !slices.Contains(h.clients, r.client) {
			h.clients = append(h.clients, r.client)
		}
		if !w.responses.isSaturated(r.at) {
			w.responses = appendBounded(w.responses, r, windowSize)
			w.worked = w.worked || w.responses.endWith(streak, succeeded)
		}
	}
	others := slices.DeleteFunc(h.windows, func(w window) bool { return w.version == v })
	h.windows = appendBounded(others, w, maxVersions)
}

// appendBounded appends an element, and drops the first one if there would be more than limit.
func appendBounded[E response | window](all []E, e E, limit int) []E {
	return append(slices.Delete(all, 0, max(0, len(all)+1-limit)), e)
}

// site maps route to its history.
type site map[string]*history

func (s site) prune(now time.Time) {
	if len(s) <= maxRoutes {
		return
	}
	maps.DeleteFunc(s, func(_ string, h *history) bool { return now.Sub(h.last) > staleAfter })
	busiest := slices.SortedFunc(maps.Keys(s), func(a, b string) int {
		return cmp.Or(cmp.Compare(s[b].samples, s[a].samples), s[b].last.Compare(s[a].last), cmp.Compare(a, b))
	})
	for _, route := range busiest[min(len(busiest), maxRoutes/2):] {
		delete(s, route)
	}
}

// excuse drops the failures after a time from the versions under suspicion.
func (s site) excuse(since time.Time) {
	isExcused := func(r response) bool { return r.failed && r.at.After(since) }
	for _, h := range s {
		for n, w := range h.windows {
			if !w.worked {
				h.windows[n].responses = slices.DeleteFunc(w.responses, isExcused)
			}
			if !w.hasServed {
				h.windows[n].outcomes = slices.DeleteFunc(w.outcomes, isExcused)
			}
		}
	}
}

// hasSuspects reports whether a route has failed on a version on which it has not worked yet.
func (s site) hasSuspects() bool {
	for _, h := range s {
		for _, w := range h.windows {
			hasFailed := !w.worked && slices.ContainsFunc(w.responses, failed)
			if hasFailed || (!w.hasServed && len(w.outcomes) > 0) {
				return true
			}
		}
	}
	return false
}

// Ledger holds the recent responses to each site's busiest routes. The zero value is empty.
type Ledger struct {
	sites  map[string]site
	unread map[string][]delivery
}

// delivery is one service's part of a report.
type delivery struct {
	at     time.Time
	routes map[string][]RouteSample
}

// Add queues a host's report for the next Look.
func (l *Ledger) Add(now time.Time, r RouteReport) {
	if l.sites == nil {
		l.sites = map[string]site{}
		l.unread = map[string][]delivery{}
	}
	for name, routes := range r {
		l.unread[name] = append(l.unread[name], delivery{now, routes})
		if l.sites[name] == nil {
			l.sites[name] = site{}
		}
	}
}

// Look records the queued reports, and returns the findings sorted by service and route. impaired
// reports whether a host has failed or has no CPU left, which excuses missing responses.
func (l *Ledger) Look(c state.Cluster, now time.Time, impaired func(host string) bool) (all []Finding) {
	for _, name := range slices.Sorted(maps.Keys(l.sites)) {
		if s, _ := c.Service(name); s.Ingress == nil || s.Ingress.Health.IgnoreErrors {
			delete(l.sites, name)
			continue
		}
		s := l.sites[name]
		if unread := l.unread[name]; len(unread) > 0 {
			s.record(c.For(name), name, unread, impaired)
			s.prune(now)
		}
		if !s.hasSuspects() {
			continue
		}
		project := c.For(name)
		if hasOutage(project, name) {
			s.excuse(now.Add(-noticeLag))
		}
		all = append(all, s.findings(project, name)...)
	}
	clear(l.unread)
	return all
}

func (s site) record(c state.Cluster, name string, unread []delivery, impaired func(host string) bool) {
	dependencies, uniform := runningDependencies(c, name)
	if !uniform {
		return
	}
	for _, d := range unread {
		for route, samples := range d.routes {
			for _, sample := range samples {
				i, known := c.Instances.Get(sample.Instance)
				a := accesslog.Attempt{Status: sample.Status}
				// The paths that a scanner guesses take no space.
				isGuess := isRejection(a.Status) && s[route] == nil
				if !known || isGuess || (a.Unanswered() && impaired(i.Host)) {
					continue
				}
				if s[route] == nil {
					s[route] = &history{first: d.at}
				}
				s[route].add(version{i.Revision, dependencies}, response{d.at, i.ID, sample.Client, a.Status, a.Error()})
			}
		}
	}
}
