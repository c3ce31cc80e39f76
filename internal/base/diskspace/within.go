package diskspace

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// A Disk measures one file system.
type Disk func() (Usage, error)

// Visible returns the distinct file systems of some directories. It omits the directories that this
// process cannot see, such as Docker's if Docker runs in a virtual machine.
func Visible(dirs ...string) (disks []Disk) {
	var seen []uint64
	for _, dir := range dirs {
		info, err := os.Stat(dir)
		if err != nil {
			continue
		}
		if stat, ok := info.Sys().(*syscall.Stat_t); ok && !slices.Contains(seen, uint64(stat.Dev)) {
			seen = append(seen, uint64(stat.Dev))
			disks = append(disks, func() (Usage, error) { return MeasureNearest(dir) })
		}
	}
	return disks
}

// The interval between measurements is the time in which the fastest disk could reach the reserve, within bounds.
const (
	fastestWrite             = 2 << 30
	minInterval, maxInterval = 10 * time.Millisecond, 500 * time.Millisecond
)

// Check returns an *Error unless the disks together have room for need bytes.
func Check(disks []Disk, need int64) (err error) {
	if len(disks) > 0 {
		_, err = spareOf(disks, need)
	}
	return err
}

// Within calls write if the disks together have room for need bytes, and cancels it if one of them reaches its
// reserve. The error is then an *Error. The caller must remove what write has left.
func Within(ctx context.Context, disks []Disk, need int64, write func(context.Context) error) error {
	return WithinLag(ctx, disks, need, 0, write)
}

// WithinLag is Within for a writer that continues for some time after it is canceled, such as a database server.
// It cancels write earlier if that time would take more than half of the reserve.
func WithinLag(ctx context.Context, disks []Disk, need int64, lag time.Duration, write func(context.Context) error) error {
	if len(disks) == 0 {
		return write(ctx)
	}
	initial, err := spareOf(disks, need)
	if err != nil {
		return err
	}
	watched, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	for _, d := range disks {
		watching.Go(func() { cancel(watch(watched, d, lag)) })
	}
	err = write(watched)
	cancel(nil)
	watching.Wait()
	if full, ok := errors.AsType[*Error](context.Cause(watched)); ok && err != nil && ctx.Err() == nil {
		// Another attempt is futile unless it has clearly more room.
		full.Spare = initial
		full.Needs = initial + initial/4
		return full
	}
	return err
}

// watch returns an *Error once a disk reaches its reserve, or nil when ctx is done.
func watch(ctx context.Context, measure Disk, lag time.Duration) error {
	// rate is the disk's growth in bytes per second, before the measurement earlier.
	var rate float64
	var earlier Usage
	var since time.Time
	for {
		// The writer reports the other failures of its file system.
		u, err := measure()
		if err != nil {
			u = Usage{}
		} else if passed := time.Since(since); passed >= time.Second {
			rate = float64(earlier.Free-u.Free) / passed.Seconds()
			earlier = u
			since = time.Now()
		}
		if err := u.Check(int64(rate*lag.Seconds()) - u.reserve()/2); err != nil {
			return err
		}
		interval := time.Duration(min(float64(u.Spare())/fastestWrite, maxInterval.Seconds()) * float64(time.Second))
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(max(interval, minInterval)):
		}
	}
}

// spareOf returns the total spare space of the disks. It fails if a disk has reached its reserve, or if the
// total is less than need.
func spareOf(disks []Disk, need int64) (total int64, err error) {
	var reserve int64
	for _, measure := range disks {
		u, err := measure()
		if errors.Is(err, fs.ErrPermission) {
			u = Usage{}
			err = nil
		}
		if err == nil && u.Spare() == 0 {
			err = u.Check(need)
		}
		if err != nil {
			return 0, err
		}
		total, reserve = total+u.Spare(), reserve+u.reserve()
	}
	if total < need {
		err = &Error{Needs: need, Spare: total, Reserve: reserve}
	}
	return total, err
}
