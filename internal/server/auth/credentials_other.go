//go:build !linux

package auth

import (
	"errors"
	"net"
)

func credentials(*net.UnixConn) (uid uint32, pid int32, err error) {
	return 0, 0, errors.ErrUnsupported
}
