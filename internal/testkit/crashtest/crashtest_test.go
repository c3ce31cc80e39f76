package crashtest

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func TestCrashPointsLeaveEveryIntermediateState(t *testing.T) {
	testenv.CI(t)
	var seen []string
	Run(t, Scenario{
		Prepare: func(t *testing.T, dir string) { must(t, os.WriteFile(filepath.Join(dir, "f"), []byte("old"), 0o600)) },
		Run: func(dir string, ack func()) error {
			err := os.WriteFile(filepath.Join(dir, "f"), []byte("next"), 0o600)
			if err == nil {
				ack()
			}
			return err
		},
		Check: func(t *testing.T, dir string, acked int) {
			text, err := os.ReadFile(filepath.Join(dir, "f"))
			if seen = append(seen, string(text)); (acked == 1) != (string(text) == "next") {
				err = errors.Join(err, errors.New("the ack does not match the file"))
			}
			must(t, err)
		},
	})
	// The first run has no fault. Each fault then hits the open and the write, except that only a write is torn.
	want := []string{"next", "old", "", "ne", "", "old"}
	if testenv.IsFull() {
		want = []string{"next", "old", "", "ne", "old", "", "old", "ne"}
	}
	if !testenv.Race() && !slices.Equal(seen, want) {
		t.Errorf("the file held %q, want %q", seen, want)
	}
}

func TestUnsyncedOperations(t *testing.T) {
	got := unsynced([]operation{
		{mkdir, "d"}, {write, "d/new"}, {sync, "d/new"}, {rename, "d/f"}, {sync, "d"}, {write, "g"}, {ackStep, ""}, {sync, "."},
	})
	if want := []operation{{mkdir, "d"}, {write, "g"}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
