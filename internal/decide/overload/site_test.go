package overload

import (
	"math"
	"math/rand/v2"
	"regexp"
	"testing"
)

// feed sends a report five times per second for some seconds, and returns the last limits.
func feed(s *Site, now *float64, seconds float64, r Report) (limits Limits) {
	r.Seconds, r.Instances = 0.2, 2
	for range int(seconds / r.Seconds) {
		*now += r.Seconds
		limits = s.Decide(*now, "a", r)
	}
	return limits
}

// responses returns the counts of n requests that arrive and are answered after some seconds. They usually take 0.1.
func responses(n, took, open float64) Counts {
	c := Counts{Open: open, Arrived: n, Answered: n, Timed: n, Took: n * took, Usual: n * 0.1, Timely: n}
	if took > 0.45 {
		c.Timely, c.Late = 0, n
	}
	return c
}

func TestLatencyAloneSetsNoLimit(t *testing.T) {
	var s Site
	now := 1.0
	feed(&s, &now, 30, Report{Others: responses(4, 0.1, 2)})
	if got := feed(&s, &now, 30, Report{Others: responses(4, 3, 60)}); got != (Limits{Troubled: true}) {
		t.Errorf("with a slow dependency: %+v", got)
	}
	if got := feed(&s, &now, 2*calm, Report{Others: responses(4, 0.1, 2)}); got != (Limits{}) {
		t.Errorf("after its recovery: %+v", got)
	}
}

func TestHeavyRequestsAreFreeWhileTheOthersAreInTime(t *testing.T) {
	var s Site
	now := 1.0
	if got := feed(&s, &now, 30, Report{Others: responses(4, 0.1, 2), Heavy: responses(10, 8, 400)}); got.All+got.Heavy > 0 {
		t.Errorf("got %+v", got)
	}
}

func TestTrialThatLeavesRequestsLateEnds(t *testing.T) {
	var s Site
	now := 1.0
	feed(&s, &now, 30, Report{Others: responses(4, 0.1, 2)})
	surge := responses(6, 1, 50)
	surge.Arrived = 16
	if got := feed(&s, &now, 1.4, Report{Others: surge}); got.All == 0 || got.All >= surge.Open {
		t.Fatalf("in a surge: %+v", got)
	}
	surge.Open, surge.Held = 1, 80
	if got := feed(&s, &now, 1.4, Report{Others: surge}); got.All > 0 {
		t.Errorf("with late requests and no backlog: %+v", got)
	}
}

func TestHostsShareALimitByTheirRequests(t *testing.T) {
	for _, tc := range []struct{ limit, own, total, want float64 }{
		{limit: 0, own: 5, total: 10, want: 0},
		{limit: 30, own: 200, total: 300, want: 20},
		{limit: 30, own: 0, total: 300, want: 1},
		{limit: 30, own: 10, total: 12, want: 16},
	} {
		if got := share(tc.limit, Counts{Held: tc.own}, Counts{Held: tc.total}, 3); got != tc.want {
			t.Errorf("%+v: got %g", tc, got)
		}
	}
}

func TestAnyValidReportsGiveLimitsThatNginxReads(t *testing.T) {
	readable := regexp.MustCompile(`^all=\d+ heavy=\d+ patience=[\d.]+ trial=\w+ troubled=\w+$`)
	random := rand.New(rand.NewPCG(1, 0))
	value := func() float64 { return float64(random.IntN(2)) * math.Round(math.Pow(1000, random.Float64())) }
	var s Site
	for now := 1.0; now < 5000; now += random.Float64() * random.Float64() {
		r := Report{Seconds: value() / 500, Instances: value(), LimitsAll: random.IntN(9) == 0, LimitsHeavy: random.IntN(9) == 0}
		for _, c := range []*Counts{&r.Heavy, &r.Others} {
			for _, field := range c.fields() {
				*field = value()
			}
		}
		if got := s.Decide(now, string(rune('a'+random.IntN(3))), r).String(); !readable.MatchString(got) {
			t.Fatalf("at %.1f, %+v gives %q", now, r, got)
		}
	}
}

func TestAddedInstancesGetTheNewestRequests(t *testing.T) {
	var s Site
	now := 1.0
	feed(&s, &now, 30, Report{Others: responses(4, 0.1, 2)})
	surge := responses(6, 1, 50)
	surge.Arrived = 16
	feed(&s, &now, 1.4, Report{Others: surge})
	report := func(instances float64, c Counts) Limits {
		now += 0.2
		c.Held = 100
		return s.Decide(now, "a", Report{Seconds: 0.2, Instances: instances, Others: c})
	}
	report(1, surge)
	before := report(2, surge)
	if before.Patience > 0 || !before.Trial {
		t.Errorf("after an instance has returned: %+v", before)
	}
	if got := report(6, surge); got.Patience == 0 || got.Trial || got.All < 2.5*before.All {
		t.Errorf("with three times the instances: %+v, and before %+v", got, before)
	}
	var got Limits
	for range 5 * (calm + 1) {
		got = report(6, responses(18, 0.2, 18))
	}
	if got.Patience > 0 || got.All < 18 {
		t.Errorf("once they have had their time: %+v", got)
	}
}

// The instances share a database that is full.
func TestLimitOutlastsInstancesThatDoNotHelp(t *testing.T) {
	var s Site
	now := 1.0
	feed(&s, &now, 30, Report{Others: responses(4, 0.1, 2)})
	surge := responses(6, 1, 50)
	surge.Arrived = 16
	feed(&s, &now, 1.4, Report{Others: surge})
	surge = responses(6, 0.2, 6)
	surge.Arrived, surge.Held = 16, 100
	for range 5 * 3 * calm {
		now += 0.2
		if got := s.Decide(now, "a", Report{Seconds: 0.2, Instances: 8, Others: surge}); got.All == 0 {
			t.Fatalf("at %.1f: %+v", now, got)
		}
	}
}
