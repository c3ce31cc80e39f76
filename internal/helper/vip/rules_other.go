//go:build !linux

package vip

import (
	"errors"
	"net/netip"
	"syscall"

	"github.com/supervisord/supervisord/internal/helper/socket"
)

func install([]netip.Prefix, Config) error { return errors.ErrUnsupported }

func forgetFlows(Config) error { return errors.ErrUnsupported }

func deferPort(_, _ string, _ syscall.RawConn) error { return errors.ErrUnsupported }

// SetRedirects requires Linux.
func SetRedirects([]Redirect) error { return errors.ErrUnsupported }

// Forward requires Linux.
func Forward(netip.Addr, []int) error { return errors.ErrUnsupported }

// CountForwarded requires Linux.
func CountForwarded() (int, error) { return 0, errors.ErrUnsupported }

// DropForwarded requires Linux.
func DropForwarded() ([]Leg, error) { return nil, errors.ErrUnsupported }

// Hops requires Linux.
func Hops() ([]socket.Hop, error) { return nil, errors.ErrUnsupported }
