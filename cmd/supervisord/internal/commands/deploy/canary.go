package deploy

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/progress"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Canary returns the canary command.
func Canary(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "canary",
		Short:   "Show the canary and how it compares with the active revision",
		Example: "  supervisord canary",
		Args:    cli.Want(),
	}
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, _ []string) (api.Canary, error) {
		return client.Canary(ctx)
	}, printCanary)
}

func printCanary(s console.Screen, k api.Canary) {
	s.Printf("canary alongside revision %d: %s\n", k.Base, k.Change)
	s.Printf("%s with %s of the requests, since %s, by %s\n", k.State, console.Share(k.Share), console.Stamp(k.Began), k.By)
	if k.Why != "" {
		s.Paragraph(k.Why, console.Plain)
	}
	if len(k.Held) > 0 {
		s.Paragraph("replaced only when the canary is promoted: "+strings.Join(k.Held, ", "), console.Plain)
	}
	for _, name := range slices.Sorted(maps.Keys(k.Verdicts)) {
		s.Paragraph(name+": "+k.Verdicts[name].Why, console.Plain)
	}
	if k.State == state.CanaryServing && k.Ready == 0 {
		s.Printf("no canary instance is ready yet\n")
	}
}

// Promote returns the promote command.
func Promote(e cli.Env) *cobra.Command {
	w := &progress.Watch{Env: e}
	var force bool
	c := &cobra.Command{
		Use:   "promote",
		Short: "Roll out the canary and wait for the result",
		Long: `promote rolls out the canary to all instances, like deploy. If the canary has
served too few requests to be compared, promoting it requires --force.`,
		Example: "  supervisord promote",
		Args:    cli.Want(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return e.WithClient(func(client *api.Client) error {
				begun, err := client.Promote(cmd.Context(), api.EndCanary{By: "a promotion by " + e.User(), Force: force})
				if err != nil {
					return err
				}
				return w.Release(cmd.Context(), client, begun)
			})
		},
	}
	c.Flags().BoolVar(&force, "force", false, "promote a canary that has not been compared yet")
	w.Register(c)
	return c
}

// Abort returns the abort command.
func Abort(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "abort",
		Short:   "Remove the canary",
		Example: "  supervisord abort",
		Args:    cli.Want(),
	}
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, _ []string) (api.Canary, error) {
		return client.Abort(ctx, api.EndCanary{By: e.User()})
	}, func(s console.Screen, k api.Canary) {
		s.Printf("canary aborted; revision %d remains active\n", k.Base)
	})
}

// parseShare parses a percentage such as "10%" into a fraction. It returns 0
// for empty text.
func parseShare(text string) (float64, error) {
	if text == "" {
		return 0, nil
	}
	number, isPercent := strings.CutSuffix(text, "%")
	n, err := strconv.ParseFloat(number, 64)
	if most := 100 * state.MaxCanaryShare; err != nil || !isPercent || !(n > 0 && n <= most) {
		return 0, cli.Usage(fmt.Errorf("--canary %q: expected a percentage above 0%% and at most %g%%, such as 10%%", text, most))
	}
	return n / 100, nil
}
