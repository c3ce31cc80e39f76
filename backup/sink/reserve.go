package sink

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"
)

// The reserve of a file system is 5% of its size or 1 GiB, whichever is less.
const (
	reserveDivisor = 20
	maxReserve     = 1 << 30
)

// maxUnchecked is the most bytes that an upload writes between two checks of the free space.
const maxUnchecked = 4 << 20

// CheckReserve returns an error that wraps syscall.ENOSPC if the directory's file system has less
// free space than its reserve. Uploads check this themselves.
func (d *Dir) CheckReserve() error {
	_, err := spare(d.path, 0)
	return err
}

// spare returns how many bytes above the reserve are free at path after a write of n bytes.
func spare(path string, n int) (int64, error) {
	var disk syscall.Statfs_t
	err := syscall.Statfs(path, &disk)
	if parent := filepath.Dir(path); errors.Is(err, fs.ErrNotExist) && parent != path {
		return spare(parent, n)
	}
	if err != nil {
		return 0, fmt.Errorf("check the free space in %s: %w", path, err)
	}
	if disk.Blocks == 0 {
		// Some network and FUSE file systems report no size.
		return maxUnchecked, nil
	}
	unit := int64(disk.Bsize)
	reserve := min(int64(disk.Blocks)*unit/reserveDivisor, maxReserve)
	left := int64(disk.Bavail)*unit - reserve - int64(n)
	if left < 0 {
		return 0, fmt.Errorf("%w: the last %d MiB are left to running services", syscall.ENOSPC, reserve>>20)
	}
	return left, nil
}

// claim fails if writing n more bytes would use the reserve.
func (f *file) claim(n int) error {
	if f.allowed -= int64(n); f.allowed >= 0 {
		return nil
	}
	left, err := spare(filepath.Dir(f.name), n)
	// Other uploads draw on the same space.
	f.allowed = min(left/8, maxUnchecked)
	return err
}
