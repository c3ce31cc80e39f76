package plan

import (
	"fmt"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

func TestShortfalls(t *testing.T) {
	type scene struct {
		*statetest.Scene
		waited time.Duration
	}
	check := statetest.Rules(t, func() *scene { return &scene{Scene: statetest.New()} }, func(s *scene) (text string) {
		for _, f := range Shortfalls(s.Build(), nil, s.Ago(s.waited), s.Time) {
			text += fmt.Sprintf("%s final=%v %s", f.Service, f.Final, f.Reason)
		}
		return text
	})
	none := func(s *scene) { s.Web1, s.Web2 = state.Instance{}, state.Instance{} }
	after := func(d time.Duration) func(*scene) { return func(s *scene) { s.waited = d } }
	failed := func(count int, ago time.Duration) func(*scene) {
		return func(s *scene) {
			s.Failures = s.Failures.Put("web", state.FailureStreak{Service: "web", Count: count, Last: s.Ago(ago), Reason: "exit 1"})
		}
	}
	job := func(run state.JobRun) func(*scene) {
		return func(s *scene) { s.Web.Job, s.Jobs = &state.Job{}, s.Jobs.Put("web", run) }
	}
	check("everything runs", "")
	check("a service has no instances", "web final=false 0 of 2 instances work", none)
	check("that lasts for a minute", "web final=true", none, after(time.Minute))
	check("its database is still recovering", "web final=false", none, after(time.Hour), func(s *scene) { s.Primary.Phase = state.Starting })
	check("it has failed before the deploy", "web final=false", none, after(time.Second), failed(9, time.Minute))
	check("it fails again", "web final=true 0 of 2 instances work: its instances keep failing: exit 1", none, after(2*time.Second), failed(9, time.Second))
	check("it fails for the first time", "web final=false", none, after(2*time.Second), failed(1, time.Second))
	check("an instance is unhealthy", "1 of 2 instances work: web-1 is unhealthy", func(s *scene) { s.Web1.Unhealthy = "status 500" })
	check("an instance listens elsewhere", "final=true 1 of 2 instances work: web-1 is not ready: port 81", func(s *scene) {
		s.Web1.Phase, s.Web1.SlowStart, s.Web1.Misconfigured = state.Starting, "port 81", true
	})
	dbReady := func(s *scene) { s.Primary.PhaseAt = s.Ago(time.Second) }
	check("its database has just recovered", "web final=false", none, after(time.Hour), dbReady)
	check("it fails while its database starts", "web final=false", none, after(time.Minute), failed(9, time.Second), func(s *scene) { s.Primary.Phase = state.Starting })
	check("it has failed until its database was ready", "web final=false", none, after(time.Minute), failed(9, 2*time.Second), dbReady)
	justReady := func(s *scene) { s.Web1.PhaseAt, s.Web2.PhaseAt = s.Time, s.Time }
	check("its slow start has just ended", "web final=false it has only just started", after(time.Hour), justReady)
	check("it is ready between two crashes", "web final=true", after(time.Minute), justReady, failed(9, time.Second))
	check("it is stopped", "", none, func(s *scene) { s.WebScale.Rest = &state.Rest{} })
	check("it is asleep", "", none, func(s *scene) { s.WebScale.Asleep = true })
	check("it fell asleep after a failed start", "final=true it fell asleep", none, func(s *scene) { s.WebScale.Asleep, s.WebScale.Sleep.Failed = true, true })
	check("it is scaling out", "", func(s *scene) { s.Web.Autoscale, s.WebScale.Desired = &autoscale.Policy{Min: 2, Max: 9}, 9 })
	check("a job is due", "final=false the job has not completed", none, job(state.JobRun{}))
	check("a job has failed", "final=true the job has failed: exit 1", none, job(state.JobRun{State: state.JobFailed, Why: "exit 1"}))
	check("a job has failed when an operator ran it again", "", none, job(state.JobRun{State: state.JobFailed, Again: true}))
}

func TestMisconfiguredInstanceStallsItsRelease(t *testing.T) {
	start := func() *statetest.Scene {
		s := statetest.New()
		s.Rollout = state.Rollout{Revision: 1, Services: []string{"web"}}
		s.Web1.Phase, s.Web1.SlowStart, s.Web1.Misconfigured = state.Starting, "port 81", true
		return s
	}
	check := statetest.Rules(t, start, func(s *statetest.Scene) string { return misconfiguration(s.Build()) })
	check("it listens elsewhere", "web-1 is not ready: port 81")
	check("it is only slow", "", func(s *statetest.Scene) { s.Web1.Misconfigured = false })
	check("the release is its fix", "", func(s *statetest.Scene) { s.Web.Hash = "2" })
}
