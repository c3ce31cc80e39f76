package agent_test

import (
	"context"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/host/agent/agenttest"
	"github.com/supervisord/supervisord/internal/state"
)

func TestDefaultDrainWaitsAsLongAsNginx(t *testing.T) {
	for name, tc := range map[string]struct {
		isExplicit, isAlone bool
		awaitedFor, want    time.Duration
	}{
		"a report":          {awaitedFor: 58 * time.Second, want: 58 * time.Second},
		"a request hangs":   {awaitedFor: time.Hour, want: time.Minute},
		"a WebSocket":       {want: state.DefaultDrain},
		"an explicit drain": {isExplicit: true, awaitedFor: time.Hour, want: state.DefaultDrain},
		"the last instance": {isAlone: true, awaitedFor: time.Hour, want: state.DefaultDrain},
	} {
		t.Run(name, func(t *testing.T) {
			onHost(t, behaving(agenttest.Behaviour{}), agenttest.BalancerOptions{}, func(r *rig) {
				r.deploy("web", func(s *state.Service) { s.Drain, s.ExplicitDrain = state.DefaultDrain, tc.isExplicit })
				i := r.ready("web", 1)
				if !tc.isAlone {
					r.ready("web", 2)
				}
				r.stop(nil)
				began := time.Now()
				r.awaited = func(_ context.Context, address string) bool {
					return address == i.Address && time.Since(began) < tc.awaitedFor
				}
				r.start()
				r.connect(i.Address, 1)
				r.remove(i)
				if took := time.Since(began); took < tc.want || took > tc.want+2*time.Second {
					t.Errorf("the instance was gone after %s, want %s", took, tc.want)
				}
			})
		})
	}
}
