package main

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

//go:embed testdata/guard.go
var guardSource []byte

// A guard is a generated mutant and its fate.
type guard struct {
	removal
	subject, file string
	// caught describes the failure, and is empty for a survivor. infected counts the tests that it changes.
	caught   string
	infected int
}

func (g guard) name() string { return g.subject + " " + g.file + " " + g.key }

func (g guard) String() string {
	fate := fmt.Sprintf("survived %d infected tests", g.infected)
	if g.caught != "" {
		fate = "caught: " + g.caught
	}
	return fmt.Sprintf("%s:%d\t%s\t%s", g.file, g.line, g.key, fate)
}

// generateAll returns the subjects' files with their switches, and all mutants.
func generateAll(root string) (files map[string][]byte, all []guard, err error) {
	files = map[string][]byte{}
	for _, s := range subjects() {
		for _, entry := range s.files {
			name, functions, _ := strings.Cut(entry, " ")
			text, err := os.ReadFile(filepath.Join(root, name))
			if err != nil {
				return nil, nil, err
			}
			mutated, removals, err := generate(name, text, len(all)+1, strings.Fields(functions)...)
			if err != nil {
				return nil, nil, err
			}
			files[name] = mutated
			for _, r := range removals {
				all = append(all, guard{removal: r, subject: s.name, file: name})
			}
		}
	}
	return files, all, nil
}

// runGuards runs the generated mutants against the quick tests.
func (h harness) runGuards(ctx context.Context) error {
	if err := h.prepare("guards"); err != nil {
		return err
	}
	reasons, err := readSurvivors(filepath.Join(h.root, survivorsFile))
	if err != nil {
		return err
	}
	files, all, err := generateAll(h.root)
	if err != nil {
		return err
	}
	selected := slices.DeleteFunc(slices.Clone(all), func(g guard) bool { return !h.mutants.MatchString(g.name()) })
	if len(selected) == 0 {
		return errors.New("no mutant matches")
	}
	files[switchPackage+"/guard.go"] = guardSource
	overlay, err := h.writeOverlay(files)
	if err != nil {
		return err
	}
	tests, err := h.quickTests(ctx, overlay, selected)
	if err != nil || h.parallel < 1 {
		return err
	}
	fmt.Printf("running %d tests without a mutant, then %d mutants; the output of failures goes to %s\n", len(tests), len(selected), h.work)
	if err := h.each(ctx, len(tests), func(ctx context.Context, n int) error { return h.measure(ctx, tests[n]) }); err != nil {
		return err
	}
	for _, u := range tests {
		if u.Failure != "" {
			return fmt.Errorf("%s in %s fails without a mutant: %s", u.name, u.dir, u.Failure)
		}
	}
	slices.SortStableFunc(tests, func(a, b *unit) int { return cmp.Compare(a.Took, b.Took) })
	if err := h.each(ctx, len(selected), func(ctx context.Context, n int) error {
		err := h.huntGuard(ctx, &selected[n], tests)
		if err == nil {
			fmt.Println(selected[n])
		}
		return err
	}); err != nil {
		return err
	}
	fmt.Print(reasons.scores(selected))
	return reasons.check(all, selected)
}

// quickTests compiles the packages that test the mutants, and returns a unit for each of their tests.
func (h harness) quickTests(ctx context.Context, overlay string, mutants []guard) (all []*unit, err error) {
	var packages []string
	for _, g := range mutants {
		packages = append(packages, testers(g.file)...)
	}
	slices.Sort(packages)
	for _, pkg := range slices.Compact(packages) {
		b, err := h.compile(ctx, overlay, pkg)
		if err != nil {
			return nil, err
		}
		names, err := exec.CommandContext(ctx, b.path, "-test.list=^(Test|Fuzz|Example)").Output()
		if err != nil {
			return nil, fmt.Errorf("list the tests of %s: %w", pkg, err)
		}
		for name := range strings.FieldsSeq(string(names)) {
			if h.tests.MatchString(name) {
				all = append(all, quickUnit(b, name))
			}
		}
	}
	return all, nil
}

// quickUnit returns a unit that runs the named tests as make unit does.
func quickUnit(b binary, names ...string) *unit {
	name := strings.Join(names, "|")
	return &unit{
		binary: b,
		name:   name,
		args:   []string{"-test.run=^(" + name + ")$", "-test.short", "-test.failfast"},
		env:    []string{"SUPERVISORD_TEST_TIER=unit", "RAPID_SEED=1", "RAPID_NOFAILFILE=true", "RAPID_SHRINKTIME=0s"},
	}
}

const (
	// hangLimit is how long tests may take with a mutant, in addition to five times their usual duration.
	hangLimit = 5 * time.Second
	// batchSize is the number of tests in one process. Most tests take less time than its start.
	batchSize = 16
)

// huntGuard runs the tests that a mutant infects, until one fails, panics or hangs.
func (h harness) huntGuard(ctx context.Context, g *guard, tests []*unit) (err error) {
	log := filepath.Join(h.work, fmt.Sprintf("%s-%d-%d.log", filepath.Base(g.file), g.line, g.number))
	for _, pkg := range testers(g.file) {
		dir := filepath.Join(h.root, pkg)
		infected := slices.DeleteFunc(slices.Clone(tests), func(u *unit) bool { return u.dir != dir || !slices.Contains(u.Infected, g.number) })
		g.infected += len(infected)
		for batch := range slices.Chunk(infected, batchSize) {
			var names []string
			timeout := hangLimit
			for _, u := range batch {
				names = append(names, u.name)
				timeout += 5 * u.Took
			}
			g.caught, err = quickUnit(batch[0].binary, names...).run(ctx, fmt.Sprint("MUTANT_GUARD=", g.number), timeout, log)
			if err != nil || g.caught != "" {
				return err
			}
		}
	}
	return nil
}
