package diskspace_test

import (
	"context"
	"errors"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/base/diskspace"
)

const mib, gib = 1 << 20, 1 << 30

func TestCheck(t *testing.T) {
	for name, c := range map[string]struct {
		usage diskspace.Usage
		n     int64
		fits  bool
	}{
		"up to 5% of a small disk":    {diskspace.Usage{Size: 2000 * mib, Free: 600 * mib}, 500 * mib, true},
		"into 5% of a small disk":     {diskspace.Usage{Size: 2000 * mib, Free: 600 * mib}, 501 * mib, false},
		"up to 1 GiB of a large disk": {diskspace.Usage{Size: 1000 * gib, Free: 3 * gib}, 2 * gib, true},
		"nothing within the reserve":  {diskspace.Usage{Size: 1000 * gib, Free: gib / 2}, 0, false},
		"few inodes":                  {diskspace.Usage{Size: gib, Free: gib, Inodes: 1000, FreeInodes: 49}, 0, false},
		"4% of many inodes":           {diskspace.Usage{Size: gib, Free: gib, Inodes: 1e8, FreeInodes: 4e6}, 1, true},
		"CephFS":                      {diskspace.Usage{Size: gib, Free: gib, Inodes: 1000, FreeInodes: -1}, 1, true},
		"no size":                     {diskspace.Usage{}, 100 * gib, true},
	} {
		if err := c.usage.Check(c.n); (err == nil) != c.fits || (err != nil && !errors.Is(err, syscall.ENOSPC)) {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

// disk has 2,000 MiB, and so a reserve of 100 MiB.
type disk struct{ free atomic.Int64 }

func newDisk(free int64) *disk {
	d := &disk{}
	d.free.Store(free)
	return d
}

func (d *disk) measure() (diskspace.Usage, error) {
	return diskspace.Usage{Size: 2000 * mib, Free: d.free.Load()}, nil
}

// write writes 1 GiB per second.
func (d *disk) write(size int64) func(context.Context) error {
	return func(ctx context.Context) error {
		for ; size > 0 && ctx.Err() == nil; size -= mib {
			d.free.Add(-mib)
			time.Sleep(time.Millisecond)
		}
		return ctx.Err()
	}
}

func TestWithin(t *testing.T) {
	for name, c := range map[string]struct {
		need, writes, leastFree, needs int64
	}{
		"fits":               {need: 400 * mib, writes: 400 * mib, leastFree: 200 * mib},
		"is known not to":    {need: 700 * mib, writes: 700 * mib, leastFree: 600 * mib, needs: 700 * mib},
		"was underestimated": {need: 100 * mib, writes: 700 * mib, leastFree: 85 * mib, needs: 625 * mib},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := newDisk(600 * mib)
			var needs int64
			err := diskspace.Within(t.Context(), []diskspace.Disk{d.measure}, c.need, d.write(c.writes))
			if full, ok := errors.AsType[*diskspace.Error](err); ok {
				needs, err = full.Needs, nil
			}
			if err != nil || needs != c.needs || d.free.Load() < c.leastFree {
				t.Errorf("%s: needs %d MiB, and leaves %d MiB: %v", name, needs/mib, d.free.Load()/mib, err)
			}
		})
	}
}

func TestSlowlyStoppedWriterIsCanceledEarlier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const lag = 3 * time.Second
		d := newDisk(1000 * mib)
		err := diskspace.WithinLag(t.Context(), []diskspace.Disk{d.measure}, 0, lag, func(ctx context.Context) error {
			for left := lag; left > 0; time.Sleep(10 * time.Millisecond) {
				if d.free.Add(-mib); ctx.Err() != nil {
					left -= 10 * time.Millisecond
				}
			}
			return ctx.Err()
		})
		if free := d.free.Load(); !errors.Is(err, syscall.ENOSPC) || free < 30*mib || free > 100*mib {
			t.Errorf("%d MiB are left: %v", free/mib, err)
		}
	})
}

// The data fits with 300 MiB to spare, so only the rate decides.
func TestLagStopsOnlyAFastWriterThatFits(t *testing.T) {
	for rate, stopped := range map[int64]bool{25: false, 60: false, 80: true} {
		synctest.Test(t, func(t *testing.T) {
			d := newDisk(1300 * mib)
			err := diskspace.WithinLag(t.Context(), []diskspace.Disk{d.measure}, 0, 5*time.Second, func(ctx context.Context) error {
				for d.free.Load() > 400*mib && ctx.Err() == nil {
					d.free.Add(-rate * mib / 100)
					time.Sleep(10 * time.Millisecond)
				}
				return ctx.Err()
			})
			if errors.Is(err, syscall.ENOSPC) != stopped {
				t.Errorf("at %d MiB/s: got %v", rate, err)
			}
		})
	}
}

func TestWithinAddsUpDisksAndWatchesEach(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		small, large := newDisk(300*mib), newDisk(900*mib)
		disks := []diskspace.Disk{small.measure, large.measure}
		if err := diskspace.Within(t.Context(), disks, 950*mib, large.write(mib)); err != nil {
			t.Error(err)
		}
		if err := diskspace.Within(t.Context(), disks, 0, small.write(300*mib)); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("got %v after filling one of two disks", err)
		}
	})
}

func TestBudgetStopsAtTheReserve(t *testing.T) {
	d := newDisk(600 * mib)
	var budget diskspace.Budget
	for budget.Take(64<<10, d.measure) == nil {
		d.free.Add(-64 << 10)
	}
	if free := d.free.Load(); free != 100*mib {
		t.Errorf("%d bytes are left", free)
	}
}

func TestVisible(t *testing.T) {
	dir := t.TempDir()
	disks := diskspace.Visible(dir, "", filepath.Join(dir, "missing"), filepath.Dir(dir))
	if len(disks) != 1 {
		t.Fatalf("got %d disks, want 1", len(disks))
	}
	if u, err := disks[0](); err != nil || u.Size == 0 {
		t.Errorf("got %+v, %v", u, err)
	}
}
