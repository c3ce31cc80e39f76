package tasks

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func TestWriterIsStoppedAtReserve(t *testing.T) {
	disk := t.TempDir()
	if err := syscall.Mount("tmpfs", disk, "tmpfs", 0, "size=1m"); err != nil {
		testenv.Missing(t, "the right to mount a small disk: "+err.Error())
	}
	defer func() {
		if err := syscall.Unmount(disk, 0); err != nil {
			t.Error(err)
		}
	}()
	calls := 0
	write := func(ctx context.Context) error {
		calls++
		if err := os.WriteFile(filepath.Join(disk, "pack"), make([]byte, 1000<<10), 0o600); err != nil {
			t.Fatal(err)
		}
		<-ctx.Done()
		return ctx.Err()
	}
	// The second attempt does not start.
	for range 2 {
		if err := withinReserve(t.Context(), filepath.Join(disk, "new"), write); !errors.Is(err, syscall.ENOSPC) || calls != 1 {
			t.Errorf("after %d calls: %v", calls, err)
		}
	}
}
