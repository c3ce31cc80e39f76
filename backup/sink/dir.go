package sink

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/base/diskspace"
)

// Dir is a local or mounted directory on this host. Its files are accessible
// only to their owner. Writes leave a reserve of 5% or 1 GiB free, whichever is
// less, because the file system may also hold a database.
type Dir struct{ path string }

// NewDir returns a target for an absolute directory path. The directory is
// created on the first write.
func NewDir(path string) *Dir { return &Dir{filepath.Clean(path)} }

func (d *Dir) String() string { return d.path }

// partial is the suffix of files that are not committed yet.
const partial = ".partial"

func (d *Dir) at(name string) (string, error) {
	if !filepath.IsLocal(name) {
		return "", fmt.Errorf("%q is outside the backup directory", name)
	}
	return filepath.Join(d.path, filepath.FromSlash(name)), nil
}

// Create implements backup.Target.
func (d *Dir) Create(ctx context.Context, name string) (backup.Upload, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	at, err := d.at(name)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(filepath.Dir(at), 0o700); err != nil {
		return nil, d.explain(err)
	}
	f, err := os.OpenFile(at+partial, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, d.explain(err)
	}
	return &file{File: f, name: at}, nil
}

// explain adds a hint to err if the systemd service may lack write access.
func (d *Dir) explain(err error) error {
	if errors.Is(err, syscall.EROFS) {
		return fmt.Errorf("%w: if the file system is writable, add ReadWritePaths=%s with systemctl edit supervisord", err, d.path)
	}
	return err
}

// file is an upload in progress.
type file struct {
	*os.File
	name string
	// unsynced counts the bytes written since the last sync started. syncing
	// receives the result of that sync, and is nil if none is pending.
	unsynced int
	syncing  chan error
	ended    bool
	budget   diskspace.Budget
}

// syncEvery is the number of bytes between syncs. At most twice this much is
// buffered in memory.
const syncEvery = 64 << 20

// Append writes p while earlier data is synced in the background.
func (f *file) Append(_ context.Context, p []byte) error {
	if err := f.claim(len(p)); err != nil {
		return err
	}
	n, err := f.Write(p)
	if f.unsynced += n; err != nil || f.unsynced < syncEvery {
		return err
	}
	// Detect a full or failing disk now rather than at the end.
	if err := f.synced(); err != nil {
		return err
	}
	f.unsynced = 0
	f.syncing = make(chan error, 1)
	go func() { f.syncing <- f.Sync() }()
	return nil
}

// synced waits for the pending sync, if any.
func (f *file) synced() error {
	if f.syncing == nil {
		return nil
	}
	err := <-f.syncing
	f.syncing = nil
	return err
}

func (f *file) Commit(context.Context) error {
	f.ended = true
	err := errors.Join(f.synced(), f.Sync(), f.Close())
	if err == nil {
		err = os.Rename(f.name+partial, f.name)
	}
	if err != nil {
		return errors.Join(err, ignoreNotExist(os.Remove(f.name+partial)))
	}
	return syncDir(filepath.Dir(f.name))
}

func (f *file) Abort(context.Context) error {
	if f.ended {
		return nil
	}
	f.ended = true
	// The result of the sync no longer matters.
	_ = f.synced()
	return errors.Join(f.Close(), ignoreNotExist(os.Remove(f.name+partial)))
}

func ignoreNotExist(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// Put implements backup.Target.
func (d *Dir) Put(ctx context.Context, name string, data []byte) error {
	at, err := d.at(name)
	if err != nil {
		return err
	}
	// Remove any leftover of an earlier Put. An archive in progress has a
	// different name.
	if err := ignoreNotExist(os.Remove(at + partial)); err != nil {
		return err
	}
	u, err := d.Create(ctx, name)
	if err != nil {
		return err
	}
	if err := u.Append(ctx, data); err != nil {
		return errors.Join(err, u.Abort(ctx))
	}
	return u.Commit(ctx)
}

// Open implements backup.Target.
func (d *Dir) Open(_ context.Context, name string) (io.ReadCloser, error) {
	at, err := d.at(name)
	if err != nil {
		return nil, err
	}
	return os.Open(at)
}

// Names implements backup.Target.
func (d *Dir) Names(_ context.Context, dir, prefix string) ([]string, error) {
	names, err := d.list(dir, fs.FileMode.IsRegular)
	return slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, prefix) }), err
}

// Sent implements backup.Target.
func (*Dir) Sent() int64 { return 0 }

// Dirs returns the base names of the directories directly in dir. The root is ".".
func (d *Dir) Dirs(_ context.Context, dir string) ([]string, error) {
	return d.list(dir, fs.FileMode.IsDir)
}

func (d *Dir) list(dir string, wanted func(fs.FileMode) bool) ([]string, error) {
	at, err := d.at(dir)
	if err != nil {
		return nil, err
	}
	entries, err := os.ReadDir(at)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		if wanted(e.Type()) {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

// Remove implements backup.Target.
func (d *Dir) Remove(_ context.Context, name string) error {
	at, err := d.at(name)
	if err != nil {
		return err
	}
	if err := errors.Join(ignoreNotExist(os.Remove(at)), ignoreNotExist(os.Remove(at+partial))); err != nil {
		return err
	}
	return ignoreNotExist(syncDir(filepath.Dir(at)))
}

// claim fails if writing n more bytes would use the reserve.
func (f *file) claim(n int) error {
	return f.budget.Take(n, func() (diskspace.Usage, error) { return diskspace.MeasureNearest(f.name) })
}
