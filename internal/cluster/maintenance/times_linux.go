package maintenance

import (
	"time"

	"golang.org/x/sys/unix"
)

// bootTime returns when the kernel started.
func bootTime() (at time.Time, known bool) {
	var info unix.Sysinfo_t
	if unix.Sysinfo(&info) != nil {
		return time.Time{}, false
	}
	return time.Now().Add(-time.Duration(info.Uptime) * time.Second), true
}

// creationTime returns when a file was created, or last changed if the file system does not record that.
func creationTime(name string) (at time.Time, exists bool) {
	var s unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, name, 0, unix.STATX_BTIME|unix.STATX_CTIME, &s) != nil {
		return time.Time{}, false
	}
	if s.Mask&unix.STATX_BTIME != 0 {
		return time.Unix(s.Btime.Sec, 0), true
	}
	return time.Unix(s.Ctime.Sec, 0), true
}
