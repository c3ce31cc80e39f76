package program_test

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/supervisord/supervisord/internal/base/program"
	"github.com/supervisord/supervisord/internal/base/wait"
)

// fifo returns the path of a named pipe, through which a test follows a hook's child.
func fifo(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "fifo")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestFailureReturnsOutput(t *testing.T) {
	if out, err := program.Run(t.Context(), []string{"/bin/sh", "-c", "echo denied >&2; exit 3"}); out != "denied" || err == nil {
		t.Errorf("got %q, %v", out, err)
	}
}

func TestChildMayOutliveSuccessfulHook(t *testing.T) {
	path := fifo(t)
	// The child holds the hook's output open until the pipe is read.
	if out, err := program.Run(t.Context(), []string{"/bin/sh", "-c", `(echo alive >"$0"; true) & echo moved`, path}); out != "moved" || err != nil {
		t.Errorf("got %q, %v", out, err)
	}
	if got, err := os.ReadFile(path); string(got) != "alive\n" {
		t.Errorf("the child wrote %q, %v", got, err)
	}
}

func TestCancellationKillsChildren(t *testing.T) {
	path := fifo(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	ended := make(chan error, 1)
	go func() {
		_, err := program.Run(ctx, []string{"/bin/sh", "-c", `(sleep 50; echo late) >"$0" & wait`, path})
		ended <- err
	}()
	child, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer child.Close()
	cancel()
	if got, err := io.ReadAll(child); len(got) > 0 || err != nil {
		t.Errorf("the child wrote %q, %v", got, err)
	}
	if err := wait.Receive(t, "the hook ends", ended); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
