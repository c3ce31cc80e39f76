package lbconfig_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os/exec"
	"runtime"
	"slices"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/internal/decide/overload"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

var (
	firstSeed = flag.Int("rules.first", 1, "the first seed of TestRules")
	seedCount = flag.Int("rules.runs", 1000, "the number of seeds of TestRules")
)

// run is a generated workload, played through the rules and through a plain twin. See testdata/sim.
type run struct {
	Seed int
	// Group is "healthy" for a site below its capacity.
	Kind, Group string
	// Limit is what limits an instance: "cpu" or "pool".
	Limit            string
	Capacity, Factor float64
	Classes          []clientClass
	// Avoided maps the port of an instance to the seconds for which it kept failing its tests.
	Avoided map[string]float64
	Cause   string
	// LongestWait is the longest time for which nginx held a request, in seconds.
	LongestWait float64 `json:"longest_wait"`
	// Late counts the responses that took over half a second, and PlainLate those of the twin.
	Late      int
	PlainLate int `json:"plain_late"`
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

// play plays count seeds from first on, in steps. If kind is not empty, all seeds are of that kind.
// It responds to the model's reports as the deciding daemon does.
func play(ctx context.Context, luajit string, first, count, step int, kind string) (runs []run, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cmd := exec.CommandContext(ctx, luajit, "main.lua", fmt.Sprint(first), fmt.Sprint(count), fmt.Sprint(step))
	if kind != "" {
		cmd.Args = append(cmd.Args, kind)
	}
	var problems bytes.Buffer
	cmd.Dir, cmd.Stderr = "testdata/sim", &problems
	toModel, inErr := cmd.StdinPipe()
	fromModel, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		return nil, err
	}
	if runs, err = serveModel(fromModel, toModel); err != nil {
		cancel()
	}
	if err := errors.Join(err, cmd.Wait()); err != nil {
		return nil, fmt.Errorf("%w: %s", err, &problems)
	}
	return runs, nil
}

// serveModel reads lines that hold either a host's report or the result of a run.
func serveModel(from io.Reader, to io.Writer) (runs []run, err error) {
	var site overload.Site
	for lines := json.NewDecoder(from); lines.More(); {
		var line struct {
			run
			Now    float64
			Host   string
			Report *overload.Report
		}
		if err := lines.Decode(&line); err != nil {
			return nil, err
		}
		if line.Report == nil {
			runs, site = append(runs, line.run), overload.Site{}
		} else if _, err := fmt.Fprintln(to, site.Decide(line.Now, line.Host, *line.Report)); err != nil {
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

// TestRules plays the shipped Lua and the daemon's rule in virtual time. To look at one seed, pass
// -rules.first=SEED -rules.runs=1.
func TestRules(t *testing.T) {
	testenv.CI(t)
	runs := playRules(t)
	t.Run("never worse", func(t *testing.T) {
		wantMost(t, "invariant: no worse below capacity", where(runs, func(r run) bool { return r.Group == "healthy" }), 1, run.isNoWorse)
		wantMost(t, "no worse", runs, 0.99, run.isNoWorse)
	})
	t.Run("overload", func(t *testing.T) { wantMost(t, "90% of the capacity", ofKind(runs, "overload"), 0.9, completes(0.9)) })
	t.Run("crawler", func(t *testing.T) {
		archives := ofKind(runs, "archive")
		wantMost(t, "95% of the pages beside a slow route", archives, 0.9, run.servesPages)
		wantMost(t, "the crawler is named", archives, 0.9, func(r run) bool { return r.Cause != "" })
		wantMost(t, "95% of the pages beside any crawler", ofKind(runs, "crawler"), 0.9, run.servesPages)
	})
	t.Run("avoidance", func(t *testing.T) {
		wantMost(t, "the flaky instance is avoided", ofKind(runs, "flaky"), 1, func(r run) bool { return r.Avoided["1"] > 0 })
		wantMost(t, "no good instance is replaced", where(runs, func(r run) bool { return r.Group != "troubled" }), 1, run.keepsInstances)
	})
}

func (r run) servesPages() bool {
	return float64(r.Classes[0].Failed) <= 0.05*float64(r.Classes[0].Sent)
}
