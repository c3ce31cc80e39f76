//go:build !linux

package vip

import (
	"errors"
	"net/netip"
)

func install([]netip.Prefix, Config) error { return errors.ErrUnsupported }

func forgetFlows(Config) error { return errors.ErrUnsupported }

// SetRedirects requires Linux.
func SetRedirects([]Redirect) error { return errors.ErrUnsupported }
