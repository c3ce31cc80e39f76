// Package compat_test checks the Go API and the stored formats against earlier
// releases. See docs/reference/compatibility.md.
package compat_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/testenv"
	"github.com/supervisord/supervisord/test/internal/releases"
)

const module = "github.com/supervisord/supervisord"

// apidiff runs the tool. It has a module file of its own, so that its dependencies do
// not raise the versions that the binary is built with.
type apidiff struct {
	t    *testing.T
	path string
}

func newAPIDiff(t *testing.T) apidiff {
	t.Helper()
	testenv.CI(t)
	path := releases.Run(t, releases.Root(t), "go", "tool", "-modfile=test/compat/apidiff.mod", "-n", "apidiff")
	return apidiff{t, strings.TrimSpace(path)}
}

// export writes the API of the module in dir to a file.
func (a apidiff) export(dir, file string) {
	a.t.Helper()
	releases.Run(a.t, dir, "env", "GOFLAGS="+os.Getenv("GOFLAGS")+" -trimpath -buildvcs=false", a.path, "-m", "-w", file, module)
}

var counterChange = regexp.MustCompile(`(?:\.Format|/autoscale\.Algorithm): value changed from (\d+) to (\d+)$`)

// breaks returns the incompatible changes between two exported APIs. Constants named
// Format may grow, and so may autoscale.Algorithm, as their documentation says.
func (a apidiff) breaks(old, current string) (changes []string) {
	a.t.Helper()
	for line := range strings.Lines(releases.Run(a.t, ".", a.path, "-m", "-incompatible", old, current)) {
		line = strings.TrimPrefix(strings.TrimSpace(line), "- ")
		if m := counterChange.FindStringSubmatch(line); m != nil {
			from, _ := strconv.Atoi(m[1])
			if to, _ := strconv.Atoi(m[2]); to > from {
				continue
			}
		}
		changes = append(changes, line)
	}
	slices.Sort(changes)
	return changes
}

func TestGoAPIIsCompatible(t *testing.T) {
	a := newAPIDiff(t)
	tool, err := os.ReadFile("apidiff.mod")
	if err != nil {
		t.Fatal(err)
	}
	current := filepath.Join(t.TempDir(), "current.api")
	a.export(releases.Root(t), current)
	for _, release := range releases.Compatible(t) {
		// The export format may depend on the tool's version.
		old := releases.Cached(t, release, "api-"+checksum(tool)[:8], func(path string) {
			a.export(releases.Source(t, release), path)
		})
		for _, change := range a.breaks(old, current) {
			t.Errorf("incompatible with %s: %s", release, change)
		}
	}
}

func TestAPICheckFindsBreakingChanges(t *testing.T) {
	a, dir := newAPIDiff(t), t.TempDir()
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	write("go.mod", "module "+module+"\n\ngo 1.26\n")
	write("a.go", "package a\nconst Port = 1\nfunc Gone() {}\ntype Key struct{ A int }\n")
	if err := os.Mkdir(filepath.Join(dir, "state"), 0o755); err != nil {
		t.Fatal(err)
	}
	write("state/state.go", "package state\nconst Format = 5\n")
	old := filepath.Join(t.TempDir(), "old.api")
	a.export(dir, old)

	write("a.go", "package a\nconst Port = 2\nfunc Added() {}\ntype Key struct{ A int; B []int }\n")
	write("state/state.go", "package state\nconst Format = 6\n")
	current := filepath.Join(t.TempDir(), "current.api")
	a.export(dir, current)
	want := []string{"Gone: removed", "Key: old is comparable, new is not", "Port: value changed from 1 to 2"}
	if got := a.breaks(old, current); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
