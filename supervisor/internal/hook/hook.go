// Package hook runs the programs that an operator configures on a host.
package hook

import (
	"context"
	"errors"
	"os/exec"
	"strings"
	"syscall"
	"time"
)

// Timeout is the timeout for one run.
const Timeout = time.Minute

// Run runs a program and returns its combined output. If ctx is canceled or the program times
// out, its children are killed too, so that they cannot undo the work of a later run. A program
// that succeeds may leave children running.
func Run(ctx context.Context, program []string) (output string, err error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, program[0], program[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	output = strings.TrimSpace(string(out))
	if err == nil || errors.Is(err, exec.ErrWaitDelay) {
		return output, nil
	}
	return output, errors.Join(err, ctx.Err())
}
