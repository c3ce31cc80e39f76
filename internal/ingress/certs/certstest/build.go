package certstest

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// version is the Pebble version that the tests use.
const version = "v2.10.1"

// program returns the path of a binary from Pebble's module, building it if
// necessary.
func program(t testing.TB, name string) string {
	t.Helper()
	cache, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(cache, "supervisord-tests", "pebble-"+version)
	path := filepath.Join(dir, name)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	defer testenv.Lock(t, "pebble")()
	if _, err := os.Stat(path); err == nil {
		return path
	}
	cmd := exec.CommandContext(t.Context(), "go", "install", "github.com/letsencrypt/pebble/v2/cmd/"+name+"@"+version)
	cmd.Dir = dir // outside any module
	// With the settings of all other builds, the standard library is in the build cache.
	cmd.Env = append(os.Environ(), "GOBIN="+dir, "GOFLAGS=-trimpath", "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("build %s: %v: %s", name, err, out)
	}
	return path
}
