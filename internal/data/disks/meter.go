package disks

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"syscall"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
)

// This file checks the recorded storage of one host: whether each volume
// still exists, and how much disk space it uses. The results are replicated, so
// they remain available after the host is lost.

// MeterCluster is the replicated state.
type MeterCluster interface {
	Propose(ctx context.Context, cmds ...state.Command) error
	// Now returns the cluster's time.
	Now() time.Time
}

// MeterEngine locates Docker volumes.
type MeterEngine interface {
	// VolumePath returns a volume's directory, which is empty if it is not on a
	// local disk. If the volume does not exist, ok is false.
	VolumePath(ctx context.Context, name string) (dir string, ok bool, err error)
}

// Meter reports the presence and size of a host's recorded storage.
type Meter struct {
	Host    string
	Cluster MeterCluster
	Engine  MeterEngine
	// Urgent reports whether sizes must be as recent as possible. It may be nil.
	Urgent func() bool
	Log    *slog.Logger
}

const (
	// checkInterval is the time between checks that the volumes exist.
	checkInterval = 10 * time.Second
	// A size is measured again when it is as old as the storage was, within these
	// bounds. New storage grows fastest, and measuring reads every directory.
	minSizeAge, maxSizeAge = time.Minute, time.Hour
	// measureTimeout is the timeout for checking and measuring one record.
	measureTimeout = 5 * time.Minute
)

// NewStep returns the step that checks the storage periodically.
func (m Meter) NewStep() follow.Step { return follow.Every(checkInterval, m.Check) }

// Check checks all storage of the host once and logs what fails.
func (m Meter) Check(ctx context.Context, c state.Cluster) {
	for s := range c.Storage.Values() {
		if s.Host != m.Host || s.Since.IsZero() {
			continue
		}
		if err := m.check(ctx, s); err != nil && ctx.Err() == nil && !errors.Is(err, state.ErrRefused) {
			m.Log.WarnContext(ctx, "cannot check storage", "storage", s.Mount().Place(), "err", err)
		}
	}
}

func (m Meter) check(ctx context.Context, s state.Storage) error {
	limited, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	// The daemon's sandbox hides some host directories, so only a launch can find
	// that a directory is missing.
	dir := s.Source
	absent := s.Missing == state.StorageAbsent
	if s.Type == "volume" {
		path, exists, err := m.Engine.VolumePath(limited, s.Source)
		if err != nil {
			return err
		}
		dir = path
		absent = !exists
	}
	age := min(max(s.Measured.Sub(s.Since), minSizeAge), maxSizeAge)
	if m.Urgent != nil && m.Urgent() {
		age = minSizeAge
	}
	if absent == (s.Missing == state.StorageAbsent) && (absent || m.Cluster.Now().Sub(s.Measured) < age) {
		return nil
	}
	report := state.ReportStorage{Key: s.Key()}
	if absent {
		report.Missing = state.StorageAbsent
	} else if dir != "" {
		size, err := DiskUsage(limited, dir)
		if err == nil {
			report.Size = &size
		} else {
			m.Log.InfoContext(ctx, "the size of storage is unknown", "storage", s.Mount().Place(), "err", err)
		}
	}
	return m.Cluster.Propose(ctx, report)
}

// DiskUsage returns the bytes allocated to a file or directory tree. Files that
// disappear during the walk are skipped.
func DiskUsage(ctx context.Context, root string) (size int64, err error) {
	if root, err = filepath.EvalSymlinks(root); err != nil {
		return 0, err
	}
	err = filepath.WalkDir(root, func(_ string, d fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = d.Info()
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		if stat, ok := info.Sys().(*syscall.Stat_t); ok {
			const blockSize = 512
			size += stat.Blocks * blockSize
		}
		return ctx.Err()
	})
	return size, err
}
