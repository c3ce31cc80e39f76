package mirror

import (
	"os"

	"golang.org/x/sys/unix"
)

// syncFileSystem writes the file system that holds f to disk.
func syncFileSystem(f *os.File) error { return unix.Syncfs(int(f.Fd())) }
