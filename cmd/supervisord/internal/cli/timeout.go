package cli

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"
)

// RegisterTimeout adds the --timeout flag of a command that waits for what it has started.
func RegisterTimeout(c *cobra.Command, timeout *time.Duration, initial time.Duration) {
	*timeout = initial
	c.Flags().Var((*timeoutValue)(timeout), "timeout", "how long to wait, or 0 for no limit; the operation continues after the timeout")
}

// WithTimeout limits a wait to the value of --timeout.
func WithTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	if timeout == 0 {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, timeout)
}

// timeoutValue is a duration flag that cannot be negative.
type timeoutValue time.Duration

func (v *timeoutValue) Type() string   { return "duration" }
func (v *timeoutValue) String() string { return time.Duration(*v).String() }

func (v *timeoutValue) Set(text string) error {
	d, err := time.ParseDuration(text)
	if err != nil || d < 0 {
		return errors.New("expected a duration such as 90s or 10m")
	}
	*v = timeoutValue(d)
	return nil
}
