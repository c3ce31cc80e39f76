package failover_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/data/failover"
	"github.com/supervisord/supervisord/internal/helper/lease"
	"github.com/supervisord/supervisord/internal/state"
)

// A standby that receives WAL but delays commits is released before the lease closes the primary.
func TestSlowStandbyPausesNoClient(t *testing.T) {
	for name, slow := range map[string]func(s *failover.Server, since uint64){
		"a bulk load": func(s *failover.Server, since uint64) { s.Position += (s.Position - since) << 15 },
		"a long query with remote_apply": func(s *failover.Server, since uint64) {
			s.Commit, s.Senders[0].Replayed = "remote_apply", since
		},
	} {
		w, primary, _ := settled(3)
		since := position(len(primary.disk.wal))
		w.mutate = func(_ *world, h *host, in failover.Input) failover.Action {
			if h == primary {
				slow(&in.Server, since)
			}
			return h.machine.Next(in)
		}
		w.until(t, name, lease.Duration-2*time.Second, func() bool { return w.pair().Sync == state.SyncOff })
		if w.run(time.Minute); w.steps[state.StepJoin] != 1 {
			t.Errorf("%s: commits waited again: %v", name, w.steps)
		}
		w.mutate = nil
		if w.settle(); w.violation != "" {
			t.Errorf("%s: %s", name, w.violation)
		}
	}
}
