package sink

import "github.com/supervisord/supervisord/internal/base/diskspace"

// CheckReserve returns an error that wraps syscall.ENOSPC if the directory's file system has less
// free space than its reserve. Uploads check this themselves.
func (d *Dir) CheckReserve() error {
	u, err := diskspace.MeasureNearest(d.path)
	if err != nil {
		return err
	}
	return u.Check(0)
}

// claim fails if writing n more bytes would use the reserve.
func (f *file) claim(n int) error {
	return f.budget.Take(n, func() (diskspace.Usage, error) { return diskspace.MeasureNearest(f.name) })
}
