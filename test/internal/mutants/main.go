// Mutants measures the simulation by planting one bug at a time. With -guards, it measures the quick
// tests by removing one guard at a time. See docs/internals/testing.md.
//
// Compiling takes much longer than a seed, so one build overlay has all mutants, each behind a
// run-time switch. A first pass without an active mutant records which mutants would change a
// value in each seed. Each mutant then runs only in those seeds, until one fails.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
)

type harness struct {
	// root is the checkout, and work is the directory for binaries, records and logs.
	root, work, list string
	mutants, tests   regexp.Regexp
	parallel         int
	reuse            bool
}

// A result is the fate of one mutant.
type result struct {
	mutant
	// caught describes the failure, and is empty for a survivor. infected counts the seeds and tests that it changes.
	caught   string
	infected int
}

func main() {
	var h harness
	everything := regexp.MustCompile("")
	flag.StringVar(&h.root, "dir", ".", "the checkout to measure")
	flag.StringVar(&h.list, "list", "test/internal/mutants/mutants.yaml", "the list of mutants")
	flag.TextVar(&h.mutants, "run", everything, "run only the mutants whose name matches this `regexp`")
	flag.TextVar(&h.tests, "tests", everything, "run only the tests that match this `regexp`, such as TestSimGenerated/seed=7$")
	flag.IntVar(&h.parallel, "p", runtime.NumCPU(), "the number of parallel processes; 0 only compiles")
	flag.BoolVar(&h.reuse, "reuse", false, "reuse the first pass of an earlier run of the same binaries")
	guards := flag.Bool("guards", false, "run generated mutants against the quick tests, instead of the list against the simulation")
	flag.Parse()
	run := h.run
	if *guards {
		run = h.runGuards
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

// prepare creates the work directory with the given name.
func (h *harness) prepare(name string) (err error) {
	if h.root, err = filepath.Abs(h.root); err != nil {
		return err
	}
	h.work = filepath.Join(h.root, "bin", name)
	return os.MkdirAll(filepath.Join(h.work, "records"), 0o750)
}

func (h harness) run(ctx context.Context) error {
	all, err := readList(h.list)
	if err != nil {
		return err
	}
	if err := h.prepare("mutants"); err != nil {
		return err
	}
	files, stale := mutate(h.root, all)
	var selected []int
	var faults []error
	for n, m := range all {
		if err := stale[m.Name]; h.mutants.MatchString(m.Name) && err != nil {
			faults = append(faults, fmt.Errorf("%s does not apply: %w", m.Name, err))
		} else if h.mutants.MatchString(m.Name) {
			selected = append(selected, n)
		}
	}
	overlay, err := h.writeOverlay(files)
	if err != nil {
		return err
	}
	units, err := h.units(ctx, overlay)
	if err != nil || h.parallel < 1 {
		return errors.Join(append(faults, err)...)
	}

	fmt.Printf("running %d seeds and tests without a mutant; the output of failures goes to %s\n", len(units), h.work)
	if err := h.each(ctx, len(units), func(ctx context.Context, n int) error { return h.measure(ctx, units[n]) }); err != nil {
		return err
	}
	for _, u := range units {
		if u.Failure != "" {
			fmt.Printf("%s fails without a mutant, and is not used: %s\n", u.name, u.Failure)
		}
	}
	results := make([]result, len(selected))
	if err := h.each(ctx, len(selected), func(ctx context.Context, n int) (err error) {
		if results[n], err = h.hunt(ctx, selected[n], all, units); err == nil {
			fmt.Println(results[n])
		}
		return err
	}); err != nil {
		return err
	}
	caught, err := score(results)
	fmt.Printf("caught %d of %d mutants\n", caught, len(results))
	return errors.Join(append(faults, err)...)
}

// each calls f for 0 to count-1, in parallel.
func (h harness) each(ctx context.Context, count int, f func(context.Context, int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(h.parallel)
	for n := range count {
		group.Go(func() error { return f(ctx, n) })
	}
	return group.Wait()
}

// hunt runs the units that the mutant at a position infects, until one fails, panics or hangs.
func (h harness) hunt(ctx context.Context, position int, all []mutant, units []*unit) (result, error) {
	m := all[position]
	active := fmt.Sprintf("MUTANT=%d %d", position, slices.IndexFunc(all, func(other mutant) bool { return other.Name == m.Needs }))
	units = slices.DeleteFunc(slices.Clone(units), func(u *unit) bool { return u.Failure != "" || !slices.Contains(u.Infected, position) })
	r := result{mutant: m, infected: len(units)}
	for _, u := range units {
		failure, err := u.run(ctx, active, 3*time.Minute+10*u.Took, filepath.Join(h.work, m.Name+".log"))
		if err != nil {
			return r, fmt.Errorf("%s in %s: %w", m.Name, u.name, err)
		}
		if failure != "" {
			r.caught = u.name + ": " + failure
			break
		}
	}
	return r, nil
}

func (r result) String() string {
	fate := fmt.Sprintf("SURVIVED %d infected seeds and tests", r.infected)
	switch {
	case r.caught != "":
		return fmt.Sprintf("%-34s caught by %s (%d infected)", r.Name, r.caught, r.infected)
	case r.infected == 0:
		fate = "NEVER REACHED"
	}
	if r.Survives != "" {
		fate += ": " + r.Survives
	}
	return fmt.Sprintf("%-34s %s", r.Name, fate)
}

// score counts the caught mutants. It fails below 9 in 10, or if a survivor has no stated reason.
func score(results []result) (caught int, err error) {
	for _, r := range results {
		if r.caught != "" {
			caught++
		} else if r.Survives == "" {
			err = errors.Join(err, fmt.Errorf("%s needs an invariant or a reason: %s", r.Name, r.Harm))
		}
	}
	if len(results) == 0 || 10*caught < 9*len(results) {
		err = errors.Join(err, errors.New("the simulation must catch at least 9 in 10 mutants"))
	}
	return caught, err
}
