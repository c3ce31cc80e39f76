//go:build !linux

package portfilter

import "errors"

// Apply fails, because nftables needs Linux.
func (Kernel) Apply(Rules) error { return errors.ErrUnsupported }
