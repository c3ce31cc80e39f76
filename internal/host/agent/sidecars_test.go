package agent_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

// placePair places web-1 with a sidecar that has a start period of five minutes, and returns the ID of web-1.
func (r *rig) placePair() string {
	spec := shop()
	spec.Hash = "s2"
	spec.Services["proxy"] = state.Service{Name: "proxy", Hash: "p1", Container: state.Container{
		Image: "proxy", Networks: []state.Attachment{{Network: "service:web"}},
		Healthcheck: &state.Healthcheck{Test: []string{"CMD", "true"}, StartPeriod: 5 * time.Minute},
	}}
	r.state.must(r.t, state.SetSpec{Spec: spec, Base: 1})
	owner := r.place("web", 1)
	r.state.must(r.t, state.Place{Service: "proxy", Slot: 1, Host: "a", Revision: "p1", Owner: "web-1"})
	return owner
}

func TestOwnerWaitsForItsSidecarsStartTimeout(t *testing.T) {
	for start, want := range map[time.Duration]state.Phase{4 * time.Minute: state.Ready, time.Hour: ""} {
		behave := func(l agent.Launch) agenttest.Behaviour {
			return map[string]agenttest.Behaviour{"proxy": {AnswersAfter: start}}[l.Service]
		}
		onHost(t, agenttest.Options{Behave: behave}, agenttest.BalancerOptions{}, func(r *rig) {
			// The default timeout spares a service's only hope.
			r.ready("web", 2)
			owner := r.placePair()
			time.Sleep(10 * time.Minute)
			if got := r.phase(owner); got != want {
				t.Errorf("the sidecar takes %s, and its owner is %q, want %q", start, got, want)
			}
		})
	}
}

func TestSidecarSurvivesAClockThatIsSetBack(t *testing.T) {
	onHost(t, agenttest.Options{}, agenttest.BalancerOptions{}, func(r *rig) {
		r.placePair()
		time.Sleep(time.Minute)
		c, _ := r.state.Current()
		here := agent.Local{Host: "a", Containers: r.engine.Own(), Now: time.Now()}
		owner := &here.Containers[0]
		owner.StartedAt = here.Now.Add(time.Hour)
		if ops := agent.Diff(c, here); len(ops) > 0 {
			t.Errorf("after the clock was set back: %s", ops[0].Why)
		}
		owner.StartedAt = here.Now
		if ops := agent.Diff(c, here); len(ops) != 1 || ops[0].Kind != agent.OpFail {
			t.Errorf("after the owner was restarted: %+v", ops)
		}
	})
}
