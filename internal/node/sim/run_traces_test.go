package sim

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

var simTraces = flag.String("sim.traces", "", "write the complete trace of each test into this directory")

// saveTrace writes the run's complete trace, if -sim.traces is set.
func (s *sim) saveTrace() {
	if *simTraces == "" {
		return
	}
	// The scheduler draws from the same sequence, so the number also reveals differences that left no trace.
	s.tracef("the next random number is %d", rand.Uint64())
	s.mu.Lock()
	defer s.mu.Unlock()
	text := regexp.MustCompile(`0x[0-9a-f]{6,}`).ReplaceAllString(violation{trace: s.trace}.history(), "(pointer)")
	path := filepath.Join(*simTraces, strings.ReplaceAll(s.t.Name(), "/", "-"))
	if err := errors.Join(os.MkdirAll(*simTraces, 0o755), os.WriteFile(path, []byte(text+"\n"), 0o644)); err != nil {
		s.t.Error(err)
	}
}

// TestSimReplay plays seeds in one process, and then each seed alone in another process.
func TestSimReplay(t *testing.T) {
	testenv.CI(t)
	if !exactReplay {
		testenv.Inapplicable(t, "the stock runtime does not replay seeds")
	}
	tests := []string{"TestSimGenerated/seeds/2", "TestSimCluster/seed=2", "TestSimCollisions/seeds/2", "TestSimCollisions/seeds/9"}
	together := traceInNewProcess(t, 0, tests...)
	for n, test := range tests {
		alone := traceInNewProcess(t, 0, test)[0]
		for line := range min(len(alone), len(together[n])) {
			if alone[line] != together[n][line] {
				t.Fatalf("%s differs in line %d:\n%s\n%s", test, line+1, alone[line], together[n][line])
			}
		}
	}
	if slices.Equal(traceInNewProcess(t, 1, tests[2])[0], together[2]) {
		t.Error("-sim.order has no effect on the trace")
	}
}

// traceInNewProcess runs tests, and returns the lines of each test's trace.
func traceInNewProcess(t *testing.T, order int, tests ...string) (traces [][]string) {
	t.Helper()
	dir := t.TempDir()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	pattern := "^" + strings.ReplaceAll(strings.Join(tests, "$|^"), "/", "$/^") + "$"
	cmd := exec.CommandContext(t.Context(), self, "-test.run="+pattern,
		"-sim.traces="+dir, "-sim.seed=-1", "-sim.runs=10", fmt.Sprint("-sim.order=", order))
	// Without preemption, no goroutine could drain a pipe while this one waits.
	output, err := os.Create(filepath.Join(dir, "output"))
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stdout = output
	cmd.Stderr = output
	if err := errors.Join(cmd.Run(), output.Close()); err != nil {
		text, readErr := os.ReadFile(output.Name())
		t.Fatalf("%s: %v\n%s", cmd, errors.Join(err, readErr), text)
	}
	for _, test := range tests {
		text, err := os.ReadFile(filepath.Join(dir, strings.ReplaceAll(test, "/", "-")))
		if err != nil {
			t.Fatal(err)
		}
		traces = append(traces, strings.Split(string(text), "\n"))
	}
	return traces
}

// A select orders its channels by address, unless the overlay prevents that.
func TestSimReplayIgnoresAddresses(t *testing.T) {
	testenv.CI(t)
	if !exactReplay {
		testenv.Inapplicable(t, "the stock runtime does not replay seeds")
	}
	results := map[string]bool{}
	for range 20 {
		inBubble(t, 1, func(*testing.T) {
			var winners []byte
			for range 2000 {
				select {
				case <-time.After(time.Second):
					winners = append(winners, 'a')
				case <-time.After(time.Second):
					winners = append(winners, 'b')
				}
			}
			results[string(winners)] = true
		})
		runtime.GC()
	}
	if len(results) != 1 {
		t.Errorf("one seed has %d different results", len(results))
	}
}

func TestSimReplayKeepsTheCollectorOff(t *testing.T) {
	testenv.CI(t)
	if !exactReplay {
		testenv.Inapplicable(t, "the stock runtime does not replay seeds")
	}
	debug.SetGCPercent(10)
	if percent := debug.SetGCPercent(-1); percent != -1 {
		t.Errorf("the collector was turned on, at %d%%", percent)
	}
}
