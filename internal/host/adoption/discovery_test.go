package adoption

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/state"
)

// A container that stops briefly must not be replaced by another that uses its
// data, but a removed container may be.
func TestDiscoveryKeepsRestartingContainer(t *testing.T) {
	db := state.Foreign{Container: "c1", Name: "shop_db_1", Service: "db"}
	begin := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	var s Discovery
	for _, step := range []struct {
		at      time.Duration
		exists  bool
		running bool
		want    []state.Foreign
	}{
		{0, true, false, nil}, // it was stopped long ago
		{time.Second, true, true, []state.Foreign{db}},
		{2 * time.Second, true, false, []state.Foreign{db}},
		{15 * time.Second, true, false, []state.Foreign{db}},
		{15500 * time.Millisecond, true, true, []state.Foreign{db}},
		{16 * time.Second, true, false, []state.Foreign{db}},
		{31 * time.Second, true, false, nil},
		{32 * time.Second, true, true, []state.Foreign{db}},
		{33 * time.Second, false, false, nil},
	} {
		var found []Found
		if step.exists {
			found = []Found{{Foreign: db, Running: step.running}}
		}
		if diff := cmp.Diff(step.want, s.present(found, begin.Add(step.at))); diff != "" {
			t.Errorf("after %s (-want +got):\n%s", step.at, diff)
		}
	}
}
