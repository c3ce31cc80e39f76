package plan_test

import (
	"testing"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// untested returns a world in which host a has taken a first backup of 700 bytes.
func untested(t *testing.T, target string) *world {
	w := backedUp(t, func(b *state.Backup) { b.Verify, b.To = "@weekly", []string{target} })
	for _, name := range []string{"b", "c"} {
		w.must(state.RegisterHost{Name: name, Address: "10.0.0.2", CPUs: 4, Memory: 8 << 30, Format: state.Format})
	}
	w.at("2026-01-03 03:00")
	w.round()
	w.must(state.FinishTask{ID: w.task().ID, Service: "db", Record: &state.BackupRecord{
		Began: w.now, Ended: w.now, Copies: []string{target}, DumpSize: 700,
	}})
	return w
}

// testsOn commits a round, and returns the host of the restore test that it starts, or "".
func (w *world) testsOn(spare map[string]int64) string {
	view := plan.View{Now: w.now, Cluster: w.Cluster, SpareDisk: spare, Frames: func(string) []autoscale.Frame { return nil }}
	for _, s := range plan.Round(view).Steps {
		if cmd, ok := s.Command.(state.BeginTask); ok && cmd.Kind == state.TaskRestoreTest {
			w.must(cmd)
			return cmd.Host
		}
	}
	return ""
}

func TestRestoreTestGoesWhereItFits(t *testing.T) {
	for name, c := range map[string]struct {
		target string
		spare  map[string]int64
		want   string
	}{
		"on its own host":         {"s3://b", map[string]int64{"a": 700, "b": 9000}, "a"},
		"without a measurement":   {"s3://b", map[string]int64{"b": 9000}, "a"},
		"with the most space":     {"s3://b", map[string]int64{"a": 600, "b": 800, "c": 1500}, "c"},
		"not on an unknown host":  {"s3://b", map[string]int64{"a": 600, "b": 100}, ""},
		"not away from its files": {"/backups", map[string]int64{"a": 600, "b": 9000}, ""},
	} {
		if got := untested(t, c.target).testsOn(c.spare); got != c.want {
			t.Errorf("%s: the test runs on %q, want %q", name, got, c.want)
		}
	}
}

func TestStoppedRestoreTestWaitsForMoreSpace(t *testing.T) {
	w, spare := untested(t, "/backups"), map[string]int64{"a": 800}
	w.testsOn(spare)
	w.must(state.FinishTask{ID: w.task().ID, Service: "db", Error: "no space left on device", Needs: 1000})
	w.at("2026-01-03 23:00")
	if host := w.testsOn(spare); host != "" {
		t.Errorf("the test is repeated on %s with the same space", host)
	}
	if host := w.testsOn(map[string]int64{"a": 1000}); host != "a" {
		t.Errorf("with more space, the test runs on %q", host)
	}
}
