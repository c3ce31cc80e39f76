package sim

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// The generated simulation draws a project, hosts, operator actions and faults from each seed,
// and judges what users would see. docs/internals/testing.md describes how to run it.
var (
	simFirst     = flag.Int("sim.first", 1, "the first seed")
	simSurvey    = flag.Bool("sim.survey", false, "count the violations of each invariant instead of shrinking scenarios")
	simInvariant = flag.String("sim.invariant", "", "look only for violations of this invariant")
	simFeature   = flag.String("sim.feature", "", "enable these features in every seed, separated by commas")
)

// TestSimGenerated plays generated scenarios.
func TestSimGenerated(t *testing.T) {
	all := playSeeds(t, seedsToRun(5, 20), func(seed uint64) scenario { return generate(seed, strings.Split(*simFeature, ",")) })
	if *simSurvey {
		t.Log("seeds that reach each command and pass:", all.reached)
		return
	}
	if *simSeed < 0 {
		t.Run("directed", func(t *testing.T) { playDirected(t, all) })
	}
	t.Run("coverage", func(t *testing.T) { checkCoverage(t, all) })
}

// playSeeds plays the scenarios of the selected seeds, and shrinks the first one that violates each invariant.
func playSeeds(t *testing.T, seeds []int, draw func(seed uint64) scenario) *survey {
	all := &survey{seeds: map[string][]int{}, examples: map[string]violation{}, reached: map[string]int{}, defects: map[string]int{}}
	t.Run("seeds", func(t *testing.T) {
		for _, seed := range seeds {
			t.Run(fmt.Sprint(seed), func(t *testing.T) {
				inParallel(t)
				playSeed(t, seed, draw(uint64(seed)), all)
			})
		}
	})
	logDefects(t, all.defects, all.runs)
	if !*simSurvey {
		t.Log(all)
		return all
	}
	fmt.Print(all)
	for name, seeds := range all.seeds {
		if isDecisive(name) {
			t.Errorf("%d seeds violate %s. %s", len(seeds), name, replayAdvice(fmt.Sprint(t.Name(), "/seeds/", seeds[0])))
		}
	}
	return all
}

// seedsToRun returns the seeds that the flags select. The arguments are the default numbers of seeds in
// the quick tests and in the other tiers.
func seedsToRun(quick, byDefault int) (seeds []int) {
	if *simSeed >= 0 {
		return slices.Repeat([]int{*simSeed}, max(1, *simRuns))
	}
	if testenv.IsQuick() {
		byDefault = quick
	}
	for n := range cmp.Or(*simRuns, byDefault) {
		seeds = append(seeds, *simFirst+n)
	}
	return seeds
}

// isDecisive reports whether a violation of an invariant fails the test.
func isDecisive(invariant string) bool {
	if *simInvariant != "" {
		return invariant == *simInvariant
	}
	return !isKnownDefect(invariant)
}

func playSeed(t *testing.T, seed int, sc scenario, all *survey) {
	// A survey continues after a violation, so that a common defect hides no other.
	o := play(t, sc, func(invariant string) bool { return !*simSurvey && isDecisive(invariant) })
	news := all.add(seed, o)
	n := slices.IndexFunc(o.violations, func(v violation) bool { return isDecisive(v.invariant) })
	if n < 0 {
		return
	}
	v := o.violations[n]
	if *simSurvey {
		if *simSeed >= 0 || testing.Verbose() {
			t.Errorf("seed %d: %s\n%s\nThe end of the trace:%s", seed, v, sc, v.history())
		}
		return
	}
	if !news[v.invariant] {
		t.Errorf("seed %d: %s", seed, v)
		return
	}
	sc = shrink(sc, func(smaller scenario) bool {
		again, found := playAgain(t, smaller, func(name string) bool { return name == v.invariant }).find(v.invariant)
		if found {
			v = again
		}
		return found
	})
	t.Errorf("seed %d: %s\n%s\nThe end of the trace:%s", seed, v, sc, v.history())
}

// playDirected plays the directed scenarios, and adds what they reach to a survey.
func playDirected(t *testing.T, all *survey) {
	for name, sc := range directedScenarios() {
		t.Run(name, func(t *testing.T) {
			inParallel(t)
			all.reach(playFixed(t, sc))
		})
	}
}

// playFixed plays a scenario, and reports its violations without shrinking it.
func playFixed(t *testing.T, sc scenario) outcome {
	o := play(t, sc, isDecisive)
	for _, v := range o.violations {
		if isDecisive(v.invariant) {
			t.Errorf("%s\n%s\nThe end of the trace:%s", v, sc, v.history())
		}
	}
	return o
}

// survey sums up the outcomes of many seeds.
type survey struct {
	mu   sync.Mutex
	runs int
	took time.Duration
	hits faultCount
	// seeds maps an invariant to the seeds that violate it, and examples to the violation in the
	// lowest of them.
	seeds    map[string][]int
	examples map[string]violation
	// reached maps a command kind or a planner pass to the number of seeds that used it.
	reached map[string]int
	// defects maps a known defect to the number of seeds that show it.
	defects map[string]int
}

func (s *survey) reach(o outcome) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name := range o.reached {
		s.reached[name]++
	}
}

// add records an outcome, and returns the set of invariants that it is the first to violate.
func (s *survey) add(seed int, o outcome) (news map[string]bool) {
	s.reach(o)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.runs++
	for name := range o.defects {
		s.defects[name]++
	}
	s.took += o.took
	s.hits = faultCount{s.hits.all + o.hits.all, s.hits.inside + o.hits.inside}
	news = map[string]bool{}
	for _, v := range o.violations {
		news[v.invariant] = len(s.seeds[v.invariant]) == 0
		seeds := append(s.seeds[v.invariant], seed)
		slices.Sort(seeds)
		if s.seeds[v.invariant] = seeds; seeds[0] == seed {
			v.trace = nil
			s.examples[v.invariant] = v
		}
	}
	return news
}

func (s *survey) String() string {
	const shown = 12
	var b strings.Builder
	fmt.Fprintf(&b, "%d seeds, %s of virtual time each\n", s.runs, (s.took / time.Duration(max(1, s.runs))).Round(time.Second))
	fmt.Fprintf(&b, "%d of %d faults have hit an operation in progress\n", s.hits.inside, s.hits.all)
	for _, name := range slices.Sorted(maps.Keys(s.seeds)) {
		seeds := s.seeds[name]
		fmt.Fprintf(&b, "%5d  %s, seeds %v\n", len(seeds), name, seeds[:min(shown, len(seeds))])
		fmt.Fprintf(&b, "         %s\n", s.examples[name].detail)
	}
	return b.String()
}
