//go:build !linux

package durable

import (
	"errors"
	"os"
)

// SyncFileSystem is supported only on Linux.
func SyncFileSystem(*os.File) error { return errors.ErrUnsupported }
