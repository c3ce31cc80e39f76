package traffic

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

const (
	// nearlyAll is the fraction of requests that must have succeeded before a release, and fail since.
	nearlyAll = 0.8
	// A route is broken after leastFailures from leastClients, over at least persistence. Bursts and
	// cold starts are shorter.
	leastFailures, leastClients = 5, 3
	persistence                 = 10 * time.Second
	// These are the highest probabilities of a coincidence for a finding, for Broken and for Certain.
	suspectChance, brokenChance, certainChance = 0.2, 0.005, 0.00005
)

// Finding is a route that worked before a release and has nearly always failed since, if only once.
type Finding struct {
	Service string `json:"service"`
	// Route is redacted.
	Route string `json:"route"`
	// Routes and Status replace Route if the site has stopped serving pages without errors. They are the number of
	// routes that show it, and their latest status.
	Routes int `json:"routes,omitempty"`
	Status int `json:"status,omitempty"`
	// Revision introduced the failing version, and Good is the healthy revision before it.
	Revision uint64     `json:"revision"`
	Good     uint64     `json:"good"`
	Before   RouteTally `json:"before"`
	After    RouteTally `json:"after"`
	// Last is the time of the latest failure.
	Last time.Time `json:"last"`
	// Isolated is set if nothing hints at an outage or a sick instance: an instance that fails the route
	// serves other routes, and the old version's last response was good.
	Isolated bool `json:"isolated,omitempty"`
	// Broken is set if the evidence suffices for a problem, and Certain if it suffices for a rollback.
	Broken  bool `json:"broken,omitempty"`
	Certain bool `json:"certain,omitempty"`
}

// RouteTally counts sampled responses.
type RouteTally struct {
	Failed int `json:"failed"`
	Of     int `json:"of"`
}

// String describes the evidence.
func (f Finding) String() string {
	if f.Routes > 0 {
		return fmt.Sprintf("no pages are served: %d sampled requests got statuses such as %d, on routes where revision %d served %d of %d",
			f.After.Of, f.Status, f.Good, f.Before.Of-f.Before.Failed, f.Before.Of)
	}
	return fmt.Sprintf("%s failed %d of %d sampled requests, compared with %d of %d for revision %d",
		f.Route, f.After.Failed, f.After.Of, f.Before.Failed, f.Before.Of, f.Good)
}

// OnTrial reports whether the finding concerns an unfinished rollout of the service's project.
func (f Finding) OnTrial(ro state.Rollout) bool { return ro.Revision != 0 && ro.Good == f.Good }

// comparison compares two versions of a site.
type comparison struct {
	site       site
	old, fresh version
	// since is the time of the release, and ready the number of its ready instances.
	since time.Time
	ready int
	// healthPath is x-ingress.health.path.
	healthPath string
}

func (s site) findings(c state.Cluster, name string) (all []Finding) {
	good, change := lastChange(c, name)
	if good.Revision == 0 || change.Revision == 0 || change.AcceptErrors {
		return nil
	}
	k := comparison{site: s, old: versionIn(good.Spec, name), fresh: versionIn(c.Spec, name), since: change.At}
	k.healthPath = c.Spec.Services[name].Ingress.Health.Path
	for i := range c.Replicas(name) {
		if i.Phase == state.Ready && i.Revision == k.fresh.site {
			k.ready++
		}
	}
	for _, key := range slices.Sorted(maps.Keys(s)) {
		f := Finding{Service: name, Revision: change.Revision, Good: good.Revision}
		if k.judge(s[key], &f) {
			f.Route = RedactRoute(key)
			all = append(all, f)
		}
	}
	if f := (Finding{Service: name, Revision: change.Revision, Good: good.Revision}); k.judgePages(&f) {
		all = append(all, f)
	}
	return all
}

// judge fills in the evidence on a route, and reports whether it amounts to a finding.
func (k comparison) judge(h *history, f *Finding) bool {
	w := h.of(k.fresh)
	if w.worked || w.responses.endWith(2, succeeded) {
		return false
	}
	after := w.responses.where(func(r response) bool { return !r.at.Before(k.since) })
	failures := after.where(failed)
	if !isNearlyAll(failures, slices.Concat(after, k.newRejections(h, failures))) {
		return false
	}
	before := k.baseline(h)
	successes := before.where(succeeded)
	if !isNearlyAll(successes, before) || before.endWith(2, failed) {
		return false
	}
	f.Before = RouteTally{len(before) - len(successes), len(before)}
	f.After = RouteTally{len(failures), len(after)}
	f.Last = failures[len(failures)-1].at
	p := chance(f.Before, f.After)
	ordinary := len(failures) == 1 && f.Before.Failed > 0
	if p > suspectChance || ordinary || k.othersStoppedWorking(failures[0].at) {
		return false
	}
	instances := map[string]bool{}
	for _, r := range failures {
		instances[r.instance] = true
	}
	lasting := len(failures) >= leastFailures && f.Last.Sub(failures[0].at) >= persistence
	widespread := len(instances) >= min(2, k.ready) && k.affectsClients(h, failures)
	f.Isolated = before.endWith(1, succeeded) && k.servedSince(instances, f.Last.Add(-persistence/2))
	f.Broken = lasting && widespread && p <= brokenChance
	f.Certain = f.Broken && f.Isolated && p <= certainChance
	return true
}

// newRejections returns the 4xx responses of a route that used to have few. The stray errors of a retired route
// would otherwise be all of its responses. A client without errors counts once, so that a scanner hides no fault.
func (k comparison) newRejections(h *history, failures responses) (all responses) {
	rejected := func(r response) bool { return isRejection(r.status) }
	before := h.of(k.old).outcomes
	if float64(len(before.where(rejected))) > (1-nearlyAll)*float64(len(before)) {
		return nil
	}
	for _, r := range h.of(k.fresh).outcomes.where(rejected) {
		isSameClient := func(other response) bool { return other.client == r.client }
		if slices.ContainsFunc(failures, isSameClient) || !slices.ContainsFunc(all, isSameClient) {
			all = append(all, r)
		}
	}
	return all
}

func isNearlyAll(part, all responses) bool {
	return len(part) > 0 && float64(len(part)) >= nearlyAll*float64(len(all))
}

// baseline returns the responses of the old version, including those of the site's old instances after
// the release replaced their dependencies.
func (k comparison) baseline(h *history) responses {
	before := h.of(k.old).responses
	if between := (version{k.old.site, k.fresh.dependencies}); between != k.old && between != k.fresh {
		return slices.Concat(before, h.of(between).responses)
	}
	return before
}

// othersStoppedWorking reports whether a route that the new version has served is failing too, which
// points to an outage that no health check notices.
func (k comparison) othersStoppedWorking(since time.Time) bool {
	for _, h := range k.site {
		w := h.of(k.fresh)
		if w.worked && w.responses.endWith(streak, func(r response) bool { return r.failed && !r.at.Before(since) }) {
			return true
		}
	}
	return false
}

// servedSince reports whether one of the instances has served any route after a time.
func (k comparison) servedSince(instances map[string]bool, since time.Time) bool {
	served := func(r response) bool { return !r.failed && r.at.After(since) && instances[r.instance] }
	for _, h := range k.site {
		if slices.ContainsFunc(h.of(k.fresh).responses, served) {
			return true
		}
	}
	return false
}

// affectsClients reports whether a route fails for several clients, or for all of its established clients.
// A webhook has a single client, and so does a site behind a proxy that is not trusted.
func (k comparison) affectsClients(h *history, failures responses) bool {
	affected := map[uint32]bool{}
	for _, r := range failures {
		affected[r.client] = true
	}
	spared := slices.ContainsFunc(h.clients, func(client uint32) bool { return !affected[client] })
	return len(affected) >= leastClients || (h.first.Before(k.since) && !spared)
}

// chance returns the probability that the failures are divided this way if both versions are equally
// good. It is the dominant term of Fisher's exact test.
func chance(a, b RouteTally) float64 {
	ways := func(t RouteTally) (log float64) {
		for n := range t.Failed {
			log += math.Log(float64(t.Of-n) / float64(n+1))
		}
		return log
	}
	return math.Exp(ways(a) + ways(b) - ways(RouteTally{a.Failed + b.Failed, a.Of + b.Of}))
}
