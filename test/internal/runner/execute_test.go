package main

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// sample has a test for each way to end. A test that calls once fails only in its first run.
const sample = `package sample

import (
	"os"
	"testing"
)

func once(t *testing.T, why string) {
	if os.Mkdir(t.Name(), 0o755) == nil {
		t.Run("part", func(t *testing.T) { t.Error(why) })
	}
}

func TestPasses(t *testing.T)    {}
func TestFails(t *testing.T)     { t.Error("always") }
func TestByChance(t *testing.T)  { once(t, "gave up waiting") }
func TestInvariant(t *testing.T) { once(t, "violated invariant: requests were lost") }
func TestRace(t *testing.T)      { once(t, "WARNING: DATA RACE") }
func TestBystander(t *testing.T) { println("WARNING: DATA RACE") }
func TestNoIPv6(t *testing.T)    { t.Skip("` + testenv.SkipInapplicable + `no IPv6") }
func TestSkipped(t *testing.T)   { t.Skip("` + testenv.SkipTier + `") }
func TestExits(t *testing.T)     { os.Exit(3) }
`

func TestVerdictsAndReruns(t *testing.T) {
	testenv.CI(t)
	for _, tc := range []struct {
		tier                 testenv.Tier
		tests, failed, flaky string
	}{
		{testenv.TierTest, "TestPasses|TestByChance", "TestByChance", ""},
		{testenv.TierCI, "TestPasses|TestByChance|TestNoIPv6", "", "TestByChance"},
		{testenv.TierCI, "TestFails|TestInvariant|TestRace|TestSkipped", "TestFails TestInvariant TestRace TestSkipped", ""},
		{testenv.TierCI, "TestPasses|TestExits", "TestExits", ""},
		{testenv.TierCI, "TestBystander", "", ""},
	} {
		t.Chdir(t.TempDir())
		testenv.WriteFiles(t, ".", map[string]string{"go.mod": "module m\n", "sample/sample_test.go": sample})
		r, err := newRunner(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var out testenv.Log
		r.progress.out = &out
		s := stage{name: "sample", tier: tc.tier, tests: r.catalog.where(named(tc.tests))}
		for n := range s.tests {
			s.tests[n].tier = tc.tier
		}
		o := r.execute(t.Context(), s)
		r.rerun(t.Context(), o)
		names := func(results []*result) string {
			var c catalog
			for _, result := range results {
				c = append(c, result.test)
			}
			return strings.Join(c.names(), " ")
		}
		// Only the stage whose test passes its rerun succeeds.
		err = r.summarize([]*outcome{o})
		if names(o.failed) != tc.failed || names(o.flaky) != tc.flaky || (err == nil) != (tc.flaky != "") {
			t.Errorf("%+v: failed %q, flaky %q, error %v\n%s", tc, names(o.failed), names(o.flaky), err, out.String())
		}
		if tc.flaky != "" && (!strings.Contains(out.String(), "TestByChance is FLAKY") || !strings.Contains(out.String(), "TestNoIPv6: no IPv6")) {
			t.Errorf("the summary omits the flaky or the skipped test:\n%s", out.String())
		}
	}
}

func TestSharedSetupRunsUntilItSucceeds(t *testing.T) {
	testenv.CI(t)
	r := &runner{root: t.TempDir(), progress: &progress{out: new(testenv.Log)}}
	// The command succeeds only in its second run.
	s := stage{name: "sample", setup: []string{`echo >>runs; [ "$(wc -l <runs)" = 2 ]`}}
	for n, want := range []bool{false, true, true} {
		if o := r.execute(t.Context(), s); o.passed() != want {
			t.Errorf("stage %d has the errors %v, want a pass: %v", n+1, o.errs, want)
		}
	}
}
