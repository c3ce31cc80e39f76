package sample

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"
)

// netlinkTimeout is the timeout for the kernel's response, which is normally immediate.
const netlinkTimeout = time.Second

func dump(request []byte, f func(socket []byte)) error {
	fd, err := syscall.Socket(syscall.AF_NETLINK, syscall.SOCK_DGRAM|syscall.SOCK_CLOEXEC, netlinkSockDiag)
	if err != nil {
		return os.NewSyscallError("socket", err)
	}
	defer syscall.Close(fd)
	limit := syscall.NsecToTimeval(netlinkTimeout.Nanoseconds())
	if err := syscall.SetsockoptTimeval(fd, syscall.SOL_SOCKET, syscall.SO_RCVTIMEO, &limit); err != nil {
		return os.NewSyscallError("setsockopt", err)
	}
	if err := syscall.Sendto(fd, request, 0, &syscall.SockaddrNetlink{Family: syscall.AF_NETLINK}); err != nil {
		return os.NewSyscallError("sendto", err)
	}
	buffer := make([]byte, 32<<10)
	for {
		n, _, err := syscall.Recvfrom(fd, buffer, 0)
		if errors.Is(err, syscall.EINTR) {
			continue
		}
		if err != nil {
			return os.NewSyscallError("recvfrom", err)
		}
		messages, err := syscall.ParseNetlinkMessage(buffer[:n])
		if err != nil {
			return err
		}
		for _, m := range messages {
			if done, err := takeAnswer(m, f); done || err != nil {
				return err
			}
		}
	}
}

// takeAnswer handles one message and reports whether it was the last.
func takeAnswer(m syscall.NetlinkMessage, f func(socket []byte)) (done bool, err error) {
	switch m.Header.Type {
	case syscall.NLMSG_DONE:
		return true, nil
	case syscall.NLMSG_ERROR:
		if len(m.Data) >= 4 {
			return true, syscall.Errno(-int32(binary.NativeEndian.Uint32(m.Data)))
		}
	case sockDiagByFamily:
		if len(m.Data) >= smallestDiagAnswer {
			f(m.Data)
			return false, nil
		}
	}
	return true, fmt.Errorf("netlink message of type %d and %d bytes", m.Header.Type, len(m.Data))
}
