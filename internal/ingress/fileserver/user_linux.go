package fileserver

import (
	"errors"
	"net"
	"syscall"
)

// userOf returns the user at the other end of a Unix socket.
func userOf(c net.Conn) (user, error) {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return user{}, errors.New("not a socket")
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return user{}, err
	}
	var peer *syscall.Ucred
	var failed error
	err = raw.Control(func(fd uintptr) {
		peer, failed = syscall.GetsockoptUcred(int(fd), syscall.SOL_SOCKET, syscall.SO_PEERCRED)
	})
	if err := errors.Join(err, failed); err != nil {
		return user{}, err
	}
	return user{peer.Uid, peer.Gid}, nil
}
