package node

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
)

// loopRows returns the need of each loop that this package or the daemon adds, by name.
func loopRows(t *testing.T) map[string]string {
	t.Helper()
	rows := map[string]string{}
	for _, pattern := range []string{"*.go", "../../supervisor/*.go"} {
		files, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		for _, file := range slices.DeleteFunc(files, func(f string) bool { return strings.HasSuffix(f, "_test.go") }) {
			source, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, row := range regexp.MustCompile(`\.Add(?:Step)?\("([^"]+)", follow\.(\w+),`).FindAllSubmatch(source, -1) {
				if rows[string(row[1])] != "" {
					t.Errorf("%s adds the loop %q again", file, row[1])
				}
				rows[string(row[1])] = string(row[2])
			}
		}
	}
	return rows
}

// A loop that removes what the state does not list must not start on an old snapshot, or run without a leader.
func TestOnlyListedLoopsRunOnAnOldState(t *testing.T) {
	removeNothingByState := []string{
		"registration", "borrowed routes", "observer", "report sender", "copy of the leader's round", "frame copier",
		"application metrics", "database monitor", "migration guard", "waker", "strikes", "pool claim", "file watcher", "API", "peer API",
		"file server", "systemd watchdog", "systemd readiness", "host health", "Raft log watcher", "one-off container collector",
		"operating system", "disk watcher", "job images", "idle watcher", "leadership handover", "shutdown",
	}
	// These loops check the state themselves, because only a part of their work must wait.
	decideForThemselves := []string{
		"agent", "certificates", "files from images", "relays", "service names", "standbys and leases", "outdated helpers",
		"compose file sync", "mounted files", "port filter", "history", "membership",
	}
	want := map[string][]string{
		"AnyState": slices.Concat(removeNothingByState, decideForThemselves),
		"CaughtUp": {"tasks", "WAL archiver", "rehearsal image collector"},
	}
	got := map[string][]string{"AnyState": nil, "CaughtUp": nil}
	for name, need := range loopRows(t) {
		if want[need] != nil {
			got[need] = append(got[need], name)
		}
	}
	if diff := cmp.Diff(want, got, cmpopts.SortSlices(strings.Compare)); diff != "" {
		t.Errorf("(-listed +added):\n%s", diff)
	}
}
