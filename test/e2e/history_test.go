package e2e_test

import (
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/observe/series"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Samples and decisions recorded under real load survive a kill of the daemon,
// and replaying the decisions gives the same results.
func TestTheHistoryOutlivesAKill(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	s := start(t, scaled)
	s.ready(1)
	begin := time.Now()
	load, end := s.load(demo.LoadOptions{Open: true, Rate: 5, Fresh: 0.5})
	if err := load.SetRate(90); err != nil {
		t.Fatal(err)
	}
	s.event(state.EventScaledOut, "backend scales from 1 to")
	recorded := func() series.Answer {
		t.Helper()
		a, err := api.Series(s.ctx, s.Client, url.Values{
			"service": {"backend"}, "metric": {"requests,cpu,latency_p95,instances"}, "step": {"1s"}, "from": {begin.UTC().Format(time.RFC3339)},
		})
		if err != nil {
			t.Fatal(err)
		}
		return a
	}
	// known returns the number of seconds in which a metric is above zero.
	known := func(a series.Answer, n int) (seconds int) {
		for _, p := range a.Series[n].Points {
			if p.Known() && p > 0 {
				seconds++
			}
		}
		return seconds
	}
	s.eventually("wait for 20 recorded seconds", func() string {
		a := recorded()
		for n := range a.Series {
			if got := known(a, n); got < 20 {
				return fmt.Sprintf("%s has %d", a.Series[n].Metric, got)
			}
		}
		return ""
	})
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	killed := time.Now()
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	a := recorded()
	before := a.Series[0]
	before.Points = before.Points[:min(len(before.Points), int(killed.Sub(begin).Seconds()))]
	if got := known(series.Answer{Series: []series.Series{before}}, 0); got < 5 {
		t.Errorf("after the kill, requests of %d seconds are left", got)
	}
	scaledOut := false
	for _, m := range a.Marks {
		scaledOut = scaledOut || m.Kind == state.EventScaledOut
	}
	if !scaledOut {
		t.Error("the scale event is not on the chart")
	}
	// A decision that changes nothing is recorded once a minute.
	s.eventually("wait for decisions of the new process", func() string {
		r, err := api.Replay(s.ctx, s.Client, "backend", begin, time.Now())
		if err != nil {
			return err.Error()
		}
		if r.Different > 0 {
			t.Fatalf("%d of %d decisions differ; the first was %+v and is %+v", r.Different, r.Decisions, r.First.Recorded, r.First.Now)
		}
		if r.Decisions < 3 || r.Changes == 0 || !r.Newest.After(killed) {
			return fmt.Sprintf("%d decisions, %d changes, the newest of %s", r.Decisions, r.Changes, r.Newest)
		}
		return ""
	}, wait.Within(slowTimer))
	past, err := api.DecidedAt(s.ctx, s.Client, "backend", time.Now())
	if err != nil || past.Sentence == "" {
		t.Errorf("now: %q, %v", past.Sentence, err)
	}
	end()
}
