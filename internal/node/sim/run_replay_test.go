package sim

import (
	"cmp"
	"flag"
	"log"
	"math"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"testing/cryptotest"
	"testing/synctest"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// With the overlay of test/internal/replay, a run depends only on its seed. To preserve that, never
// let a result depend on the order of a map that has more than eight pointers as keys.

var simOrder = flag.Uint64("sim.order", 0, "with exact replay, selects another order of goroutines for the same scenario")

func TestMain(m *testing.M) {
	if exactReplay {
		if testenv.Race() {
			log.Fatal("exact replay does not work with the race detector")
		}
		runtime.GOMAXPROCS(1)
		// The overlay collects garbage while a bubble is idle.
		debug.SetGCPercent(-1)
		debug.SetMemoryLimit(math.MaxInt64)
		seedRuntime(0)
	} else {
		// Runs allocate much and retain little.
		debug.SetGCPercent(800)
	}
	m.Run()
}

// inParallel lets a test run alongside the others, unless runs replay exactly. Call it instead of t.Parallel.
func inParallel(t *testing.T) {
	if !exactReplay {
		t.Parallel()
	}
}

// inBubble calls run in virtual time, on a seeded runtime. Call it instead of synctest.Test.
func inBubble(t *testing.T, seed uint64, run func(*testing.T)) {
	if exactReplay {
		seed += *simOrder << 32
		cryptotest.SetGlobalRandom(t, seed)
		seedRuntime(seed)
		// The next scenario is drawn outside a bubble, and must not depend on this run.
		defer seedRuntime(0)
	}
	synctest.Test(t, run)
}

// explainReplay logs how to replay the test if it fails.
func explainReplay(t *testing.T) {
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(replayAdvice(t.Name()))
		}
	})
}

// replayAdvice returns the command that runs only the named test with the current flags.
func replayAdvice(test string) string {
	quote := func(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }
	pattern := "^" + strings.ReplaceAll(regexp.QuoteMeta(test), "/", "$/^") + "$"
	command := "go run ./test/internal/replay/sim -v -run " + quote(pattern)
	// SIM_SEED and SIM_RUNS change the defaults of their flags.
	defaults := map[string]string{"sim.seed": "-1", "sim.runs": "0"}
	flag.VisitAll(func(f *flag.Flag) {
		if strings.HasPrefix(f.Name, "sim.") && f.Value.String() != cmp.Or(defaults[f.Name], f.DefValue) {
			command += " -" + f.Name + "=" + quote(f.Value.String())
		}
	})
	if exactReplay {
		return "To replay: " + command
	}
	return "This run used the stock runtime, so it may not replay. Try this with -sim.order=1, 2 and so on: " + command
}
