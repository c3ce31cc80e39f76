package agent_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/supervisor/agent"
	"github.com/supervisord/supervisord/supervisor/state"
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
		"the leader does not hear the host":     {nil, running(k, id), time.Minute, []string{"clear " + id + " " + k}},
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
			h.do(append(c.then, state.ConfirmRoutes{Host: "a", Index: h.Index})...)
			now := epoch.Add(time.Hour)
			here := agent.Local{Host: "a", Containers: []agent.Container{c.container}, Now: now, Seen: map[string]time.Time{id: now.Add(-c.seenFor)}}
			if diff := cmp.Diff(c.want, words(agent.Diff(h.Cluster, here))); diff != "" {
				t.Errorf("operations (-want +got):\n%s", diff)
			}
		})
	}
}
