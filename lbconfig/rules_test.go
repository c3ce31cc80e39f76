package lbconfig_test

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os/exec"
	"runtime"
	"slices"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

var (
	firstSeed = flag.Int("rules.first", 1, "the first seed of TestRules")
	seedCount = flag.Int("rules.runs", 1000, "the number of seeds of TestRules")
)

// run is a generated workload, played through the Lua and through a plain twin. See testdata/sim.
type run struct {
	Seed int
	// Group is "healthy" for a site below its capacity, or "misleading" if such a site is measured as full.
	Kind, Group string
	// Limit is what limits an instance: "cpu", "accept", "declared" or "hidden".
	Limit            string
	Capacity, Factor float64
	Patience         float64
	Classes          []clientClass
	// Avoided maps the port of an instance to the seconds for which it kept failing its tests.
	Avoided map[string]float64
	Cause   string
	// LongestWait is the longest time for which nginx held a request, in seconds.
	LongestWait float64 `json:"longest_wait"`
	// Completed has the responses in each second of the event.
	Completed []float64
}

// clientClass counts the requests of a kind of client, and those that failed with the Lua and with the twin.
type clientClass struct {
	Name                string
	Sent, Failed, Plain int
}

// isNoWorse allows for the chance in a site's own failures: two requests, or 0.5%.
func (r run) isNoWorse() bool {
	return !slices.ContainsFunc(r.Classes, func(c clientClass) bool { return c.Failed > c.Plain+max(2, c.Sent/200) })
}

// keepsInstances reports whether no instance fails its tests for so long that the daemon would replace it.
func (r run) keepsInstances() bool {
	const replacedAfter = 20
	return !slices.ContainsFunc(slices.Collect(maps.Values(r.Avoided)), func(seconds float64) bool { return seconds >= replacedAfter })
}

// goodput returns the fraction of the capacity that was completed in some seconds.
func (r run) goodput(seconds []float64) float64 {
	sum := 0.0
	for _, n := range seconds {
		sum += n
	}
	return sum / float64(len(seconds)) / r.Capacity
}

// recovery returns the second from which the site completes 90% of its capacity to the end of the event, or false.
func (r run) recovery() (int, bool) {
	for second, n := range r.Completed[:len(r.Completed)-10] {
		if n > r.Capacity/2 && r.goodput(r.Completed[second:]) >= 0.9 {
			return second, true
		}
	}
	return 0, false
}

// play plays count seeds from first on, in steps. If mixedKind is not empty, all seeds are of that kind.
func play(ctx context.Context, luajit string, first, count, step int, mixedKind string) ([]run, error) {
	cmd := exec.CommandContext(ctx, luajit, "main.lua", fmt.Sprint(first), fmt.Sprint(count), fmt.Sprint(step))
	if mixedKind != "" {
		cmd.Args = append(cmd.Args, mixedKind)
	}
	cmd.Dir = "testdata/sim"
	out, err := cmd.CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("%w: %s", err, out[max(0, len(out)-2000):])
	}
	runs, lines := make([]run, count), json.NewDecoder(bytes.NewReader(out))
	for n := range runs {
		if err := lines.Decode(&runs[n]); err != nil {
			return nil, err
		}
	}
	return runs, nil
}

func playRules(t *testing.T) []run {
	luajit, parts := testenv.Tool(t, "luajit"), make([][]run, runtime.NumCPU())
	var all errgroup.Group
	for n := range parts {
		all.Go(func() (err error) {
			parts[n], err = play(t.Context(), luajit, *firstSeed+n, (*seedCount-n+len(parts)-1)/len(parts), len(parts), "")
			return err
		})
	}
	if err := all.Wait(); err != nil {
		t.Fatal(err)
	}
	return slices.Concat(parts...)
}

func where(runs []run, keep func(run) bool) []run {
	return slices.DeleteFunc(slices.Clone(runs), func(r run) bool { return !keep(r) })
}

func ofKind(runs []run, kind string) []run {
	return where(runs, func(r run) bool { return r.Kind == kind })
}

// wantMost fails unless a fraction of the runs is good.
func wantMost(t *testing.T, what string, runs []run, fraction float64, isGood func(run) bool) {
	t.Helper()
	var bad []int
	for _, r := range runs {
		if !isGood(r) {
			bad = append(bad, r.Seed)
		}
	}
	report := t.Logf
	if len(runs) == 0 || float64(len(runs)-len(bad)) < fraction*float64(len(runs)) {
		report = t.Errorf
	}
	report("%s: %d of %d runs, want %.0f%%; the other seeds are %v", what, len(runs)-len(bad), len(runs), 100*fraction, bad)
}

func median(values []float64) float64 {
	slices.Sort(values)
	return values[len(values)/2]
}

// TestRules plays the shipped Lua in virtual time. To look at one seed, run "luajit main.lua SEED 1" in testdata/sim.
func TestRules(t *testing.T) {
	testenv.CI(t)
	runs := playRules(t)
	t.Run("never worse", func(t *testing.T) {
		wantMost(t, "invariant: no worse below capacity", where(runs, func(r run) bool { return r.Group == "healthy" }), 1, run.isNoWorse)
		wantMost(t, "no worse if measured as full", where(runs, func(r run) bool { return r.Group == "misleading" }), 0.95, run.isNoWorse)
		wantMost(t, "no worse", runs, 0.99, run.isNoWorse)
	})
	t.Run("overload", func(t *testing.T) { checkOverloads(t, ofKind(runs, "overload")) })
	t.Run("crawler", func(t *testing.T) { checkCrawlers(t, runs) })
	t.Run("crawler on three hosts", checkSharedCrawler)
	t.Run("avoidance", func(t *testing.T) {
		wantMost(t, "the flaky instance is avoided", ofKind(runs, "flaky"), 1, func(r run) bool { return r.Avoided["1"] > 0 })
		wantMost(t, "no good instance is replaced", where(runs, func(r run) bool { return r.Group != "troubled" }), 1, run.keepsInstances)
	})
}

func checkOverloads(t *testing.T, runs []run) {
	for _, limit := range []string{"accept", "cpu", "declared"} {
		var goodputs []float64
		for _, r := range where(runs, func(r run) bool { return r.Limit == limit }) {
			goodputs = append(goodputs, r.goodput(r.Completed))
		}
		if m := median(goodputs); m < 0.9 {
			t.Errorf("%s: the median goodput is %.2f", limit, m)
		}
		t.Logf("%s: the goodput is %.2f to %.2f, with a median of %.2f", limit, slices.Min(goodputs), slices.Max(goodputs), median(goodputs))
	}
	visible := where(runs, func(r run) bool { return r.Limit != "hidden" })
	wantMost(t, "90% of the capacity", visible, 0.9, func(r run) bool { return r.goodput(r.Completed) >= 0.9 })

	// A hidden pool first works off what arrived until its clients left, which can outlast the event.
	const longestBacklog = 30
	hidden := where(runs, func(r run) bool { return r.Limit == "hidden" && r.Factor*r.Patience <= longestBacklog })
	wantMost(t, "a hidden pool recovers", hidden, 0.75, func(r run) bool {
		second, ok := r.recovery()
		if ok {
			t.Logf("at %.1f times the capacity and a patience of %.0f s, a hidden pool recovers after %d s", r.Factor, r.Patience, second)
		}
		return ok
	})
}

func checkCrawlers(t *testing.T, runs []run) {
	arePagesServed := func(r run) bool { return float64(r.Classes[0].Failed) <= 0.05*float64(r.Classes[0].Sent) }
	archives := ofKind(runs, "archive")
	wantMost(t, "95% of the pages beside a slow route", archives, 0.9, arePagesServed)
	wantMost(t, "the route is named", archives, 0.9, func(r run) bool { return r.Cause == "route GET /archive/7" })
	for _, limit := range []string{"accept", "cpu", "declared", "hidden"} {
		total := totalPages(where(ofKind(runs, "crawler"), func(r run) bool { return r.Limit == limit }))
		if 3*total.Failed > 2*total.Plain {
			t.Errorf("%s: too many pages fail beside other crawlers", limit)
		}
		t.Logf("%s: beside other crawlers, %d of %d pages fail, and %d behind the twin", limit, total.Failed, total.Sent, total.Plain)
	}
}

// checkSharedCrawler expects less than checkCrawlers. A host ends a limit that does not help its own requests, also
// if the other hosts cause the delay.
func checkSharedCrawler(t *testing.T) {
	runs, err := play(t.Context(), testenv.Tool(t, "luajit"), *firstSeed, 50, 1, "shared_archive")
	if err != nil {
		t.Fatal(err)
	}
	total := totalPages(runs)
	if 3*total.Failed > 2*total.Plain {
		t.Error("too many pages fail")
	}
	t.Logf("%d of %d pages fail, and %d behind the twin", total.Failed, total.Sent, total.Plain)
	wantMost(t, "no worse", runs, 0.95, run.isNoWorse)
}

func totalPages(runs []run) (total clientClass) {
	for _, r := range runs {
		pages := r.Classes[0]
		total.Sent, total.Failed, total.Plain = total.Sent+pages.Sent, total.Failed+pages.Failed, total.Plain+pages.Plain
	}
	return total
}

func TestRoundsEnd(t *testing.T) {
	testenv.CI(t)
	cmd := exec.CommandContext(t.Context(), testenv.Tool(t, "luajit"), "rounds.lua")
	cmd.Dir = "testdata/sim"
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
