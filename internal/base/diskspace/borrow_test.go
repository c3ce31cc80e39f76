package diskspace_test

import (
	"testing"

	"github.com/supervisord/supervisord/internal/base/diskspace"
)

func TestBorrowing(t *testing.T) {
	for name, tc := range map[string]struct{ free, inodes, fits int64 }{
		"far above the reserve":    {10 * gib, 1e6, 9 * gib},
		"just above the reserve":   {1100 * mib, 1e6, 550 * mib},
		"within the reserve":       {800 * mib, 1e6, 400 * mib},
		"almost full":              {150 * mib, 1e6, 22 * mib},
		"within the inode reserve": {10 * gib, 40_000, 9 * gib},
	} {
		u := diskspace.Usage{Size: 100 * gib, Free: tc.free, Inodes: 5e6, FreeInodes: tc.inodes}
		disks := diskspace.Borrowing([]diskspace.Disk{func() (diskspace.Usage, error) { return u, nil }})
		if err := diskspace.Check(disks, tc.fits); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		u.Free -= tc.fits
		if diskspace.Check(disks, 0) == nil {
			t.Errorf("%s: the write continues after %d bytes", name, tc.fits)
		}
	}
}
