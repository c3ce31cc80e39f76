// Package diskspace keeps large writes from filling a file system that services depend on.
//
// Each file system has a reserve of space and of inodes that only the services may use. A writer that
// handles the data itself asks a [Budget] before each write. If another process writes the data, [Within]
// watches the file system and cancels that work.
package diskspace

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"syscall"
)

// The reserve is 5% of a file system, up to these limits.
const (
	reserveDivisor            = 20
	maxReserve, inodesReserve = 1 << 30, 50_000
)

// unlimited is the spare space of a file system that reports no size, as some network and FUSE file systems do.
const unlimited = math.MaxInt64 >> 8

// Usage is the capacity of a file system. Free counts what users other than root may use. Inodes is 0 if
// the file system has no fixed number of them.
type Usage struct {
	Size, Free         int64
	Inodes, FreeInodes int64
	// lent and lentInodes are the parts of the reserves that the writer may use; see Borrowing.
	lent, lentInodes int64
}

func usageOf(s *syscall.Statfs_t) Usage {
	unit := int64(s.Bsize)
	return Usage{Size: int64(s.Blocks) * unit, Free: int64(s.Bavail) * unit, Inodes: int64(s.Files), FreeInodes: int64(s.Ffree)}
}

// Measure returns the usage of the file system that has a path.
func Measure(path string) (Usage, error) {
	var s syscall.Statfs_t
	if err := syscall.Statfs(path, &s); err != nil {
		return Usage{}, fmt.Errorf("check the free space in %s: %w", path, err)
	}
	return usageOf(&s), nil
}

// MeasureNearest is Measure for a path that may have yet to be created.
func MeasureNearest(path string) (Usage, error) {
	u, err := Measure(path)
	if parent := filepath.Dir(path); errors.Is(err, fs.ErrNotExist) && parent != path {
		return MeasureNearest(parent)
	}
	return u, err
}

// MeasureFile is Measure for an open file.
func MeasureFile(f *os.File) (Usage, error) {
	var s syscall.Statfs_t
	if err := syscall.Fstatfs(int(f.Fd()), &s); err != nil {
		return Usage{}, fmt.Errorf("check the free space for %s: %w", f.Name(), err)
	}
	return usageOf(&s), nil
}

func (u Usage) reserve() int64 { return min(u.Size/reserveDivisor, maxReserve) - u.lent }

func (u Usage) reservedInodes() int64 {
	return min(u.Inodes/reserveDivisor, inodesReserve) - u.lentInodes
}

func (u Usage) lacksInodes() bool {
	// CephFS reports -1 free inodes.
	return u.Inodes > 0 && u.FreeInodes >= 0 && u.FreeInodes < u.reservedInodes()
}

// Spare returns the number of bytes that may be written before the reserve is reached.
func (u Usage) Spare() int64 {
	switch {
	case u.Size == 0:
		return unlimited
	case u.lacksInodes():
		return 0
	}
	return max(0, u.Free-u.reserve())
}

// Check returns an *Error if a write of n bytes would use the reserve.
func (u Usage) Check(n int64) error {
	if spare := u.Spare(); spare == 0 || spare < n {
		return &Error{Needs: n, Spare: spare, Reserve: u.reserve(), Inodes: u.lacksInodes()}
	}
	return nil
}

// An Error reports that a write was rejected or stopped at the reserve. It wraps syscall.ENOSPC.
type Error struct {
	// Needs is the least that the write takes, and Spare is what it had at its start.
	Needs, Spare, Reserve int64
	// Inodes is set if the file system has space, but too many files.
	Inodes bool
}

func (e *Error) Error() string {
	if e.Inodes {
		return syscall.ENOSPC.Error() + ": the last inodes are left to running services"
	}
	text := fmt.Sprintf("%v: the last %d MiB are left to running services", syscall.ENOSPC, e.Reserve>>20)
	if e.Needs > maxUnchecked {
		text += fmt.Sprintf(", and this needs more than the %s above that", Format(e.Spare))
	}
	return text
}

func (e *Error) Unwrap() error { return syscall.ENOSPC }

// maxUnchecked is the most bytes that a Budget grants between two measurements.
const maxUnchecked = 4 << 20

// A Budget limits the writes of one writer. The zero value is ready to use.
type Budget struct{ granted int64 }

// Take returns an *Error if writing n more bytes would use the reserve. It calls measure only occasionally.
func (b *Budget) Take(n int, measure func() (Usage, error)) error {
	if b.granted -= int64(n); b.granted >= 0 {
		return nil
	}
	u, err := measure()
	if err == nil {
		err = u.Check(int64(n))
	}
	if b.granted = 0; err == nil {
		// Other writers draw on the same space.
		b.granted = min((u.Spare()-int64(n))/8, maxUnchecked)
	}
	return err
}

// Format returns a size with a binary unit, such as "1.5 GiB".
func Format(n int64) string {
	const unit = 1024
	if n < unit {
		return fmt.Sprintf("%d B", n)
	}
	size := float64(n) / unit
	prefixes := "KMGTP"
	for size >= unit && len(prefixes) > 1 {
		size = size / unit
		prefixes = prefixes[1:]
	}
	return fmt.Sprintf("%.1f %ciB", size, prefixes[0])
}
