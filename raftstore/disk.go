package raftstore

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
)

// minFreeSpace is the free disk space required to start: one preallocated Raft log
// segment, plus a little for the metadata.
const minFreeSpace = segmentSize + segmentSize/8

// disk is the on-disk Raft log. The first failed write is fatal, because the
// log does not recover from failing to start a segment, and the server must not
// continue with a term or vote that it might forget.
type disk struct {
	*wal.WAL
	// last caches the newest entry, or is nil. A leader reads it repeatedly for
	// each follower.
	last   atomic.Pointer[raft.Log]
	dir    string
	once   sync.Once
	failed chan struct{}
	err    error // valid once failed is closed
}

func newDisk(w *wal.WAL, dir string) *disk {
	return &disk{WAL: w, dir: dir, failed: make(chan struct{})}
}

// StoreLog implements raft.LogStore.
func (d *disk) StoreLog(l *raft.Log) error { return d.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (d *disk) StoreLogs(l []*raft.Log) error {
	err := d.fail(d.WAL.StoreLogs(l))
	if err == nil && len(l) > 0 {
		d.last.Store(l[len(l)-1])
	}
	return err
}

// GetLog implements raft.LogStore.
func (d *disk) GetLog(index uint64, l *raft.Log) error {
	if last := d.last.Load(); last != nil && last.Index == index {
		*l = *last
		return nil
	}
	return d.WAL.GetLog(index, l)
}

// DeleteRange implements raft.LogStore.
func (d *disk) DeleteRange(low, high uint64) error {
	d.last.Store(nil)
	return d.fail(d.WAL.DeleteRange(low, high))
}

// Set implements raft.StableStore.
func (d *disk) Set(key, value []byte) error { return d.end(d.WAL.Set(key, value)) }

// SetUint64 implements raft.StableStore.
func (d *disk) SetUint64(key []byte, value uint64) error {
	// The library stores the unchanged term at each start, in the goroutine of Open, which must not exit.
	if stored, err := d.GetUint64(key); err == nil && stored == value && !d.hasFailed() {
		return nil
	}
	err := d.WAL.SetUint64(key, value)
	if string(key) == termKey && value == bootstrapTerm {
		// The library returns this error to Bootstrap, which would otherwise wait forever.
		return d.fail(err)
	}
	return d.end(err)
}

// hasFailed reports whether a write has failed, after which a value may be readable but not durable.
func (d *disk) hasFailed() bool {
	select {
	case <-d.failed:
		return true
	default:
		return false
	}
}

// fail records the first error.
func (d *disk) fail(err error) error {
	if err == nil || errors.Is(err, wal.ErrClosed) {
		return err
	}
	d.once.Do(func() {
		d.err = fmt.Errorf("the Raft log in %s cannot be written: %w", d.dir, err)
		if full := checkFreeSpace(d.dir, minFreeSpace); full != nil {
			d.err = fmt.Errorf("the Raft log cannot be written: %w (%w)", full, err)
		}
		close(d.failed)
	})
	return err
}

// end is like fail for writes of the term and the vote. The library panics on
// an error there, so end exits the calling goroutine instead. This silences the
// server until it is closed.
func (d *disk) end(err error) error {
	if d.fail(err) != nil && !errors.Is(err, wal.ErrClosed) {
		runtime.Goexit()
	}
	return err
}

// checkFreeSpace returns an error if the disk of dir has less than need bytes free.
func checkFreeSpace(dir string, need uint64) error {
	var st syscall.Statfs_t
	if err := syscall.Statfs(dir, &st); err != nil {
		return fmt.Errorf("check disk space for %s: %w", dir, err)
	}
	// Include the blocks reserved for root, since the daemon runs as root.
	if free := st.Bfree * uint64(st.Bsize); free < need {
		return fmt.Errorf("%w: %s has %.1f MiB free, %.1f MiB are needed", ErrDiskFull, dir, float64(free)/(1<<20), float64(need)/(1<<20))
	}
	return nil
}

// Watch waits until the Raft log can no longer be written, and returns the
// cause. The store must then be closed and reopened. If the context is done
// first, Watch returns its error.
func (s *Store) Watch(ctx context.Context) error {
	var failed chan struct{}
	if s.directory != nil {
		failed = s.directory.disk.failed
	}
	select {
	case <-failed:
		return s.directory.disk.err
	case <-ctx.Done():
		return ctx.Err()
	}
}
