// Package program runs the programs that an operator configures on a host.
package program

import (
	"bytes"
	"context"
	"errors"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"github.com/supervisord/supervisord/internal/base/text"
)

// Timeout is the timeout for Run.
const Timeout = time.Minute

// maxOutput limits the standard output that Output accepts.
const maxOutput = 1 << 20

var errTooLong = errors.New("the output is larger than 1 MiB")

// Run runs a program and returns the end of its combined output.
func Run(ctx context.Context, program []string) (output string, err error) {
	ctx, cancel := context.WithTimeout(ctx, Timeout)
	defer cancel()
	var out text.TailWriter
	cmd := command(ctx, program)
	cmd.Stdout = &out
	cmd.Stderr = &out
	err = run(ctx, cmd)
	return strings.TrimSpace(out.String()), err
}

// Output runs a program with input on its standard input. It returns the complete standard output
// if the program succeeds, and always the end of the standard error. The caller sets the timeout.
func Output(ctx context.Context, program []string, input []byte) (stdout, stderr string, err error) {
	var out boundedBuffer
	var messages text.TailWriter
	cmd := command(ctx, program)
	cmd.Stdin = bytes.NewReader(input)
	cmd.Stdout = &out
	cmd.Stderr = &messages
	err = run(ctx, cmd)
	if out.exceeded {
		err = errTooLong
	}
	if err == nil {
		stdout = string(out.data)
	}
	return stdout, strings.TrimSpace(messages.String()), err
}

// command prepares a program. If ctx is done, the program's children are killed too, so that they
// cannot undo the work of a later run.
func command(ctx context.Context, program []string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, program[0], program[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	cmd.WaitDelay = time.Second
	return cmd
}

// run runs a command. A program that succeeds may leave children running.
func run(ctx context.Context, cmd *exec.Cmd) error {
	err := cmd.Run()
	if err == nil || errors.Is(err, exec.ErrWaitDelay) {
		return nil
	}
	return errors.Join(err, ctx.Err())
}

// boundedBuffer rejects writes beyond maxOutput.
type boundedBuffer struct {
	data     []byte
	exceeded bool
}

func (b *boundedBuffer) Write(p []byte) (int, error) {
	if len(b.data)+len(p) > maxOutput {
		b.exceeded = true
		return 0, errTooLong
	}
	b.data = append(b.data, p...)
	return len(p), nil
}
