package main

import (
	"go/ast"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

const root = "../../.."

func moduleCatalog(t *testing.T) catalog {
	t.Helper()
	c, err := readCatalog(os.DirFS(root))
	if err != nil || len(c) == 0 {
		t.Fatalf("found %d tests: %v", len(c), err)
	}
	return c
}

// homeless returns the tests that no stage of their own tier runs, with the reasons.
func homeless(c catalog) (found []string) {
	type place struct {
		test test
		tier testenv.Tier
	}
	runs := map[place]bool{}
	for _, s := range allStages(c, 2, 1) {
		for _, t := range s.tests {
			// Only a stage with flags can request a test.
			if !t.onRequest || (len(s.flags)+len(s.setup) > 0 && !s.race) {
				runs[place{t, s.tier}] = true
			}
		}
	}
	for _, t := range c {
		switch {
		case tools()[t.String()] != "":
		case !runs[place{t, t.tier}]:
			found = append(found, t.String()+" is in no stage of the tier "+string(t.tier))
		case t.tier == testenv.TierUnit && !runs[place{t, testenv.TierFull}] && t.String() != "test/hosts.TestLedger":
			// A helper may skip a test that has no mark.
			found = append(found, t.String()+" must start with testenv.MainJob, CI, Release or Full")
		}
	}
	return found
}

func TestEveryTestIsInATier(t *testing.T) {
	c := moduleCatalog(t)
	for _, problem := range homeless(c) {
		t.Error(problem)
	}
	for name := range tools() {
		if !slices.ContainsFunc(c, func(t test) bool { return t.String() == name && t.onRequest }) {
			t.Errorf("the tool %s does not exist, or does not call testenv.OnRequest", name)
		}
	}
	var names []string
	for _, s := range allStages(c, 2, 1) {
		if (len(s.tests) == 0 && len(s.setup) == 0) || slices.Contains(names, s.name) {
			t.Errorf("the stage %s is empty or defined twice", s.name)
		}
		names = append(names, s.name)
	}
}

func TestTestsOutsideTheTiersAreFound(t *testing.T) {
	file := func(source string) *fstest.MapFile { return &fstest.MapFile{Data: []byte("package p\n" + source)} }
	c, err := readCatalog(fstest.MapFS{
		"a/a_test.go": file(`
			func TestMain(m *testing.M) {}
			func TestQuick(t *testing.T) {}
			func TestSlow(t *testing.T) { testenv.Full(t) }
			func TestNeedsFlag(t *testing.T) { testenv.OnRequest(t, false, "-flag") }
			func ExampleSilent() {}
			func ExampleLoud() {
				// Output: loud
			}`),
		"test/hosts/h_test.go":   file("func TestUnmarked(t *testing.T) {}\nfunc TestMarked(t *testing.T) { testenv.Full(t) }"),
		"a/testdata/b/b_test.go": file("func TestIgnored(t *testing.T) {}"),
	})
	want := []string{"TestQuick", "TestSlow", "TestNeedsFlag", "ExampleLoud", "TestUnmarked", "TestMarked"}
	if err != nil || !slices.Equal(c.names(), want) {
		t.Fatalf("found %v, %v; want %v", c.names(), err, want)
	}
	want = []string{"a.TestNeedsFlag is in no stage of the tier unit", "test/hosts.TestUnmarked must start with testenv.MainJob, CI, Release or Full"}
	if got := homeless(c); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// A test that skips on its own terms could be skipped in every tier.
func TestOnlyTestenvSkipsTests(t *testing.T) {
	err := eachGoFile(os.DirFS(root), func(name string, file *ast.File) {
		for n := range ast.Preorder(file) {
			call := callee(n)
			receiver, method, _ := strings.Cut(call, ".")
			skips := slices.Contains([]string{"Skip", "Skipf", "SkipNow"}, method) && receiver != "book"
			if (skips || call == "testing.Short") && !strings.HasPrefix(name, "internal/testkit/testenv/") {
				t.Errorf("%s calls %s: use package testenv", name, call)
			}
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestSelectingStages(t *testing.T) {
	all := []stage{
		{name: "unit", tier: testenv.TierUnit}, {name: "main-job", tier: testenv.TierTest},
		{name: "e2e", tier: testenv.TierCI}, {name: "hosts", tier: testenv.TierCI}, {name: "fuzz", tier: testenv.TierFull},
	}
	for arguments, want := range map[string]string{
		"unit": "unit", "test": "unit main-job", "ci": "e2e hosts", "full": "unit main-job e2e hosts fuzz",
		"fuzz e2e": "e2e fuzz", "1/2": "unit e2e fuzz", "2/2": "main-job hosts", "e2e host": "", "3/2": "", "1/0": "",
	} {
		selected, err := selectStages(all, strings.Fields(arguments))
		var names []string
		for _, s := range selected {
			names = append(names, s.name)
		}
		if got := strings.Join(names, " "); got != want || (err != nil) != (want == "") {
			t.Errorf("%s: got %q, %v; want %q", arguments, got, err, want)
		}
	}
}

func TestNameWithoutNumberSelectsNumberedStages(t *testing.T) {
	all := allStages(moduleCatalog(t), 2, 1)
	for argument, want := range map[string]int{"collisions-full": 5, "collisions-full-2": 1, "scenarios": 1, "e2e-race-1": 1, "newest": 0} {
		if selected, err := selectStages(all, []string{argument}); len(selected) != want || (err != nil) != (want == 0) {
			t.Errorf("%s: got %d stages, %v; want %d", argument, len(selected), err, want)
		}
	}
}

func TestEveryGuaranteeIsProvenBeforeARelease(t *testing.T) {
	page, err := os.ReadFile(root + "/docs/internals/guarantees.md")
	if err != nil {
		t.Fatal(err)
	}
	var proven []string
	for _, s := range allStages(moduleCatalog(t), 2, 1) {
		if s.tier != testenv.TierFull {
			proven = append(proven, s.tests.where(upTo(s.tier)).names()...)
		}
	}
	guarantees, _, _ := strings.Cut(string(page), "## Not guaranteed")
	testName := regexp.MustCompile(`\bTest[A-Z]\w*`)
	for guarantee := range strings.SplitSeq(guarantees, "\n- ") {
		cited := testName.FindAllString(guarantee, -1)
		if len(cited) == 0 {
			t.Errorf("this guarantee names no test: %s", guarantee)
		}
		for _, name := range cited {
			if !slices.Contains(proven, name) {
				t.Errorf("%s runs neither in the gate nor in make test-release", name)
			}
		}
	}
}

func TestOnlyTheFullTierDrawsNewSeeds(t *testing.T) {
	c := moduleCatalog(t)
	stagesOn := func(day int) []stage {
		seed, err := searchSeed("", time.Date(2027, time.January, day, 12, 0, 0, 0, time.UTC))
		if err != nil {
			t.Fatal(err)
		}
		return allStages(c, 2, seed)
	}
	tomorrow := stagesOn(2)
	for n, s := range stagesOn(1) {
		changes := !reflect.DeepEqual(s, tomorrow[n])
		if changes && s.tier != testenv.TierFull {
			t.Errorf("%s changes from day to day", s.name)
		}
		if !changes && s.tier == testenv.TierFull && s.replay {
			t.Errorf("%s plays the same seeds each day", s.name)
		}
	}
	if seed, err := searchSeed("-1", time.Now()); err == nil {
		t.Errorf("SEED=-1 selects the seed %d, want an error", seed)
	}
}
