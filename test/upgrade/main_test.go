package upgrade_test

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/releases"
)

// built holds the binary of the checkout, which all tests share.
var built struct {
	sync.Once
	path string
}

func TestMain(m *testing.M) {
	dir, err := os.MkdirTemp("", "supervisord-upgrade-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	built.path = filepath.Join(dir, "supervisord")
	testenv.Main(m, func() error { return os.RemoveAll(dir) })
}

func currentBinary(t *testing.T) string {
	t.Helper()
	built.Do(func() { releases.Build(t, releases.Root(t), built.path, "current") })
	if _, err := os.Stat(built.path); err != nil {
		t.Fatalf("the build failed in another test: %v", err)
	}
	return built.path
}
