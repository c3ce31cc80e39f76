package progress

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Watch holds the flags of a command that waits for the operation it started.
type Watch struct {
	cli.Env
	Detach  bool
	JSON    bool
	Timeout time.Duration
}

const (
	defaultTimeout = 30 * time.Minute
	// pollInterval is the interval between progress polls.
	pollInterval = 300 * time.Millisecond
	// leaderCheckInterval is the interval between checks that the host has a leader.
	leaderCheckInterval = 5 * time.Second
	// maxEvents is the maximum number of events per request.
	maxEvents = 200
)

// Register adds the flags.
func (w *Watch) Register(c *cobra.Command) {
	c.Flags().BoolVarP(&w.Detach, "detach", "d", false, "do not wait for the result")
	c.Flags().BoolVar(&w.JSON, "json", false, "print the result as JSON")
	cli.RegisterTimeout(c, &w.Timeout, defaultTimeout)
}

// events prints the cluster's events as they happen.
type events struct {
	*Watch
	client *api.Client
	after  uint64
	scope  scope
	// previewed counts the services whose new scaling settings have been
	// previewed.
	previewed int
	// waits maps service name to what its update is waiting for.
	waits map[string]wait
}

// print prints the events since the last call.
func (p *events) print(ctx context.Context) error {
	events, err := p.client.EventsAfter(ctx, p.after, maxEvents)
	if err != nil {
		return err
	}
	for _, e := range events.Events {
		p.after = e.Seq
		if !p.scope.has(e) {
			continue
		}
		if e.Kind == state.EventScalingPreviewed {
			p.previewed++
		}
		p.line(e.At, e.Message)
	}
	return nil
}

func (p *events) line(at time.Time, text string) {
	text = p.ScopeHints(text)
	console.NewScreen(p.Err, p.Lookup).Table([][]console.Cell{console.Cells("  "+console.Stamp(at), console.Printable(text))})
}

// until polls look until it reports done, and prints events meanwhile,
// including all events up to completion. It retries if the daemon is
// unreachable or has no leader.
func (p *events) until(ctx context.Context, look func() (done bool, err error)) error {
	checked := time.Now()
	for {
		if time.Since(checked) >= leaderCheckInterval {
			p.leaveIfPartitioned(ctx)
			checked = time.Now()
		}
		done, err := look()
		if err == nil {
			err = p.print(ctx)
		}
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.Is(err, api.ErrUnreachable), errors.Is(err, api.ErrUnavailable):
		case err != nil || done:
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pollInterval):
		}
	}
}

// leaveIfPartitioned gives up the connection to a host that has no leader, whose state
// no longer advances. The next poll reports a host that does not respond.
func (p *events) leaveIfPartitioned(ctx context.Context) {
	if status, err := p.client.Status(ctx); err == nil && !status.Connected {
		p.client.Redial()
	}
}

// unfinished returns the error for a wait that ended early. The operation
// itself continues.
func (w *Watch) unfinished(what string, err error, command string) error {
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("not finished after %s", w.Timeout)
	}
	return fmt.Errorf("%s: %w. It continues; %s shows the progress", what, err, command)
}

// Until prints events until missing returns "". missing describes what is still
// pending for the instances, or returns an error if that will never happen.
func (w *Watch) Until(ctx context.Context, client *api.Client, after uint64, missing func([]state.Instance) (string, error)) error {
	ctx, cancel := cli.WithTimeout(ctx, w.Timeout)
	defer cancel()
	p := &events{Watch: w, client: client, after: after}
	last := "it has not started yet"
	err := p.until(ctx, func() (bool, error) {
		answer, err := client.Instances(ctx)
		if err != nil {
			return false, err
		}
		all := make([]state.Instance, len(answer.Instances))
		for n, i := range answer.Instances {
			all[n] = i.Instance
		}
		last, err = missing(all)
		return last == "", err
	})
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("not finished after %s: %s. It continues; supervisord status shows the progress", w.Timeout, last)
	}
	return err
}
