package operate

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/supervisor/api"
)

// replayPart is the period replayed per API call, which keeps each call short.
const replayPart = 6 * time.Hour

// Replay returns the replay command.
func Replay(e cli.Env) *cobra.Command {
	var from, to string
	c := &cobra.Command{
		Use:   "replay SERVICE",
		Short: "Replay recorded scaling decisions and compare the results",
		Long: `replay recomputes a service's recorded scaling decisions from their recorded
inputs and compares the results. Decisions are deterministic, so any difference
is an error and the exit code is 1. Decisions of a version with a different
scaling algorithm are counted, but not recomputed.`,
		Example: `  supervisord replay backend
  supervisord replay backend --from 3h --to 1h`,
		Args:              cli.Want("SERVICE"),
		ValidArgsFunction: cli.Names(e, cli.Services),
	}
	c.Flags().StringVar(&from, "from", "24h", "start time, as a timestamp (2026-03-01T12:00:00Z) or a relative time (90m)")
	c.Flags().StringVar(&to, "to", "0s", "end time, as a timestamp or a relative time")
	p := cli.NewPrinter(e, c)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		return e.WithClient(func(client *api.Client) error {
			now, err := previewNow(cmd.Context(), client)
			if err != nil {
				return err
			}
			begin, err := parseTimeOrAge(now, "--from", from)
			if err != nil {
				return err
			}
			end, err := parseTimeOrAge(now, "--to", to)
			if err != nil {
				return err
			}
			if !begin.Before(end) {
				return cli.Usage(fmt.Errorf("--from %s is not before --to %s", from, to))
			}
			sum, err := replay(cmd.Context(), client, args[0], begin, end)
			if err != nil {
				return err
			}
			if err := p.Print(sum, func(s console.Screen) { printReplay(s, args[0], sum) }); err != nil {
				return err
			}
			switch {
			case sum.Decisions == 0:
				return cli.Refused("no decision was recorded for "+args[0]+" in that period", "decisions are retained for 14 days for services with x-autoscale")
			case sum.Different > 0:
				return fmt.Errorf("%d of %s came out differently", sum.Different, console.Counted(sum.Decisions, "decision"))
			}
			return nil
		})
	}
	return c
}

// parseTimeOrAge parses a time, or a duration before now.
func parseTimeOrAge(now time.Time, flag, text string) (time.Time, error) {
	if ago, err := time.ParseDuration(text); err == nil && ago >= 0 {
		return now.Add(-ago), nil
	}
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return at, cli.Usage(fmt.Errorf("%s %q: expected a time such as 2026-03-01T12:00:00Z or a duration such as 90m", flag, text))
	}
	return at, nil
}

func replay(ctx context.Context, client *api.Client, service string, from, to time.Time) (exchange.Replayed, error) {
	sum := exchange.Replayed{Missing: map[string]string{}}
	for begin := from; begin.Before(to); begin = begin.Add(replayPart) {
		end := begin.Add(replayPart - time.Nanosecond)
		if end.After(to) {
			end = to
		}
		part, err := api.Replay(ctx, client, service, begin, end)
		if err != nil {
			return sum, err
		}
		if sum.Decisions == 0 {
			sum.Oldest = part.Oldest
		}
		if sum.First == nil {
			sum.First = part.First
		}
		if part.Decisions > 0 {
			sum.Newest = part.Newest
		}
		sum.Decisions += part.Decisions
		sum.Changes += part.Changes
		sum.Different += part.Different
		sum.OtherVersion += part.OtherVersion
		maps.Copy(sum.Missing, part.Missing)
	}
	return sum, nil
}

func printReplay(s console.Screen, service string, r exchange.Replayed) {
	if r.Decisions > 0 {
		s.Printf("%s for %s from %s to %s, including %s in instance count; differences: %d\n", console.Counted(r.Decisions, "recorded decision"), service,
			console.Stamp(r.Oldest), console.Stamp(r.Newest), console.Counted(r.Changes, "change"), r.Different)
	}
	if r.OtherVersion > 0 {
		s.Paragraph(fmt.Sprintf("not recomputed: %s made by another version of the scaling algorithm", console.Counted(r.OtherVersion, "decision")), console.Plain)
	}
	if d := r.First; d != nil {
		s.Paragraph("recorded at "+console.Stamp(d.Recorded.At)+": "+d.Recorded.Sentence(service), console.Plain)
		s.Paragraph("replayed: "+d.Now.Sentence(service), console.Plain)
	}
	for _, host := range console.SortedKeys(r.Missing) {
		s.Paragraph("records from host "+host+" are missing: "+r.Missing[host], console.Faint)
	}
}
