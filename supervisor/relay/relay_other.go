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
