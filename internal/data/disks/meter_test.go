package disks_test

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/data/disks"
	"github.com/supervisord/supervisord/internal/state"
)

// host is a cluster with one recorded volume, and the engine that has the volume.
type host struct {
	state.Cluster
	now time.Time
	// dir is the volume's directory, or empty if the volume was removed.
	dir string
}

func (h *host) Now() time.Time { return h.now }

func (h *host) Propose(_ context.Context, cmds ...state.Command) error {
	var errs []error
	h.Cluster, errs = state.Apply(h.Cluster, h.Index+1, state.Proposal{At: h.now, Commands: cmds})
	return errors.Join(errs...)
}

func (h *host) VolumePath(context.Context, string) (string, bool, error) {
	return h.dir, h.dir != "", nil
}

func TestMeterReportsSizeAndAbsence(t *testing.T) {
	h := &host{Cluster: state.New(), now: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), dir: t.TempDir()}
	record := state.Storage{Service: "db", Host: "a", Type: "volume", Source: "db", Target: "/data", Since: h.now}
	h.Storage = h.Storage.Put(record.Key(), record)
	check := func(after time.Duration) state.Storage {
		h.now = h.now.Add(after)
		disks.Meter{Host: "a", Cluster: h, Engine: h, Log: slog.New(slog.DiscardHandler)}.Check(t.Context(), h.Cluster)
		s, _ := h.Storage.Get(record.Key())
		return s
	}
	const size = 1 << 20
	if s := check(time.Second); s.Size == nil || *s.Size >= size {
		t.Fatalf("empty volume: %+v", s)
	}
	if err := os.WriteFile(filepath.Join(h.dir, "table"), bytes.Repeat([]byte("row\n"), size/4), 0o600); err != nil {
		t.Fatal(err)
	}
	if check(10 * time.Second); h.Index != 1 {
		t.Errorf("%d reports in 11 seconds, want 1", h.Index)
	}
	if s := check(time.Minute); s.Size == nil || *s.Size < size {
		t.Errorf("filled volume: %+v", s)
	}
	dir := h.dir
	h.dir = ""
	if s := check(time.Second); s.Missing != state.StorageAbsent || s.Size != nil {
		t.Errorf("removed volume: %+v", s)
	}
	h.dir = dir
	if s := check(time.Second); s.Missing != "" {
		t.Errorf("restored volume: %+v", s)
	}
}
