package tasks

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

// catchingUp is a host that catches up just after its outdated state was read.
type catchingUp struct {
	Cluster
	read atomic.Bool
}

func (c *catchingUp) Settled() bool { return c.read.Load() }

func (c *catchingUp) Current() (state.Cluster, <-chan struct{}) {
	c.read.Store(true)
	return state.New(), nil
}

func TestOutdatedStateRemovesNoRecordOfAMove(t *testing.T) {
	dir := t.TempDir()
	note := filepath.Join(dir, "db.7"+noteSuffix)
	if err := os.WriteFile(note, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	onePass, cancel := context.WithCancel(t.Context())
	cancel()
	o := Options{Host: "b", Cluster: &catchingUp{}, Containers: noScratches{}, Data: &disk{}, Notes: dir, Log: slog.New(slog.DiscardHandler)}
	if err := NewRunner(o).Run(onePass); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	if _, err := os.Stat(note); err != nil {
		t.Error(err)
	}
}
