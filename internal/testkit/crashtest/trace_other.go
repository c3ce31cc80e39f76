//go:build !linux || !amd64

package crashtest

import (
	"errors"
	"os"
)

const canTrace = false

func selectCalls() error { return errors.ErrUnsupported }

func trace(_, _ []string, _ []*os.File, _ string, _ fault, _ int) (outcome, error) {
	return outcome{}, errors.ErrUnsupported
}
