package volumetool

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/base/diskspace"
)

// A capture is the state of trees at one moment. It consists of a copy of each regular
// file's data and, for each tree, a list of its entries. Most data is copied while the
// writers still run, so that they have to be paused only for the changes.

const (
	// settledFor is how long before the precopy a file must have last changed for its copy to
	// be trusted. Writes through a memory mapping update the change time only once after
	// each writeback, which the kernel starts about every 30 seconds.
	settledFor = 10 * time.Minute
	// clockTick exceeds the granularity of the clock that dates files.
	clockTick = 20 * time.Millisecond
)

// copyPath returns where the data of a file is staged. The name includes the inode, so that
// a copy is never taken for another file that was renamed to the same path.
func (s *session) copyPath(root Root, e entry) string {
	sum := sha256.Sum256(fmt.Appendf(nil, "%s/%s %v", root.Name, e.Name, e.Inode))
	return filepath.Join(s.Stage, fmt.Sprintf("%x", sum[:16]))
}

func (s *session) listPath(root Root) string { return filepath.Join(s.Stage, root.Name+".list") }

// copier brings the staged copies of files up to date.
type copier struct {
	*session
	space     spaceGuard
	live, old []byte
}

func (s *session) newCopier() *copier {
	return &copier{session: s, live: make([]byte, bufferSize), old: make([]byte, bufferSize)}
}

// update writes the parts of a file that differ from its copy.
func (c *copier) update(root Root, f *file) (err error) {
	if len(f.Data) == 0 {
		return nil
	}
	staged, err := os.OpenFile(c.copyPath(root, f.entry), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, staged.Close()) }()
	return c.readData(f.entry, f.content, c.live, func(offset int64, data []byte) error {
		n, err := staged.ReadAt(c.old[:len(data)], offset)
		if err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		if bytes.Equal(c.old[:n], data) {
			return nil
		}
		if err := c.space.take(staged, len(data)); err != nil {
			return err
		}
		_, err = staged.WriteAt(data, offset)
		return err
	})
}

func (s *session) precopy() error {
	c := s.newCopier()
	for _, root := range s.Roots {
		w := walker{session: s, visit: func(f *file) error { return c.update(root, f) }}
		if err := w.walk(root); err != nil {
			return err
		}
	}
	return nil
}

// capture completes the copies and lists the entries. If no entry has changed between the
// start and the moment it was read, the capture is the state at the start. That check finds
// the writers that were not paused, such as processes on the host.
func (s *session) capture(ctx context.Context) ([]string, error) {
	// The tool is started ahead of the pause, so that its startup is not part of it.
	if err := s.report(report{}); err != nil {
		return nil, err
	}
	if _, err := io.Copy(io.Discard, s.in); err != nil {
		return nil, err
	}
	start := time.Now()
	if err := ctxtime.Sleep(ctx, clockTick); err != nil {
		return nil, err
	}
	var omitted notes
	c := s.newCopier()
	for _, root := range s.Roots {
		w := &walker{session: s, omitted: &omitted, settled: func(name string, changed time.Time) error {
			// A time in the future dates from before the clock was set back.
			if changed.After(start) && changed.Before(time.Now().Add(time.Second)) {
				return fmt.Errorf("%s %w", name, ErrChanged)
			}
			return nil
		}}
		if err := c.captureTree(w, root); err != nil {
			return nil, err
		}
	}
	return omitted.list(), nil
}

func (c *copier) captureTree(w *walker, root Root) (err error) {
	var fs unix.Statfs_t
	if err := unix.Statfs(root.Dir, &fs); err != nil {
		return fmt.Errorf("%s: %w", root.Name, err)
	}
	list, err := os.Create(c.listPath(root))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, list.Close()) }()
	buffered := bufio.NewWriter(list)
	entries := gob.NewEncoder(buffered)
	w.visit = func(f *file) error {
		// A tmpfs has no writeback, so its change times say nothing about mapped files.
		if fs.Type == unix.TMPFS_MAGIC || !c.precopied(root, f) {
			if err := c.update(root, f); err != nil {
				return err
			}
		}
		return entries.Encode(f.entry)
	}
	return errors.Join(w.walk(root), buffered.Flush())
}

// precopied reports whether the precopy has a file that has not changed for a long time.
func (c *copier) precopied(root Root, f *file) bool {
	if len(f.Data) == 0 || !f.changed.Before(c.Precopied.Add(-settledFor)) {
		return false
	}
	last := f.Data[len(f.Data)-1]
	staged, err := os.Stat(c.copyPath(root, f.entry))
	return err == nil && staged.Size() == last.Offset+last.Length
}

// replay passes the entries of a captured tree to add.
func (s *session) replay(root Root, add func(entry, io.ReaderAt) error) error {
	list, err := os.Open(s.listPath(root))
	if err != nil {
		return err
	}
	defer list.Close()
	for entries := gob.NewDecoder(list); ; {
		var e entry
		if err := entries.Decode(&e); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("read the capture of %s: %w", root.Name, err)
		}
		s.steps.Add(1)
		var content *os.File
		if len(e.Data) > 0 {
			if content, err = os.Open(s.copyPath(root, e)); err != nil {
				return fmt.Errorf("read the capture of %s: %w", root.Name, err)
			}
		}
		if err = add(e, content); content != nil {
			err = errors.Join(err, content.Close())
		}
		if err != nil {
			return fmt.Errorf("%s: %s: %w", root.Name, e.Name, err)
		}
	}
}

// spaceGuard stops a copy before it fills a file system that services depend on.
type spaceGuard struct{ diskspace.Budget }

// take fails if writing n bytes to f would use the reserve. Even an empty file takes a block.
func (g *spaceGuard) take(f *os.File, n int) error {
	return g.Take(max(n, blockSize), func() (diskspace.Usage, error) { return diskspace.MeasureFile(f) })
}
