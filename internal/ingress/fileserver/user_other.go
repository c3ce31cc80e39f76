//go:build !linux

package fileserver

import (
	"errors"
	"net"
)

// userOf fails, because the daemon runs only on Linux.
func userOf(net.Conn) (user, error) { return user{}, errors.ErrUnsupported }
