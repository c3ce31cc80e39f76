package durable

import (
	"os"

	"golang.org/x/sys/unix"
)

// SyncFileSystem writes the file system that holds f to disk.
func SyncFileSystem(f *os.File) error { return unix.Syncfs(int(f.Fd())) }
