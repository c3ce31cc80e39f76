//go:build !linux

package relay

import (
	"errors"
	"syscall"
)

// Refuse requires Linux.
func Refuse() error { return errors.ErrUnsupported }

func gone(syscall.Conn) bool { return false }
