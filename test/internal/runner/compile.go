package main

import (
	"context"
	"fmt"
	"path"
	"path/filepath"
	"slices"

	"github.com/supervisord/supervisord/test/internal/replay"
)

// binary returns the path of a package's test binary. The binaries stay in bin/tests, because go links
// a test again unless it finds a current binary, and linking costs as much as running the quick tests.
func (r *runner) binary(pkg string, s stage) string {
	// One go command names its outputs by the last element of their directories, so packages that share
	// that element get different directories.
	namesakes := r.catalog.where(func(t test) bool { return path.Base(t.pkg) == path.Base(pkg) }).byPackage()
	n := slices.IndexFunc(namesakes, func(c catalog) bool { return c[0].pkg == pkg })
	kind := "plain"
	switch {
	case s.race:
		kind = "race"
	case s.replay:
		kind = "replay"
	}
	return filepath.Join(r.root, "bin", "tests", fmt.Sprint(kind, n), path.Base(pkg)+".test")
}

// compile brings the test binaries of a stage up to date.
func (r *runner) compile(ctx context.Context, s stage) error {
	if s.replay {
		r.compilingReplay.Lock()
		defer r.compilingReplay.Unlock()
	}
	packages := map[string][]string{}
	for _, c := range s.tests.byPackage() {
		dir := filepath.Dir(r.binary(c[0].pkg, s))
		packages[dir] = append(packages[dir], "./"+c[0].pkg)
	}
	for dir, list := range packages {
		args := []string{"test", "-c", "-vet=off", "-tags=hosts", "-ldflags=-s -w", "-o", dir + "/"}
		if s.race {
			args = append(args, "-race")
		}
		if s.replay {
			flags, err := replay.Flags(ctx, filepath.Join(r.root, "bin", "tests", "overlay"))
			if err != nil {
				r.progress.printf("%s runs on the stock runtime, where a seed may not replay: %v", s.name, err)
			}
			args = append(args, flags...)
		}
		if out, err := r.command(ctx, s, "go", append(args, list...)...).CombinedOutput(); err != nil {
			return fmt.Errorf("compile the tests: %w\n%s", err, out)
		}
	}
	return nil
}
