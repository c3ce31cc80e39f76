package backup_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/sink"
)

// stall is the stall limit in tests, which run on synctest's clock.
const stall = time.Minute

// hanging is a target whose nth call blocks and ignores its context, like a dead
// network file system.
type hanging struct {
	backup.Target
	n       atomic.Int64
	release chan struct{}
}

func hangAt(t *testing.T, dir string, n int64) *hanging {
	h := &hanging{Target: sink.NewDir(dir), release: make(chan struct{})}
	h.n.Store(n)
	t.Cleanup(func() { close(h.release) })
	return h
}

func (h *hanging) hung() bool { return h.n.Load() <= 0 }

func (h *hanging) step(f func() error) error {
	if h.n.Add(-1) == 0 {
		<-h.release
		return errors.New("released")
	}
	return f()
}

func (h *hanging) Put(ctx context.Context, name string, data []byte) error {
	return h.step(func() error { return h.Target.Put(ctx, name, data) })
}

func (h *hanging) Remove(ctx context.Context, name string) error {
	return h.step(func() error { return h.Target.Remove(ctx, name) })
}

func (h *hanging) Names(ctx context.Context, dir, prefix string) (names []string, err error) {
	err = h.step(func() error { names, err = h.Target.Names(ctx, dir, prefix); return err })
	return names, err
}

func (h *hanging) Open(ctx context.Context, name string) (r io.ReadCloser, err error) {
	err = h.step(func() error { r, err = h.Target.Open(ctx, name); return err })
	return hangingReader{r, h}, err
}

func (h *hanging) Create(ctx context.Context, name string) (u backup.Upload, err error) {
	err = h.step(func() error { u, err = h.Target.Create(ctx, name); return err })
	return hangingUpload{u, h}, err
}

type hangingReader struct {
	io.ReadCloser
	h *hanging
}

func (r hangingReader) Read(p []byte) (n int, err error) {
	err = r.h.step(func() error { n, err = r.ReadCloser.Read(p); return err })
	return n, err
}

type hangingUpload struct {
	backup.Upload
	h *hanging
}

func (u hangingUpload) Append(ctx context.Context, p []byte) error {
	return u.h.step(func() error { return u.Upload.Append(ctx, p) })
}

func (u hangingUpload) Commit(ctx context.Context) error {
	return u.h.step(func() error { return u.Upload.Commit(ctx) })
}

// eachStep runs f with n = 1, 2, ... until f finishes without reaching call n.
func eachStep(t *testing.T, atLeast int64, f func(t *testing.T, n int64) (hung bool)) {
	n := int64(0)
	for hung := true; hung && !t.Failed(); {
		n++
		synctest.Test(t, func(t *testing.T) { hung = f(t, n) })
	}
	if n <= atLeast {
		t.Errorf("only %d steps were tested, want at least %d", n-1, atLeast)
	}
}

func TestEveryBackupStepHasStallLimit(t *testing.T) {
	eachStep(t, 10, func(t *testing.T, n int64) bool {
		good := t.TempDir()
		h := hangAt(t, t.TempDir(), n)
		j := job(dumper{text: noise(600 << 10)}, h, sink.NewDir(good))
		j.Stall, j.Hold = stall, true
		start := time.Now()
		m, copies, err := j.Run(t.Context())
		if err != nil || copies[1].Err != nil || errors.Is(copies[0].Err, backup.ErrStalled) != h.hung() {
			t.Fatalf("step %d: copies %v, error %v", n, copies, err)
		}
		if took := time.Since(start); took > stall {
			t.Errorf("step %d: the backup waited %s, want at most %s", n, took, stall)
		}
		if err := backup.Verify(t.Context(), sink.NewDir(good), place, m, nil, nil); err != nil {
			t.Errorf("step %d: the other copy: %v", n, err)
		}
		return h.hung()
	})
}

func TestStalledReadOrPruneIsNotDamage(t *testing.T) {
	eachStep(t, 15, func(t *testing.T, n int64) bool {
		dir := t.TempDir()
		m, _, err := job(dumper{text: noise(600 << 10)}, sink.NewDir(dir)).Run(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		h := hangAt(t, dir, n)
		target := backup.WithStallLimit(h, stall)
		err = backup.Read(t.Context(), target, place, m, nil, nil, func(io.Reader) error { return nil })
		if err == nil {
			_, err = backup.Sweep(t.Context(), target, place, func(string) bool { return true })
		}
		if err == nil {
			err = backup.Remove(t.Context(), target, place, m.ID)
		}
		if errors.Is(err, backup.ErrStalled) != h.hung() || errors.Is(err, backup.ErrDamaged) {
			t.Errorf("step %d: %v", n, err)
		}
		// A second removal finishes whatever the first one left.
		if err := backup.Remove(t.Context(), sink.NewDir(dir), place, m.ID); err != nil || len(files(t, dir)) > 0 {
			t.Errorf("step %d: the second removal left %v, error %v", n, files(t, dir), err)
		}
		return h.hung()
	})
}

// pausingDumper waits for each pause and then writes a byte.
type pausingDumper []time.Duration

func (pausingDumper) Extension() string { return ".sql" }

func (d pausingDumper) Dump(ctx context.Context, to io.Writer) (backup.Content, error) {
	for _, pause := range d {
		select {
		case <-ctx.Done():
			return backup.Content{}, ctx.Err()
		case <-time.After(pause):
		}
		if _, err := to.Write([]byte{1}); err != nil {
			return backup.Content{}, err
		}
	}
	return backup.Content{}, nil
}

func TestDumpStallLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		j := job(dumper{}, sink.NewDir(dir))
		j.Stall, j.Dumper = stall, pausingDumper{time.Second, 7 * stall}
		if _, _, err := j.Run(t.Context()); !errors.Is(err, backup.ErrStalled) || !strings.Contains(err.Error(), "no output for 6m0s") || len(files(t, dir)) > 0 {
			t.Errorf("silent dump: error %v, files %v", err, files(t, dir))
		}
		j.Dumper = slices.Repeat(pausingDumper{5 * stall}, 20)
		if _, _, err := j.Run(t.Context()); err != nil {
			t.Errorf("slow dump: %v", err)
		}
	})
}

// trickling is a target whose Put takes 10 stall limits but keeps sending.
type trickling struct {
	backup.Target
	sent atomic.Int64
}

func (s *trickling) Sent() int64 { return s.sent.Load() }

func (s *trickling) Put(context.Context, string, []byte) error {
	for range 20 {
		time.Sleep(stall / 2)
		s.sent.Add(1)
	}
	return nil
}

func TestSlowUploadIsNotStalled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		if err := backup.WithStallLimit(&trickling{}, stall).Put(t.Context(), "x", nil); err != nil {
			t.Error(err)
		}
	})
}
