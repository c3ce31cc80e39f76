package deploy

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Revisions returns the revisions command.
func Revisions(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "revisions",
		Short: "List recent revisions: who deployed what, when, and the result",
		Example: `  supervisord revisions
  supervisord revisions diff 7 5`,
		Args: cli.Subcommand,
	}
	c.AddCommand(showRevision(e), diffRevisions(e))
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, _ []string) (api.Releases, error) {
		return client.Releases(ctx)
	}, func(s console.Screen, a api.Releases) { s.Table(releaseRows(a.Releases)) })
}

func releaseRows(all []api.Release) [][]console.Cell {
	rows := [][]console.Cell{console.Cells("REVISION", "STATE", "SINCE", "BY", "CHANGE")}
	for _, r := range all {
		st := console.Cell{Text: string(r.State)}
		switch r.State {
		case state.ReleaseHealthy:
			st.As = console.Good
		case state.ReleaseFailed, state.ReleasePaused:
			st.As = console.Bad
		case state.ReleaseRolling:
			st.As = console.Warn
		case state.ReleaseSuperseded:
			st.As = console.Faint
		}
		number := strconv.FormatUint(r.Revision, 10)
		change := cmp.Or(r.Summary, r.Change)
		if r.InForce {
			number += " *"
		}
		if r.Back != 0 {
			change = strings.TrimSuffix(fmt.Sprintf("back to revision %d (%s)", r.Back, r.Summary), " ()")
		}
		if r.Why != "" {
			change += fmt.Sprintf("; %s: %s", r.State, r.Why)
		}
		rows = append(rows, []console.Cell{{Text: number}, st, {Text: console.Stamp(r.At)}, {Text: r.By}, {Text: change}})
	}
	return rows
}

func showRevision(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:     "show REVISION",
		Short:   "Print the compose file of a revision",
		Example: "  supervisord revisions show 7",
		Args:    cli.Want("REVISION"),
	}
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, args []string) (api.Release, error) {
		n, err := parseRevision(args[0])
		if err != nil {
			return api.Release{}, err
		}
		return client.Release(ctx, n)
	}, func(s console.Screen, r api.Release) { s.Printf("%s", r.Text) })
}

func parseRevision(text string) (uint64, error) {
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil || n == 0 {
		return 0, cli.Usage(fmt.Errorf("%q: expected a revision number; run supervisord revisions to list them", text))
	}
	return n, nil
}
