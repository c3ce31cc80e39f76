package avoid

import (
	"math"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// The tests and their constants are described in avoid.lua.
const (
	limit, trialLimit         = 15, 11
	brokenFraction, usualRate = 0.5, 0.01
	lateFactor, lateExcess    = 5, 500 * time.Millisecond
	memory                    = 5 * time.Minute

	// sharedFraction is the siblings' fraction of bad requests at which the cause counts as shared. It is
	// lower than brokenFraction, because a bad route that moves to the siblings is only a part of their requests.
	sharedFraction = 0.25
	// boundClients is the number of clients that must have bad requests if the site binds clients.
	boundClients = 3
	// An instance is stuck if it has not responded for stuckAfter, and its siblings stuckResponses times.
	stuckAfter, stuckResponses = 3 * time.Second, 20
	// testsToPass is the number of consecutive good responses with which an instance returns.
	testsToPass = 2
	// pause is the time until a site that binds clients tests an instance, and until overloaded siblings
	// get its requests again.
	pause = 10 * time.Second
	// settling is the time in which a change of routes takes effect.
	settling = 1500 * time.Millisecond
)

// server identifies an instance in nginx's configuration.
type server struct{ name, address string }

func serverOf(s lbconfig.Server) server { return server{s.Instance, s.Address} }

// observation is an instance's traffic since the previous observation.
type observation struct {
	id       string
	counts   accesslog.Counts
	inFlight int
}

// record is the evidence on one instance.
type record struct {
	observation
	trial bool
	// latency is the median of the latest successful responses, or 0 if there were none.
	latency time.Duration
	// good and bad count the requests of the latest observation. badLately is the fraction of bad
	// requests among about the last 16, like failedLately and slowLately.
	good, bad                           int
	badLately, failedLately, slowLately float64
	symptom                             state.Symptom
	// respondedAt is the time of the last response, and siteResponses the site's total at that time.
	respondedAt   time.Time
	siteResponses uint64
	// stuck is the number of requests in flight that have been counted as bad.
	stuck  int
	series series
	suspicion
}

// suspicion is the part of a record that an acquittal clears.
type suspicion struct {
	score    float64
	evidence state.Avoidance
	clients  []uint32
	// since is the start of the first avoidance, or zero.
	since, struckAt time.Time
	// out is set while the routes avoid the instance, which they have done since outAt.
	out   bool
	outAt time.Time
	// neededUntil is the time before which the siblings cannot do without the instance.
	neededUntil time.Time
	passed      int
	// flaky is set if the instance was avoided for its series of errors.
	flaky bool
	// usual is the siblings' latency and rate the site's requests per second, when the avoidance started.
	usual time.Duration
	rate  float64
}

// judge compares the instances of one site. The zero value has no evidence.
type judge struct {
	records   map[server]*record
	now       time.Time
	bound     bool
	responses uint64
	rate      float64
	// hasRate is false after the first observation, which may cover all the time that the daemon was down.
	// Its rate would make the tests of an avoided instance minutes apart.
	hasRate bool
}

// observe updates the evidence, and decides which instances to avoid.
func (j *judge) observe(now time.Time, site lbconfig.Site, seen map[server]observation) {
	var all []*record
	var sent uint64
	var total accesslog.Counts
	records := map[server]*record{}
	for _, s := range slices.Concat(site.Servers, site.Reserve) {
		o, known := seen[serverOf(s)]
		if !known {
			continue
		}
		r := j.records[serverOf(s)]
		if r == nil || r.id != o.id {
			r = &record{respondedAt: now, siteResponses: j.responses}
		}
		r.observation = o
		r.trial = s.Trial
		if o.counts.Requests > 2*o.counts.Errors {
			r.latency = o.counts.Percentile(0.5)
		}
		sent += o.counts.Sent()
		j.responses += o.counts.Requests
		total.Requests += o.counts.Requests
		total.Errors += o.counts.Errors
		records[serverOf(s)] = r
		all = append(all, r)
	}
	j.rate = float64(sent) / min(max(now.Sub(j.now).Seconds(), 0.1), 1)
	j.records = records
	j.hasRate = !j.now.IsZero()
	j.now = now
	j.bound = site.Ingress.BindsClients()

	for n, r := range all {
		j.classify(r, usualLatency(siblings(all, n)))
	}
	for n, r := range all {
		if !j.bound && r.series.add(r.counts, total) && r.since.IsZero() {
			r.suspicion = suspicion{flaky: true, struckAt: now}
			r.evidence.Hurt = int(r.series.errors) - r.bad
			r.series = series{}
		}
		if r.bad > 0 || r.score > 0 {
			j.decide(r, siblings(all, n))
		}
	}
}

// siblings returns up to eight records other than the nth.
func siblings(all []*record, n int) (others []*record) {
	for k := 1; k < len(all) && k <= 8; k++ {
		others = append(others, all[(n+k)%len(all)])
	}
	return others
}

// usualLatency returns the mean latency of the instances in service, or 0 if it is unknown.
func usualLatency(all []*record) time.Duration {
	var sum, n time.Duration
	for _, r := range all {
		if !r.out && r.latency > 0 {
			sum += r.latency
			n++
		}
	}
	return sum / max(1, n)
}

// baseline returns the mean fraction of bad requests in the better half of the siblings, or 1 if there are none.
func baseline(siblings []*record) float64 {
	if len(siblings) == 0 {
		return 1
	}
	var fractions []float64
	for _, r := range siblings {
		fractions = append(fractions, max(r.badLately, float64(r.bad)/float64(r.good+r.bad+1)))
	}
	slices.Sort(fractions)
	better := fractions[:max(1, len(fractions)/2)]
	sum := 0.0
	for _, f := range better {
		sum += f
	}
	return sum / float64(len(better))
}

// classify counts the good and the bad requests of the latest observation.
func (j *judge) classify(r *record, usual time.Duration) {
	requests := int(r.counts.Requests)
	failed := int(r.counts.Errors)
	slow := 0
	hung := 0
	if usual > 0 {
		late := lateFactor*usual + lateExcess
		slow = countAbove(r.counts.Buckets, late)
		hung = max(countAbove(r.counts.Abandoned, late), j.newlyStuck(r, late))
	}
	r.good = requests - max(failed, slow)
	r.slowLately = lately(r.slowLately, max(0, slow-failed), requests)
	r.failedLately = lately(r.failedLately, failed, requests)
	if r.good > 0 {
		// The instance can be quick, so the others are reports or long polls.
		slow = 0
		hung = 0
	}
	r.bad = max(failed, slow) + hung
	switch {
	case failed > 0 && r.failedLately >= r.slowLately:
		// A release has more time for a slow start than for errors, so stray errors must not replace that symptom.
		r.symptom = state.SymptomErrors
	case failed+slow > 0:
		r.symptom = state.SymptomSlow
	case hung > 0:
		r.symptom = state.SymptomHangs
	}
	r.badLately = lately(r.badLately, r.bad, r.good+r.bad)
}

// lately updates a fraction of about the last 16 requests with some of a number of new requests.
func lately(fraction float64, some, of int) float64 {
	kept := math.Pow(15.0/16, float64(of))
	return kept*fraction + (1-kept)*float64(some)/float64(max(1, of))
}

// countAbove sums the buckets that start at d or later.
func countAbove(buckets []uint64, d time.Duration) (sum int) {
	for n, k := range buckets {
		if k > 0 && n > 0 && accesslog.Bound(n-1) >= d {
			sum += int(k)
		}
	}
	return sum
}

// newlyStuck returns the number of requests that hang on an instance and have not been counted. The
// log has them only once their clients or nginx give up.
func (j *judge) newlyStuck(r *record, late time.Duration) int {
	if r.counts.Requests > 0 || r.inFlight == 0 {
		r.respondedAt = j.now
		r.siteResponses = j.responses
		r.stuck = 0
		return 0
	}
	if j.now.Sub(r.respondedAt) < max(late, stuckAfter) || j.responses-r.siteResponses < stuckResponses {
		return 0
	}
	more := max(0, r.inFlight-r.stuck)
	r.stuck = r.inFlight
	return more
}

// decide updates an instance's score, and takes the instance out or puts it back.
func (j *judge) decide(r *record, siblings []*record) {
	if j.now.Sub(r.struckAt) > memory {
		r.suspicion = suspicion{}
	}
	most := float64(limit)
	if r.trial {
		most = trialLimit
	}
	others := baseline(siblings)
	worth := 1.0
	if r.flaky {
		worth = flakyWorth
	}
	r.score = min(most, r.score+float64(r.bad)*math.Log(brokenFraction/max(usualRate, others))-worth*float64(r.good))
	if r.flaky && r.since.IsZero() && r.bad > 0 {
		r.score = most
	}
	if others >= sharedFraction || r.score <= 0 {
		r.suspicion = suspicion{}
		return
	}
	r.passed += r.good
	if r.bad > 0 {
		j.strike(r, most)
	}

	proven := r.bad > 0 && r.score >= most && (!j.bound || len(r.clients) >= boundClients)
	spare := slices.ContainsFunc(siblings, func(other *record) bool { return !other.out }) && !j.now.Before(r.neededUntil)
	switch {
	case r.out && r.usual > 0 && usualLatency(siblings) > 2*r.usual+lateExcess:
		r.out = false
		r.neededUntil = j.now.Add(pause)
	case r.out:
		testDue := j.bound && j.now.Sub(r.outAt) >= pause
		r.out = r.passed < testsToPass && !testDue
	case proven && spare && j.hasRate:
		if r.since.IsZero() {
			r.since = j.now
			r.usual = usualLatency(siblings)
		}
		r.out = true
		r.outAt = j.now
		r.rate = j.rate
	}
}

// strike records the bad requests of the latest observation. They prolong an avoidance only if the score
// has reached most again, which a stray error of a recovering instance does not achieve.
//
// Tests are seconds apart, so one of the site's usual errors often hits an instance that is still out. A
// strike therefore counts only once the next strike has confirmed it, with no good response in between.
func (j *judge) strike(r *record, most float64) {
	if !r.since.IsZero() && r.symptom == state.SymptomErrors && r.evidence.Symptom != r.symptom {
		// The time for which the instance was slow is no time of errors.
		r.since, r.evidence.Lasted = j.now, 0
	}
	isConfirmed := r.score >= most && (r.flaky || r.passed == r.good)
	if lasted := r.struckAt.Sub(r.since); !r.since.IsZero() && lasted > settling && isConfirmed {
		r.evidence.Lasted = lasted
	}
	r.passed = 0
	r.struckAt = j.now
	r.evidence.Symptom = r.symptom
	r.evidence.Hurt += r.bad
	clients := r.counts.FailedClients
	if r.symptom == state.SymptomSlow {
		clients = r.counts.Clients // no response was quick
	}
	r.clients = withClients(r.clients, clients)
}

// withClients adds clients to a set of at most boundClients.
func withClients(set, clients []uint32) []uint32 {
	for _, client := range clients {
		if len(set) < boundClients && !slices.Contains(set, client) {
			set = append(set, client)
		}
	}
	return set
}

// avoided returns the evidence by instance ID. An instance that has just returned may fail again.
func (j *judge) avoided() map[string]state.Avoidance {
	all := map[string]state.Avoidance{}
	for _, r := range j.records {
		if r.out || (!r.since.IsZero() && j.now.Sub(r.struckAt) < 2*pause) {
			all[r.id] = r.evidence
		}
	}
	return all
}
