package agent_test

import (
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

// A service becomes stateful only after its first container has started.
func TestSlowInstanceWithImageVolumeIsLeftRunning(t *testing.T) {
	onHost(t, behaving(agenttest.Behaviour{AnswersAfter: 10 * time.Minute}), agenttest.BalancerOptions{}, func(r *rig) {
		r.deploy("db", func(s *state.Service) { s.Stateful = false })
		id := r.place("db", 1)
		time.Sleep(10 * time.Second)
		r.state.must(t, state.RecordStorage{ID: id, Mounts: []state.Mount{{Type: "volume", Source: strings.Repeat("a", 64), Target: "/data"}}})
		time.Sleep(11 * time.Minute)
		if r.phase(id) != state.Ready {
			t.Errorf("the instance is %q: %+v", r.phase(id), proposed[state.Fail](r.state))
		}
	})
}
