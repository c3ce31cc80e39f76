package operate

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

type eventsCommand struct {
	cli.Env
	follow bool
	after  uint64
	// from is set if --after was given.
	from   bool
	limit  int
	asJSON bool
	// filter is completed from since, until and severity.
	filter                 api.EventFilter
	since, until, severity string
}

// Events returns the events command.
func Events(e cli.Env) *cobra.Command {
	x := &eventsCommand{Env: e}
	c := &cobra.Command{
		Use:   "events",
		Short: "Show recent events; -f follows new ones",
		Long: `Show the latest events, oldest first. With --after, show the events after a
sequence number. -f follows new events and reconnects if the daemon restarts.
--json prints one event per line. An event must match all filters.`,
		Example: `  supervisord events --since 2h --severity warning
  supervisord events -f --service web --kind scaled_out,scaled_in`,
		Args: cli.Want(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			x.from = cmd.Flags().Changed("after")
			if x.since != "" && !cmd.Flags().Changed("limit") {
				x.limit = state.MaxEvents
			}
			return e.WithClient(func(client *api.Client) error { return x.show(cmd.Context(), client) })
		},
	}
	c.Flags().BoolVarP(&x.follow, "follow", "f", false, "follow new events")
	c.Flags().Uint64Var(&x.after, "after", 0, "start after this sequence number")
	c.Flags().IntVar(&x.limit, "limit", 50, "maximum number of past events; with --since, the default is all")
	c.Flags().BoolVar(&x.asJSON, "json", false, "print JSON, one event per line")
	c.Flags().StringVar(&x.since, "since", "", "omit events before this time (2026-03-01T12:00:00Z, or 2h for 2 hours ago)")
	c.Flags().StringVar(&x.until, "until", "", "omit events from this time on")
	c.Flags().StringSliceVar(&x.filter.Services, "service", nil, "show only the events of these services")
	c.Flags().StringSliceVar(&x.filter.Hosts, "host", nil, "show only the events of these hosts")
	c.Flags().StringSliceVar(&x.filter.Instances, "instance", nil, "show only the events of these instances")
	c.Flags().StringSliceVar(&x.filter.Kinds, "kind", nil, "show only these kinds of events, such as instance_failed")
	c.Flags().StringVar(&x.severity, "severity", "", "minimum severity: info, warning or error")
	cli.GroupFlags(c, "Filter flags", "service", "instance", "host", "kind", "severity", "since", "until")
	return c
}

// resolve completes the filter. Ages are relative to the daemon's clock.
func (x *eventsCommand) resolve(ctx context.Context, client *api.Client) error {
	x.filter.Services, x.filter.Instances = x.QualifyAll(x.filter.Services), x.QualifyAll(x.filter.Instances)
	x.filter.Severity = state.Severity(x.severity)
	switch {
	case !slices.Contains([]string{"", "info", "warning", "error"}, x.severity):
		return cli.Usage(fmt.Errorf("--severity %q: expected info, warning or error", x.severity))
	case x.follow && x.until != "":
		return cli.Usage(errors.New("--until cannot be combined with --follow"))
	case x.since == "" && x.until == "":
		return nil
	}
	now, err := previewNow(ctx, client)
	if err == nil && x.since != "" {
		x.filter.Since, err = parseTimeOrAge(now, "--since", x.since)
	}
	if err == nil && x.until != "" {
		x.filter.Until, err = parseTimeOrAge(now, "--until", x.until)
	}
	return err
}

// warnIncomplete tells the user if events after --since are no longer retained.
func (x *eventsCommand) warnIncomplete(ctx context.Context, client *api.Client, oldest uint64) error {
	if x.since == "" || oldest <= 1 {
		return nil
	}
	first, err := client.EventsAfter(ctx, 0, 1)
	if err == nil && len(first.Events) > 0 && first.Events[0].At.After(x.filter.Since) {
		fmt.Fprintf(x.Err, "supervisord: events: only the last %d events are retained, the oldest from %s\n", state.MaxEvents, console.Stamp(first.Events[0].At))
	}
	return err
}

func (x *eventsCommand) show(ctx context.Context, client *api.Client) error {
	if err := x.resolve(ctx, client); err != nil {
		return err
	}
	if x.follow && x.from {
		return x.tail(ctx, client, x.after)
	}
	events, err := x.past(ctx, client)
	if err != nil {
		return err
	}
	if err := errors.Join(x.warnIncomplete(ctx, client, events.Oldest), x.print(events.Events...)); err != nil {
		return err
	}
	if !x.follow {
		return nil
	}
	return x.tail(ctx, client, events.LastEvent)
}

func (x *eventsCommand) past(ctx context.Context, client *api.Client) (api.Events, error) {
	if x.from {
		return client.FindEvents(ctx, x.filter, &x.after, x.limit)
	}
	return client.FindEvents(ctx, x.filter, nil, x.limit)
}

// reconnectDelay is the delay before reconnecting to the daemon.
const reconnectDelay = time.Second

// tail prints events as they happen until interrupted. Once it has reached the
// daemon, it reconnects if the connection is lost.
func (x *eventsCommand) tail(ctx context.Context, client *api.Client, after uint64) error {
	connected := !x.from
	for {
		var end error
		for e, err := range client.Follow(ctx, after) {
			if end = err; err != nil {
				break
			}
			if err := x.print(e); err != nil {
				return err
			}
			after = e.Seq
			connected = true
		}
		lost := errors.Is(end, api.ErrStreamEnded) || (connected && errors.Is(end, api.ErrUnreachable))
		switch {
		case ctx.Err() != nil:
			return nil
		case !lost:
			return end
		}
		connected = true
		fmt.Fprintf(x.Err, "supervisord: events: %v; reconnecting\n", end)
		if ctxtime.Sleep(ctx, reconnectDelay) != nil {
			return nil
		}
	}
}

func (x *eventsCommand) print(events ...state.Event) error {
	events = slices.DeleteFunc(events, func(e state.Event) bool { return !x.filter.Matches(e) })
	if x.asJSON {
		encoder := json.NewEncoder(x.Out)
		encoder.SetEscapeHTML(false)
		for _, e := range events {
			if err := encoder.Encode(e); err != nil {
				return err
			}
		}
		return nil
	}
	s := x.Screen()
	for _, e := range events {
		// Pad the kind to a fixed width so that streamed lines align.
		s.Table([][]console.Cell{{
			{Text: console.Stamp(e.At), As: console.Faint}, {Text: fmt.Sprintf("%-17s", e.Kind), As: eventStyle(e.Kind)}, {Text: e.Message},
		}})
	}
	return nil
}

func eventStyle(k state.EventKind) console.Style {
	switch k {
	case state.EventInstanceFailed, state.EventSpecRejected, state.EventSiteRejected:
		return console.Bad
	case state.EventScaledOut, state.EventScaledIn, state.EventHeld, state.EventReleased:
		return console.Warn
	case state.EventInstanceReady, state.EventSpecAccepted, state.EventSiteAccepted:
		return console.Good
	}
	return console.Plain
}
