//go:build !linux

package relay

import (
	"context"
	"errors"
	"net"
	"syscall"
)

// Refuse requires Linux.
func Refuse() error { return errors.ErrUnsupported }

func gone(syscall.Conn) bool { return false }

func watchPeer(*net.TCPConn) {}

func awaitSent(context.Context, *net.TCPConn) error { return nil }

func readNow(fd uintptr, p []byte) (int, error) { return syscall.Read(int(fd), p) }

func writeNow(fd uintptr, p []byte) (int, error) { return syscall.Write(int(fd), p) }
