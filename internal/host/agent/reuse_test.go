package agent_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

func TestDiffAfterHostWasLost(t *testing.T) {
	const id, k = "web-1.4", "k-web-1"
	returned := state.HostReturned{Name: "a"}
	for name, c := range map[string]struct {
		then      []state.Command
		container agent.Container
		seenFor   time.Duration
		want      []string
	}{
		"the leader has not noticed the return": {nil, running(k, id), time.Second, nil},
		"the leader does not hear the host":     {nil, running(k, id), time.Hour, []string{"clear " + id + " " + k}},
		"the site has no other instance":        {nil, running(k, id), time.Minute, nil},
		"still running":                         {[]state.Command{returned}, running(k, id), time.Second, []string{"reuse " + id + " " + k}},
		"rebooted":                              {[]state.Command{returned}, ended(k, id, 255), time.Second, []string{"clear " + id + " " + k}},
		"unhealthy": {
			[]state.Command{returned, state.ReuseInstance{ID: id, Unfit: "status 500"}}, running(k, id), time.Second, []string{"clear " + id + " " + k},
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := begin(t)
			h.instance("web", 1, state.Ready)
			h.Rollout = state.Rollout{}
			h.do(state.LoseHost{Name: "a", Why: "no contact"})
			h.do(c.then...)
			h.do(state.ConfirmRoutes{Host: "a", Index: h.Index})
			now := epoch.Add(time.Hour)
			here := agent.Local{Host: "a", Containers: []agent.Container{c.container}, Now: now, Seen: map[string]time.Time{id: now.Add(-c.seenFor)}}
			if diff := cmp.Diff(c.want, words(agent.Diff(h.Cluster, here))); diff != "" {
				t.Errorf("operations (-want +got):\n%s", diff)
			}
		})
	}
}

func TestLastResortStaysUntilNginxHasItsReplacement(t *testing.T) {
	h := begin(t)
	h.instance("web", 1, state.Ready)
	check := func(when string, lastResort, unrouted bool) {
		t.Helper()
		i, _ := h.Instances.Get("web-1.4")
		if h.IsLastResort(i) != lastResort || h.Unrouted(i, "a") != unrouted {
			t.Errorf("%s: last resort is %t, unrouted is %t", when, h.IsLastResort(i), h.Unrouted(i, "a"))
		}
	}
	h.do(state.LoseHost{Name: "a", Why: "no contact"})
	check("lost", true, false)
	lost := h.Cluster
	h.do(state.StopService{Service: "web", By: "ann"})
	check("stopped", false, false)
	h.Cluster = lost
	h.do(state.HostReturned{Name: "a"})
	h.instance("web", 2, state.Starting)
	h.do(state.ConfirmRoutes{Host: "a", Index: h.Index})
	check("a replacement starts", true, false)
	h.instance("web", 3, state.Ready)
	check("a replacement is ready", false, false)
	h.do(state.ConfirmRoutes{Host: "a", Index: h.Index})
	check("nginx has confirmed", false, true)
}

func TestReturnedHostReusesOnlyAnInstanceThatPassesItsCheck(t *testing.T) {
	for _, sick := range []bool{false, true} {
		onHost(t, agenttest.Options{}, agenttest.BalancerOptions{}, func(r *rig) {
			i := r.ready("web", 1)
			r.state.must(t, state.LoseHost{Name: "a", Why: "no contact"})
			r.engine.SetSick(i.Container, sick)
			r.state.must(t, state.HostReturned{Name: "a"})
			r.until(5*time.Second, "the check of "+i.ID, func() bool { return len(proposed[state.ReuseInstance](r.state)) > 0 })
			if reused := r.phase(i.ID) == state.Ready; reused == sick {
				t.Errorf("sick is %t, and the instance is %q", sick, r.phase(i.ID))
			}
		})
	}
}
