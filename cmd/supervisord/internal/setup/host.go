package setup

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/supervisord/supervisord/internal/base/provision"
)

// Shell runs a script as root on a host, and returns its output. The input may be nil.
type Shell interface {
	Run(ctx context.Context, script string, input io.Reader) (string, error)
}

// Host is a server that the user has listed.
type Host struct {
	URL   string
	Shell Shell
	Facts
}

//go:embed inspect.sh
var inspectScript string

//go:embed steps.sh
var stepsScript string

// variables holds the shell variables of a call.
type variables map[string]string

// callTimeout allows for installing Docker from a slow mirror.
const callTimeout = 20 * time.Minute

// call runs a function of the scripts.
func (h *Host) call(ctx context.Context, function string, v variables, input io.Reader) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, callTimeout, fmt.Errorf("no result within %s", callTimeout))
	defer cancel()
	return h.Shell.Run(ctx, provision.Preamble(v)+inspectScript+stepsScript+function, input)
}

// change runs a function that must finish once it has started.
func (h *Host) change(ctx context.Context, function string, v variables) error {
	_, err := h.call(ctx, "change "+function, v, nil)
	return err
}

// query runs a function that prints JSON.
func (h *Host) query[T any](ctx context.Context, function string, v variables) (result T, err error) {
	out, err := h.call(ctx, function, v, nil)
	if err != nil {
		return result, err
	}
	if err := json.Unmarshal([]byte(out), &result); err != nil {
		return result, fmt.Errorf("read the daemon's response: %w", err)
	}
	return result, nil
}

// Failure is a failed check or step on a host.
type Failure struct {
	URL   string
	Cause error
	// Next is what the user can do, unless Cause has a more specific hint.
	Next string
}

func (f *Failure) Error() string { return f.URL + ": " + f.Cause.Error() }
func (f *Failure) Unwrap() error { return f.Cause }

// Hint returns the user's next step.
func (f *Failure) Hint() string {
	var hinted interface{ Hint() string }
	if errors.As(f.Cause, &hinted) {
		return hinted.Hint()
	}
	return f.Next
}
