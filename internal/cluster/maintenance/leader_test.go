package maintenance

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

// leadFor describes the proposals of a new leader in its first d.
func leadFor(t *testing.T, d time.Duration) func(*scene) string {
	return func(s *scene) string {
		ctx, cancel := context.WithTimeout(t.Context(), d)
		defer cancel()
		s.system.cluster = s.Build()
		l := Leader{Cluster: &s.system, Log: &s.system, Look: s.view, Logger: slog.New(slog.DiscardHandler)}
		if err := l.Lead(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Lead returned %v", err)
		}
		return strings.Join(s.system.did, "; ")
	}
}

func TestLeaderActsOnceTheHostsHaveReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		expect := statetest.Rules(t, healthy, leadFor(t, reportTime/2))
		expect("before the reports", "", at(state.MaintenanceWaiting))

		expect = statetest.Rules(t, healthy, leadFor(t, 2*reportTime))
		expect("a round without settings", "next phase", at(state.MaintenanceWaiting))
		expect("nothing to do", "", func(s *scene) { s.Spec.Maintenance = &state.MaintenanceSettings{} })
		expect("a new schedule", "schedule", func(s *scene) { s.Spec.Maintenance = &state.MaintenanceSettings{Schedule: "0 4 * * *"} })
		expect("a removed schedule", "schedule", func(s *scene) { s.Maintenance = state.Maintenance{Schedule: "0 4 * * *", Next: s.Time} })
	})
}
