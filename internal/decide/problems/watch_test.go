package problems_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// observer runs its Watch every second and commits the changes, as a leader
// does.
type observer struct {
	t     *testing.T
	view  problems.View
	watch *problems.Watch
	said  []string
}

func observe(t *testing.T) *observer {
	return &observer{t: t, view: healthy(), watch: &problems.Watch{}}
}

// look runs for d and returns the changes, each with the seconds since the
// start.
func (o *observer) look(d time.Duration) string {
	o.t.Helper()
	o.said = nil
	for end := o.view.Now.Add(d); o.view.Now.Before(end); o.view.Now = o.view.Now.Add(time.Second) {
		found := o.watch.Look(o.view)
		cmds := found.Commands()
		for _, a := range found.Raised {
			o.said = append(o.said, fmt.Sprintf("%g raised %s", o.view.Now.Sub(now).Seconds(), a.ID()))
		}
		for _, a := range found.Cleared {
			o.said = append(o.said, fmt.Sprintf("%g cleared %s", o.view.Now.Sub(now).Seconds(), a.ID()))
		}
		var errs []error
		o.view.Cluster, errs = state.Apply(o.view.Cluster, o.view.Cluster.Index+1, state.Proposal{At: o.view.Now, Commands: cmds})
		for _, err := range errs {
			if err != nil {
				o.t.Errorf("refused: %v", err)
			}
		}
	}
	return strings.Join(o.said, ", ")
}

func (o *observer) wants(d time.Duration, want string) {
	o.t.Helper()
	if got := o.look(d); got != want {
		o.t.Errorf("said %q, want %q", got, want)
	}
}

func TestAProblemIsRaisedOnceItHasLastedAndClearedOnceItIsOver(t *testing.T) {
	o := observe(t)
	o.wants(5*time.Second, "")
	check(&o.view, problems.Check{Name: "nginx", Severity: state.SeverityError, Detail: "connection refused"})
	o.wants(4*time.Second, "")
	facts(&o.view, func(f *problems.Facts) { f.Checks = nil })
	o.wants(20*time.Second, "") // too brief to raise an alert
	check(&o.view, problems.Check{Name: "nginx", Severity: state.SeverityError, Detail: "connection refused"})
	o.wants(20*time.Second, "34 raised nginx_down host a")
	facts(&o.view, func(f *problems.Facts) { f.Checks = nil })
	o.wants(5*time.Second, "") // not cleared yet
	check(&o.view, problems.Check{Name: "nginx", Severity: state.SeverityError, Detail: "connection refused"})
	o.wants(30*time.Second, "")
	facts(&o.view, func(f *problems.Facts) { f.Checks = nil })
	o.wants(20*time.Second, "93 cleared nginx_down host a")
}

func TestAProblemIsClearedThoughTheTimeWasSetBack(t *testing.T) {
	o := observe(t)
	o.view.Skew = map[string]time.Duration{"b": -time.Hour}
	o.wants(15*time.Second, "10 raised clock_skew host b")
	o.view.Cluster, _ = state.Apply(o.view.Cluster, o.view.Cluster.Index+1, state.Proposal{At: o.view.Now, Commands: []state.Command{state.CorrectTime{By: -time.Hour}}})
	o.view.Now, o.view.Skew = o.view.Now.Add(-time.Hour), nil
	o.wants(15*time.Second, "-3575 cleared clock_skew host b")
}

func TestNewLeaderKeepsRaisedAlerts(t *testing.T) {
	o := observe(t)
	down := problems.Check{Name: "nginx", Severity: state.SeverityError, Detail: "connection refused", Since: now}
	check(&o.view, down)
	o.wants(3*time.Second, "")
	// The host reports when the problem started.
	o.watch = &problems.Watch{}
	o.wants(4*time.Second, "5 raised nginx_down host a")
	// The next leader receives the host's report only after a delay.
	o.watch = &problems.Watch{}
	facts(&o.view, func(f *problems.Facts) { f.Checks = nil })
	o.wants(5*time.Second, "")
	check(&o.view, down)
	o.wants(20*time.Second, "")
	o.watch = &problems.Watch{}
	facts(&o.view, func(f *problems.Facts) { f.Checks = nil })
	o.wants(20*time.Second, "42 cleared nginx_down host a")
}

// TestAlertShowsCurrentCause changes a problem's cause, which must
// not raise a new alert.
func TestAlertShowsCurrentCause(t *testing.T) {
	o := observe(t)
	check(&o.view, problems.Check{Name: "nginx", Severity: state.SeverityError, Detail: "connection refused"})
	o.wants(10*time.Second, "5 raised nginx_down host a")
	facts(&o.view, func(f *problems.Facts) { f.Checks = nil })
	check(&o.view, problems.Check{Name: "nginx", Severity: state.SeverityError, Detail: "no answer within 5s"})
	o.wants(10*time.Second, "")
	a, _ := o.view.Cluster.Alerts.Get("nginx_down host a")
	if now := problems.Renewed(a, problems.Find(o.view)); !strings.Contains(now.Summary, "no answer within 5s") || !now.Since.Equal(a.Since) {
		t.Errorf("it says %+v", now)
	}
	// The problem may return, so the last cause stays until the alert is
	// cleared.
	facts(&o.view, func(f *problems.Facts) { f.Checks = nil })
	if now := problems.Renewed(a, problems.Find(o.view)); now != a {
		t.Errorf("it says %+v", now)
	}
}

func TestAlertRulesFromComposeFile(t *testing.T) {
	o := observe(t)
	long := time.Minute
	o.view.Cluster.Spec.Alerts = map[string]state.AlertRule{"nginx_down": {For: &long}, "host_disk": {Above: 0.5}, "host_memory": {Off: true}}
	check(&o.view, problems.Check{Name: "nginx", Severity: state.SeverityError, Detail: "connection refused"})
	facts(&o.view, func(f *problems.Facts) { f.Use = problems.Use{Disk: 0.6, Memory: 0.99} })
	o.wants(2*time.Minute, "60 raised nginx_down host a, 60 raised host_disk host a")
}

func TestASilenceIsShown(t *testing.T) {
	v := healthy()
	host(&v, func(h *state.Host) { h.Lost = now })
	if all := problems.Find(v); !all[0].Silenced.IsZero() {
		t.Errorf("nobody has silenced %+v", all[0])
	}
	v.Cluster.Silences = v.Cluster.Silences.Put("host b", state.Silence{Subject: "host b", From: now, Until: now.Add(time.Hour)})
	if all := problems.Find(v); !all[0].Silenced.Equal(now.Add(time.Hour)) {
		t.Errorf("%+v is silenced for an hour", all[0])
	}
}
