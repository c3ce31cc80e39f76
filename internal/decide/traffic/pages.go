package traffic

import (
	"maps"
	"path"
	"slices"
	"time"

	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// A release can serve no pages without a single 5xx response: it may reject its hostname with 400, or redirect
// every request to itself. One route that stops serving is an ordinary change, so only all routes together count.

const (
	// leastLost is the number of routes that must have stopped serving, unless the front page is rejected.
	leastLost = 2
	frontPage = "GET /"
)

// isPage reports whether a response has the content that its client asked for.
func isPage(status int) bool {
	return status < 300 || status == 304
}

// demandsLogin reports whether a status is also what a healthy site returns after it has ended all sessions.
func demandsLogin(status int) bool {
	return status < 400 || status == 401 || status == 403
}

// addOutcome records whether a response was a page. A 5xx response is left to the other rules.
func (w *window) addOutcome(r response) {
	if (accesslog.Attempt{Status: r.status}).Error() || w.outcomes.isSaturated(r.at) {
		return
	}
	r.failed = !isPage(r.status)
	w.outcomes = appendBounded(w.outcomes, r, windowSize)
	w.hasServed = w.hasServed || !r.failed
}

// pageLoss is the evidence on the routes that the old version served and the new one has not.
type pageLoss struct {
	// lost counts those routes, and rejected those whose status a login would not change. serving counts the
	// routes that the new version has served.
	lost, rejected, serving int
	isFrontRejected         bool
	// isHealthServed is set if the new version has served the health check's path, which does not count in serving.
	isHealthServed bool
	before         RouteTally
	after          responses
	// affectsClients is set if the responses of any of those routes show more than one client's bad input.
	affectsClients bool
}

func (k comparison) pageLoss() (l pageLoss) {
	for _, key := range slices.Sorted(maps.Keys(k.site)) {
		h := k.site[key]
		w := h.of(k.fresh)
		switch {
		case isFile(key):
			continue
		case w.hasServed && k.isHealthCheck(key):
			l.isHealthServed = true
			continue
		case w.hasServed:
			l.serving++
			continue
		}
		after := w.outcomes.where(func(r response) bool { return !r.at.Before(k.since) })
		before := h.of(k.old).outcomes
		pages := before.where(succeeded)
		if len(after) == 0 || !isNearlyAll(pages, before) || !before.endWith(1, succeeded) {
			continue
		}
		l.lost++
		if !demandsLogin(after[len(after)-1].status) {
			l.rejected++
			l.isFrontRejected = l.isFrontRejected || key == frontPage
		}
		l.before = RouteTally{l.before.Failed + len(before) - len(pages), l.before.Of + len(before)}
		l.after = append(l.after, after...)
		l.affectsClients = l.affectsClients || k.affectsClients(h, after)
	}
	slices.SortStableFunc(l.after, func(a, b response) int { return a.at.Compare(b.at) })
	return l
}

// isFile reports whether a route is that of a static file, which may work although the application does not.
func isFile(key string) bool {
	return slices.Contains([]string{
		".avif", ".css", ".gif", ".ico", ".jpeg", ".jpg", ".js", ".map", ".mjs", ".pdf", ".png", ".svg", ".ttf", ".txt", ".wasm",
		".webmanifest", ".webp", ".woff", ".woff2", ".xml",
	}, path.Ext(key))
}

func (k comparison) isHealthCheck(key string) bool {
	return len(k.healthPath) > 1 && key == string(AppendRoute(nil, []byte("GET"), []byte(k.healthPath)))
}

// isComplete reports whether the site has stopped serving pages.
func (l pageLoss) isComplete() bool {
	if l.lost < leastLost && !l.isFrontRejected {
		return false
	}
	// That path may be the login page.
	if l.rejected == 0 && l.isHealthServed {
		return false
	}
	return l.serving == 0 || float64(l.rejected) >= nearlyAll*float64(l.rejected+l.serving)
}

// judgePages fills in the evidence that the new version serves no pages, and reports whether it amounts to a finding.
func (k comparison) judgePages(f *Finding) bool {
	l := k.pageLoss()
	if !l.isComplete() {
		return false
	}
	last := l.after[len(l.after)-1]
	f.Routes, f.Status, f.Last = l.lost, last.status, last.at
	f.Before, f.After = l.before, RouteTally{len(l.after), len(l.after)}
	p := chance(f.Before, f.After)
	lasting := len(l.after) >= leastFailures && f.Last.Sub(l.after[0].at) >= persistence
	f.Isolated = true
	f.Broken = lasting && l.affectsClients && p <= brokenChance
	f.Certain = f.Broken && p <= certainChance
	return p <= suspectChance
}

// isSaturated reports whether a window has taken perSecond responses in the second of a time.
func (all responses) isSaturated(at time.Time) bool {
	return len(all) >= perSecond && all[len(all)-perSecond].at.Unix() == at.Unix()
}
