//go:build !linux

package lease

import (
	"errors"
	"time"
)

func installFilter(int) error { return errors.ErrUnsupported }

func openFor(int, time.Duration) error { return errors.ErrUnsupported }

func removeFilter() error { return errors.ErrUnsupported }
