package hostdir

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// ID identifies a directory across reboots, which change device numbers. It returns "" if the path is no
// directory that this process can see, or if its file system gives it a new identity with each mount.
func ID(path string) string {
	var system unix.Statfs_t
	var s unix.Statx_t
	if unix.Statfs(path, &system) != nil || unix.Statx(unix.AT_FDCWD, path, 0, unix.STATX_INO|unix.STATX_BTIME|unix.STATX_TYPE, &s) != nil {
		return ""
	}
	switch system.Type {
	case unix.TMPFS_MAGIC, unix.RAMFS_MAGIC, unix.FUSE_SUPER_MAGIC, unix.MSDOS_SUPER_MAGIC, unix.EXFAT_SUPER_MAGIC:
		return ""
	}
	if s.Mode&unix.S_IFMT != unix.S_IFDIR {
		return ""
	}
	// A new directory often gets the inode of one that was just removed.
	return fmt.Sprintf("%d-%d.%d", s.Ino, s.Btime.Sec, s.Btime.Nsec)
}

// WasWritten reports whether a container has written a file below a directory. Docker fills a new volume from the
// image between the container's creation and its start, and preserves the modification times. So do some applications.
func WasWritten(dir string, created, started time.Time) (written bool, err error) {
	err = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		var s unix.Stat_t
		if err := unix.Lstat(path, &s); err != nil {
			return fmt.Errorf("stat %s: %w", path, err)
		}
		if written = time.Unix(s.Mtim.Unix()).After(created) || time.Unix(s.Ctim.Unix()).After(started); written {
			return fs.SkipAll
		}
		return nil
	})
	return written, err
}

// isPlainDirectory reports whether a path is known to exist without being a mount point.
func isPlainDirectory(path string) bool {
	var s unix.Statx_t
	// A network file system may not respond.
	err := unix.Statx(unix.AT_FDCWD, path, unix.AT_NO_AUTOMOUNT|unix.AT_STATX_DONT_SYNC, unix.STATX_TYPE, &s)
	return err == nil && s.Attributes_mask&unix.STATX_ATTR_MOUNT_ROOT != 0 && s.Attributes&unix.STATX_ATTR_MOUNT_ROOT == 0
}
