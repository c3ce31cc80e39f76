//go:build !linux

package hostdir

import (
	"errors"
	"time"
)

// ID returns "", because the daemon runs only on Linux.
func ID(string) string { return "" }

// WasWritten returns an error, because the daemon runs only on Linux.
func WasWritten(string, time.Time, time.Time) (bool, error) { return false, errors.ErrUnsupported }

func isPlainDirectory(string) bool { return false }
