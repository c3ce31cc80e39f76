package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Exit codes. They are defined only here and documented in ExitHelp.
const (
	ExitOK          = 0
	exitFailed      = 1
	exitUsage       = 2
	exitUnreachable = 3
	exitRefused     = 4
	exitNotFound    = 5
	exitUnavailable = 6
	exitLeft        = 7
)

// ExitHelp is the help text that lists the exit codes.
const ExitHelp = `Exit codes:
  0  success
  1  failed
  2  invalid usage or invalid file
  3  the daemon is unreachable
  4  the daemon rejected the request
  5  not found: no such project, service, instance, host, backup or revision
  6  the cluster has no leader; try again
  7  run: this host has left its cluster and has nothing to run`

// ErrReported is returned by a command that has already reported its error.
var ErrReported = errors.New("reported already")

// exited is an error that propagates another command's exit code.
type exited int

func (code exited) Error() string { return fmt.Sprintf("exit code %d", int(code)) }

// Exited returns an error that propagates the exit code of another command,
// which has printed its own message. It returns nil if code is 0.
func Exited(code int) error {
	if code == ExitOK {
		return nil
	}
	return exited(code)
}

// usageError indicates incorrect command-line usage.
type usageError struct {
	err  error
	hint string
	// noHelp suppresses the hint to read the command's help.
	noHelp bool
}

func (e *usageError) Error() string { return e.err.Error() }
func (e *usageError) Unwrap() error { return e.err }

// Usage marks err as a usage error.
func Usage(err error) error { return &usageError{err: err} }

// Invalid marks err as caused by an invalid file or response. It has the exit
// code of a usage error, but no hint to read the command's help.
func Invalid(err error) error { return &usageError{err: err, noHelp: true} }

// ExitCode returns the exit code for a command that returned err.
func ExitCode(err error) int {
	_, isUsage := errors.AsType[*usageError](err)
	if code, ended := errors.AsType[exited](err); ended {
		return int(code)
	}
	switch {
	case err == nil:
		return ExitOK
	case isUsage, errors.Is(err, api.ErrInvalid):
		return exitUsage
	case errors.Is(err, api.ErrUnreachable):
		return exitUnreachable
	case errors.Is(err, api.ErrRefused), errors.Is(err, api.ErrForbidden):
		return exitRefused
	case errors.Is(err, api.ErrNotFound):
		return exitNotFound
	case errors.Is(err, api.ErrUnavailable):
		return exitUnavailable
	case errors.Is(err, membership.ErrLeft):
		return exitLeft
	}
	return exitFailed
}

// Report prints a command's error to stderr, followed by a hint if there is
// one.
func (e Env) Report(cmd *cobra.Command, err error) {
	if _, ended := errors.AsType[exited](err); ended || errors.Is(err, ErrReported) {
		return
	}
	text := err.Error()
	if errors.Is(err, context.Canceled) {
		text = strings.ReplaceAll(text, context.Canceled.Error(), "interrupted")
	}
	// Prefix the message with the command path: "supervisord: hosts drain:
	// …".
	name, below, _ := strings.Cut(cmd.CommandPath(), " ")
	if below != "" {
		name += ": " + below
	}
	fmt.Fprintf(e.Err, "%s: %s\n", name, e.ScopeHints(text))
	if hint := hintOf(cmd, err); hint != "" {
		fmt.Fprintf(e.Err, "hint: %s\n", e.ScopeHints(hint))
	}
}

func hintOf(cmd *cobra.Command, err error) string {
	if e, ok := errors.AsType[*api.Error](err); ok {
		return e.Hint
	}
	if e, ok := errors.AsType[*usageError](err); ok {
		if e.hint != "" || e.noHelp {
			return e.hint
		}
		return cmd.CommandPath() + " --help"
	}
	if hinted, ok := errors.AsType[interface {
		error
		Hint() string
	}](err); ok {
		return hinted.Hint()
	}
	return ""
}
