package plan

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// Second holds one second of responses from the instances of one service definition.
// Seconds without requests are not recorded.
type Second struct {
	At time.Time
	// Definition is the instances' Revision.
	Definition string
	// Overloaded reports whether an instance's host had no CPU left, was silent or had no working Docker.
	Overloaded bool
	accesslog.Counts
}

// Overloaded reports whether the host has no CPU left, whatever uses it.
func (u HostUse) Overloaded() bool { return u.CPU >= nearlyFullCPU || u.Waiting >= mostWait }

// A release is judged more leniently than a canary: the operator did not request the test,
// the new instances are cold, and no old instances may be left to compare with.
const (
	// A regression must exceed both the old fraction of bad requests by a margin and
	// regressionFactor times that fraction.
	errorsMargin, slowMargin = 0.05, 0.25
	regressionFactor         = 2
	// A request is slow if it exceeds the old judgeQuantile latency by both slowFactor
	// and slowExcess.
	slowFactor = 3
	slowExcess = 250 * time.Millisecond
	// errorsPersist and slowPersists are how long a regression must last, in each of
	// regressionParts consecutive parts. Bursts and warm-ups are shorter.
	errorsPersist, slowPersists = 10 * time.Second, time.Minute
	regressionParts             = 5
	// provenZ and doubtZ are the significance, in standard deviations, at which a
	// release fails and at which its rollout is held.
	provenZ, doubtZ = 4.5, 2
	// A regression must have the significance lastingZ even without its worst burst or warm-up, because stray
	// bad requests in the other parts would otherwise make that look persistent.
	errorBurst, warmUp, lastingZ = 5 * time.Second, 45 * time.Second, 3
	// lastSeconds is the number of seconds that count as the latest.
	lastSeconds = 3
	// moreLoad is the growth of the request rate that explains slower responses.
	moreLoad = 1.5
)

// fraction is a number of bad requests among a total.
type fraction struct{ bad, of uint64 }

func (f fraction) rate() float64 { return float64(f.bad) / float64(max(1, f.of)) }

// symptom is a kind of bad request.
type symptom struct {
	// what completes "N of M requests".
	what     string
	count    func(Second) fraction
	margin   float64
	persists time.Duration
	burst    time.Duration
}

// errorSymptom counts 5xx responses. Missing responses on an overloaded host are ignored.
func errorSymptom() symptom {
	return symptom{what: "failed", margin: errorsMargin, persists: errorsPersist, burst: errorBurst, count: func(s Second) fraction {
		if s.Overloaded {
			return fraction{s.Errors - s.Unanswered, s.Requests - s.Unanswered}
		}
		return fraction{s.Errors, s.Requests}
	}}
}

// slowSymptom counts requests that take far longer than is usual for the old
// instances. Overloaded hosts are ignored.
func slowSymptom(old []Second, slowStart time.Duration) symptom {
	var all accesslog.Counts
	for _, s := range old {
		all.Absorb(accesslog.Counts{Buckets: s.Buckets, Fine: s.Fine, Abandoned: s.Abandoned})
	}
	within, bucket := slowFrom(all.Waited(judgeQuantile), slowFactor, slowExcess)
	what := "took longer than " + state.Brief(within)
	return symptom{what: what, margin: slowMargin, persists: slowPersists + slowStart, burst: warmUp, count: func(s Second) fraction {
		if s.Overloaded {
			return fraction{}
		}
		slow, of := slowOf(s.Counts, bucket)
		return fraction{slow, of}
	}}
}

func (y symptom) sum(seconds []Second) (f fraction) {
	for _, s := range seconds {
		more := y.count(s)
		f.bad, f.of = f.bad+more.bad, f.of+more.of
	}
	return f
}

// doubt describes how the latest responses of the new instances seem worse than the
// old instances' responses, or returns "" if they do not.
func (y symptom) doubt(old, fresh []Second) string {
	for _, n := range []int{lastSeconds, 2 * lastSeconds, 4 * lastSeconds} {
		latest := tail(fresh, n)
		// A regression that has ended raises no doubt.
		if y.sum(tail(latest, n/2+1)).bad == 0 {
			continue
		}
		if why := y.worse(old, latest, doubtZ); why != "" {
			return why
		}
	}
	return ""
}

// proof describes a significant regression that has persisted until now, or returns ""
// if there is none.
func (y symptom) proof(old, fresh []Second) string {
	least := y.sum(old).rate() + y.margin
	for n := regressionParts; n <= len(fresh); n++ {
		window := tail(fresh, n)
		persists := window[n-1].At.Sub(window[0].At) >= y.persists
		for part := 0; persists && part < regressionParts; part++ {
			persists = y.sum(window[part*n/regressionParts:(part+1)*n/regressionParts]).rate() > least
		}
		if !persists {
			continue
		}
		why := y.worse(old, window, provenZ)
		during := from(old, window[0].At)
		if why != "" && significance(y.withoutBurst(window), y.sum(old)) >= lastingZ && !hasOutage(during, errorSymptom().sum(old[:len(old)-len(during)]).rate()) {
			return why
		}
	}
	return ""
}

// withoutBurst sums a window except for the burst with the most bad requests.
func (y symptom) withoutBurst(window []Second) fraction {
	var worst fraction
	for n, first := range window {
		rest := window[n:]
		if f := y.sum(rest[:len(rest)-len(from(rest, first.At.Add(y.burst)))]); f.bad > worst.bad {
			worst = f
		}
	}
	all := y.sum(window)
	return fraction{all.bad - worst.bad, all.of - worst.of}
}

// worse describes by how much a window of new responses is worse than the old
// responses, or returns "" if the difference is small, may be chance, or has a cause
// that affected the old instances too.
func (y symptom) worse(old, window []Second, z float64) string {
	was := y.sum(old)
	is := y.sum(window)
	if is.bad < 2 || is.rate() <= max(was.rate()+y.margin, regressionFactor*was.rate()) || significance(is, was) < z {
		return ""
	}
	// An outage shows in the old instances' concurrent responses or, if it began as
	// they left, in their last responses.
	shared := [][]Second{from(old, window[0].At)}
	for n := 1; n <= lastSeconds; n++ {
		shared = append(shared, tail(old, n))
	}
	for _, seconds := range shared {
		if f := y.sum(seconds); regressionFactor*f.rate() >= is.rate() && (f.bad >= 2 || f.bad == f.of) {
			return ""
		}
	}
	if len(old) > 0 && old[0].Definition == assumedDefinition {
		return fmt.Sprintf("%d of %d requests %s (%s)", is.bad, is.of, y.what, percent(is.rate()))
	}
	return fmt.Sprintf("%d of %d requests %s (%s), compared with %d of %d (%s) for the previous revision",
		is.bad, is.of, y.what, percent(is.rate()), was.bad, was.of, percent(was.rate()))
}

// significance returns the number of standard deviations by which two fractions differ,
// as the square root of the G-test statistic. Unlike a z-test, it does not overstate a few
// bad requests in a small sample.
func significance(a, b fraction) float64 {
	likelihood := func(f fraction) (sum float64) {
		for _, n := range []uint64{f.bad, f.of - f.bad} {
			if n > 0 {
				sum += float64(n) * math.Log(float64(n)/float64(f.of))
			}
		}
		return sum
	}
	pooled := fraction{a.bad + b.bad, a.of + b.of}
	return math.Sqrt(max(0, 2*(likelihood(a)+likelihood(b)-likelihood(pooled))))
}

func tail(seconds []Second, n int) []Second { return seconds[max(0, len(seconds)-n):] }

// from returns the seconds that are not before at.
func from(seconds []Second, at time.Time) []Second {
	n, _ := slices.BinarySearchFunc(seconds, at, func(s Second, at time.Time) int { return s.At.Compare(at) })
	return seconds[n:]
}

// requestRate returns the requests per second.
func requestRate(seconds []Second) float64 {
	if len(seconds) == 0 {
		return 0
	}
	var sent uint64
	for _, s := range seconds {
		sent += s.Sent()
	}
	return float64(sent) / (1 + seconds[len(seconds)-1].At.Sub(seconds[0].At).Seconds())
}

// routePatience is how long each failure of a route holds a rollout for the next one, up to doubtFactor times.
const routePatience = 5 * time.Second

// judgeRoutes fails the release if it has broken a route, and reports whether it did. The first
// failures only hold the rollout.
func (r *round) judgeRoutes() bool {
	ro := r.Cluster.Rollout
	for _, f := range r.FailingRoutes {
		if ro.Back || !r.Cluster.Owns(f.Service) || !f.OnTrial(ro) || !f.Isolated {
			continue
		}
		suspects := routeSuspects(r.Cluster, f.Service)
		if len(suspects) == 0 {
			continue
		}
		newest, inUse, monitor := trialTimes(r.Cluster, suspects)
		why := f.Service + ": " + f.String()
		// A series of cold starts must not add up to a broken route.
		if f.Certain && f.Last.Sub(newest) >= errorsPersist {
			if strings.Contains(f.Route, "*") {
				why += "; supervisord logs nginx --service " + f.Service + " --level error shows the paths"
			}
			failForResponses(r.draft, suspects[0], why)
			return true
		}
		patience := time.Duration(min(f.After.Failed, doubtFactor)) * routePatience
		if r.elapsed(f.Last, patience) || r.elapsed(inUse, monitor+doubtFactor*errorsPersist) {
			continue
		}
		for _, s := range suspects {
			r.doubts[s.Name] = cmp.Or(r.doubts[s.Name], why)
		}
	}
	return false
}

// routeSuspects returns the services behind a site that the release changes, stateful services first.
func routeSuspects(c state.Cluster, site string) (suspects []state.Service) {
	good, _ := c.Releases.Get(state.ReleaseKey(c.Rollout.Good))
	for _, name := range append([]string{site}, behind(c.Spec, site)...) {
		if s := c.Spec.Services[name]; isJudged(c, s, good.Spec) {
			suspects = append(suspects, s)
		}
	}
	slices.SortStableFunc(suspects, func(a, b state.Service) int { return cmpBool(!a.Stateful, !b.Stateful) })
	return suspects
}
