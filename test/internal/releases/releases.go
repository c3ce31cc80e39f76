// Package releases provides earlier releases of supervisord to tests. It extracts them
// from the git history and caches what it builds in the user's cache directory.
package releases

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

const (
	// Floor is the oldest release from which a rolling upgrade works.
	Floor = "c14d5adf"
	// Format19 is the release with state format 19 from which upgrades are tested.
	Format19 = "95aedb0c"
	// Format17 is the release with state format 17 from which upgrades are tested.
	Format17 = "d2f6e704"
	// Format12 is the release with state format 12 from which upgrades are tested.
	Format12 = "94040741"
	// Format9 is the last release with state format 9, before revisions included directories.
	Format9 = "b9557ea4"
	// Format8 is the last release with state format 8, before releases recorded their stages and
	// backups had ledgers.
	Format8 = "f2c5d376"
	// Format7 is the last release with state format 7, before revisions were encrypted
	// and included the project's files.
	Format7 = "b5e9cb1"
	// Baseline is the first release with a compatibility promise.
	Baseline = "c7aaaa7"
	// Oldest is the oldest release with certificates and backups.
	Oldest = "bbc9f5d"
)

// Version is a row of the table of versions that has a commit.
type Version struct {
	Commit string
	// Format is the state format.
	Format int
}

var versionRow = regexp.MustCompile("(?m)^\\| [0-9.]+(?:-rc[0-9.]+)? \\| `([0-9a-f]{7,})` \\| (\\d+) \\|$")

// Published returns the versions in docs/reference/compatibility.md that precede this version, newest first.
func Published(t testing.TB) []Version {
	t.Helper()
	page := filepath.Join(Root(t), "docs/reference/compatibility.md")
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	var all []Version
	for _, row := range versionRow.FindAllStringSubmatch(string(text), -1) {
		format, err := strconv.Atoi(row[2])
		if err != nil {
			t.Fatalf("%s: %v", page, err)
		}
		all = append(all, Version{Commit: row[1], Format: format})
	}
	if len(all) == 0 {
		t.Fatalf("%s has no table of versions", page)
	}
	return all
}

// Latest returns the commit of the newest published version, from which the upgrade tests start.
func Latest(t testing.TB) string {
	t.Helper()
	return Published(t)[0].Commit
}

// Root returns the root directory of the checkout.
func Root(t testing.TB) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "go", "list", "-m", "-f", "{{.Dir}}").Output()
	if err != nil {
		t.Fatalf("find the module's directory: %v", err)
	}
	return filepath.Clean(string(out[:len(out)-1]))
}

// Source extracts a commit into a temporary directory, which it returns.
func Source(t testing.TB, commit string) string {
	t.Helper()
	root := Root(t)
	if !exists(t, filepath.Join(root, ".git")) {
		testenv.Inapplicable(t, "the source has no git history, from which to build the release "+commit)
	}
	git := testenv.Tool(t, "git")
	if exec.CommandContext(t.Context(), git, "-C", root, "cat-file", "-e", commit+"^{commit}").Run() != nil {
		testenv.Missing(t, "commit "+commit+" in the git history")
	}
	dir, archive := t.TempDir(), filepath.Join(t.TempDir(), "source.tar")
	Run(t, root, git, "archive", "--output", archive, commit)
	Run(t, dir, "tar", "-xf", archive)
	return dir
}

// Binary returns the path of the supervisord binary of a commit.
func Binary(t testing.TB, commit string) string {
	t.Helper()
	return Cached(t, commit, "supervisord", func(path string) {
		// Without optimizations, the release's own packages compile in half the time.
		Build(t, Source(t, commit), path, commit, "-gcflags=./...=-N -l -dwarf=false")
	})
}

// Build compiles the binary from the source in dir.
func Build(t testing.TB, dir, path, version string, flags ...string) {
	t.Helper()
	args := append([]string{"build", "-trimpath", "-buildvcs=false", "-ldflags", "-s -w -X main.version=" + version, "-o", path}, flags...)
	Run(t, dir, "go", append(args, "./cmd/supervisord")...)
}

// Cached returns the path of a file that is derived from a commit. If the cache does
// not have the file, it calls create, which must write to the path it is given.
func Cached(t testing.TB, commit, name string, create func(path string)) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(cache, "supervisord-releases", commit+"-"+runtime.Version()+"-"+runtime.GOARCH)
	path := filepath.Join(dir, name)
	if exists(t, path) {
		return path
	}
	// Concurrent builds would each compile the packages that the releases have in common.
	defer testenv.Lock(t, "releases")()
	if exists(t, path) {
		return path
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	// An interrupted build must leave no file at path.
	partial, err := os.MkdirTemp(dir, "partial-")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(partial)
	create(filepath.Join(partial, name))
	if err := os.Rename(filepath.Join(partial, name), path); err != nil {
		t.Fatal(err)
	}
	return path
}

func exists(t testing.TB, path string) bool {
	t.Helper()
	_, err := os.Stat(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	return err == nil
}

// Run runs a command in dir without cgo, and returns its standard output.
func Run(t testing.TB, dir, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = dir
	cmd.Env = append(cmd.Environ(), "CGO_ENABLED=0")
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		t.Fatalf("%s: %v\n%s", cmd, err, exit.Stderr)
	} else if err != nil {
		t.Fatalf("%s: %v", cmd, err)
	}
	return string(out)
}
