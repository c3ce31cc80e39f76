package hostdir

import (
	"path/filepath"
	"slices"
	"strings"
)

// Unmounted returns the mount point of a file system that fstab puts at or above a directory, if that file system
// is not mounted and the directory has no data. Otherwise it returns "". fstab is the text of /etc/fstab.
func Unmounted(fstab, dir string) (mountPoint string, err error) {
	for line := range strings.Lines(fstab) {
		fields := strings.Fields(line)
		if len(fields) < 4 || strings.HasPrefix(fields[0], "#") || slices.Contains(strings.Split(fields[3], ","), "noauto") {
			continue
		}
		at := filepath.Clean(strings.ReplaceAll(fields[1], `\040`, " "))
		if !strings.HasPrefix(dir+"/", at+"/") || !isPlainDirectory(at) {
			continue
		}
		// An application may have been running without that file system for a long time.
		if hasData, err := HasData(dir); err != nil || hasData {
			return "", err
		}
		return at, nil
	}
	return "", nil
}
