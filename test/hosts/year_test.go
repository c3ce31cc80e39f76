//go:build hosts

package hosts_test

import (
	"flag"
	"math/rand/v2"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

var (
	yearSteps = flag.Int("year.steps", 0, "the number of steps of TestYear; without it the test is skipped")
	yearSeed  = flag.Uint64("year.seed", uint64(time.Now().Unix()), "decides the order of the steps and their choices")
	yearKinds = flag.String("year.kinds", "", "draw only the kinds of steps that match this `regexp`")
)

// yearKind is something that an operator does or that happens to a cluster.
type yearKind struct {
	name string
	// cards is how often the kind is in the deck.
	cards int
	// alongside is set if the step can run while the restore to a copy that checks the previous
	// step is still running.
	alongside bool
	run       func(*yearStep)
}

func yearDeck() (deck []yearKind) {
	wanted := regexp.MustCompile(*yearKinds)
	for _, kind := range slices.Concat(yearChanges(), yearRestores(), yearFaults()) {
		if wanted.MatchString(kind.name) {
			deck = append(deck, slices.Repeat([]yearKind{kind}, kind.cards)...)
		}
	}
	return deck
}

// TestYear puts a typical stack through the operations and faults of a year, one at a time and
// under writes. After each step:
//
//   - every acknowledged write is there, unless the step gave it up
//   - no service has stopped that the step did not announce
//   - a random moment of the advertised window restores exactly
//   - the status agrees with the clients
//
// It continues after a failed step if the cluster recovers. A signal ends it after the current step.
func TestYear(t *testing.T) {
	testenv.Full(t)
	testenv.OnRequest(t, *yearSteps > 0, "-year.steps")
	deck := yearDeck()
	if len(deck) == 0 {
		t.Fatalf("no kind of step matches %q", *yearKinds)
	}
	t.Logf("-year.seed=%d", *yearSeed)
	interrupted, stop := signal.NotifyContext(t.Context(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	y := startYear(t)
	shuffler := rand.New(rand.NewPCG(*yearSeed, 0))
	for n := 1; n <= *yearSteps && interrupted.Err() == nil; n++ {
		if (n-1)%len(deck) == 0 {
			shuffler.Shuffle(len(deck), func(i, j int) { deck[i], deck[j] = deck[j], deck[i] })
		}
		kind, start, result := deck[(n-1)%len(deck)], time.Now(), "ok"
		if !y.part(t, n, kind.name, func(s *yearStep) { s.take(kind) }) {
			result = "FAILED"
		}
		t.Logf("STEP seed=%d n=%d kind=%s seconds=%.0f result=%s", *yearSeed, n, kind.name, time.Since(start).Seconds(), result)
		if result != "ok" && !y.part(t, n, "repair", (*yearStep).repair) {
			t.Fatal("the remaining steps need a working cluster")
		}
	}
	y.part(t, *yearSteps+1, "end", (*yearStep).awaitCopy)
	if interrupted.Err() != nil {
		t.Error("the test was interrupted")
	}
}

// take runs a step and its checks.
func (s *yearStep) take(kind yearKind) {
	if !kind.alongside {
		s.awaitCopy()
	}
	s.start = time.Now()
	kind.run(s)
	s.note("the step is done")
	s.settle()
	s.awaitCopy()
	s.restoreRandomMoment()
	s.checkStores()
	s.checkEvents()
	s.checkStatus()
}

// repair accepts what a failed step has left, so that later steps do not report it again.
func (s *yearStep) repair() {
	s.awaitCopy()
	s.resetPassword()
	s.deploy(s.project)
	s.settle()
	for _, l := range s.ledgers {
		end := time.Now()
		process, found := s.read(l, end)
		if l.process = process; l.judge(found, end, time.Now(), time.Time{}) != nil {
			l.rewound(s.lastStart, end, found)
		}
	}
	s.disagreements()
}
