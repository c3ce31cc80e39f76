package pool

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/program"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/redact"
)

// This file manages the machines of a host pool through an operator's program.

// timeout is the timeout for one run of the program.
const timeout = 5 * time.Minute

// ProgramProvider calls a program with the verbs create, delete and list.
type ProgramProvider struct {
	// Command is the program and its leading arguments.
	Command []string
	// Log receives the output of failed runs. Errors omit the output, because they are replicated
	// and the output may contain credentials.
	Log *slog.Logger
}

// Create runs "create NAME" with userData on standard input.
func (p ProgramProvider) Create(ctx context.Context, name string, userData []byte) error {
	_, err := p.run(ctx, userData, "create", name)
	return err
}

// Delete runs "delete NAME".
func (p ProgramProvider) Delete(ctx context.Context, name string) error {
	_, err := p.run(ctx, nil, "delete", name)
	return err
}

var machineName = regexp.MustCompile(`[\w.-]+`)

// List runs "list". Any separator is accepted, because a name that goes unrecognized in a table or
// in JSON would make a running machine count as gone.
func (p ProgramProvider) List(ctx context.Context) ([]string, error) {
	out, err := p.run(ctx, nil, "list")
	return slices.Compact(slices.Sorted(slices.Values(machineName.FindAllString(out, -1)))), err
}

func (p ProgramProvider) run(ctx context.Context, input []byte, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	stdout, stderr, err := program.Output(ctx, slices.Concat(p.Command, args), input)
	if err == nil {
		return stdout, nil
	}
	err = fmt.Errorf("%s %s: %w", p.Command[0], strings.Join(args, " "), err)
	if stderr == "" {
		return "", err
	}
	// A program may print its user data, which has the join token.
	stderr = longWord.ReplaceAllStringFunc(stderr, func(word string) string {
		if bytes.Contains(input, []byte(word)) {
			return redact.Mark
		}
		return word
	})
	p.Log.WarnContext(ctx, "the host pool's program failed", "err", err, "output", stderr)
	return "", fmt.Errorf("%w; see the leader's log for its output", err)
}

// longWord matches what may be a generated secret.
var longWord = regexp.MustCompile(`[A-Za-z0-9]{16,}`)

// Verify implements Provider. Only an order shows whether an operator's program works.
func (ProgramProvider) Verify(context.Context, []state.Host) error { return nil }
