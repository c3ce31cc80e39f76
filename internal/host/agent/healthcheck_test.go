package agent_test

import (
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

func TestSiteIsReadyOnlyAfterItsDockerHealthCheckPasses(t *testing.T) {
	for name, tc := range map[string]struct{ passesAfter, readyWithin time.Duration }{
		"immediately":                     {},
		"after the default start timeout": {passesAfter: 80 * time.Second},
		"never":                           {passesAfter: time.Hour, readyWithin: 20 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t, behaving(agenttest.Behaviour{CheckedAfter: 5 * time.Minute}), agenttest.BalancerOptions{})
			defer r.end()
			passes := time.Now().Add(tc.passesAfter)
			r.runHook = func(context.Context, string, state.Hook, io.Writer) (int, error) {
				if time.Now().Before(passes) {
					return 1, nil
				}
				return 0, nil
			}
			r.deploy("web", func(s *state.Service) {
				s.Container.Healthcheck = &state.Healthcheck{Test: []string{"CMD", "healthcheck"}}
				s.Update.ReadyWithin = tc.readyWithin
			})
			r.start()
			id := r.place("web", 1)
			failed := func() bool { return len(proposed[state.Fail](r.state)) > 0 }
			r.until(2*time.Minute, "a verdict", func() bool { return failed() || r.phase(id) == state.Ready })
			if failed() != (tc.readyWithin > 0) {
				t.Errorf("%s: the instance is %q", name, r.phase(id))
			} else if late := time.Since(passes); !failed() && (late < 0 || late > 3*time.Second) {
				t.Errorf("%s: the instance is ready %s after its check passes", name, late)
			}
		})
	}
}

type warmingUpError struct{}

func (warmingUpError) Error() string   { return "503 Service Unavailable" }
func (warmingUpError) Responded() bool { return true }

func TestStartupChecksSpareTheRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, behaving(agenttest.Behaviour{}), agenttest.BalancerOptions{})
		defer r.end()
		r.engine.FailProbes(warmingUpError{})
		r.start()
		id := r.place("web", 1)
		time.Sleep(30 * time.Second)
		r.engine.FailProbes(nil)
		r.until(3*time.Second, "readiness", func() bool { return r.phase(id) == state.Ready })
		if n := r.probes.Load(); n > 50 {
			t.Errorf("the application got %d checks", n)
		}
	})
}
