package agent

import (
	"errors"
	"strings"
	"syscall"

	"github.com/supervisord/supervisord/internal/state"
)

// launchFault classifies the error of a launch.
func launchFault(err error) state.Fault {
	switch {
	case strings.Contains(err.Error(), syscall.ENOSPC.Error()):
		// Docker passes on only the text of a system error.
		return state.FaultDiskFull
	case errors.Is(err, ErrNoImage):
		return state.FaultNoImage
	}
	return state.FaultOther
}
