package operate

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/supervisor/api"
)

func acknowledgeDomains(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "acknowledge",
		Short: "Remove the customer domains that have left the list together",
		Long: `If the application's list of domains suddenly loses half of its names, they are
still served. acknowledge confirms the loss, and they are then removed. Their
certificates are retained until they expire.`,
		Example: "  supervisord certs acknowledge",
		Args:    cli.Want(),
	}
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, _ []string) (api.Domains, error) {
		return api.CustomerDomains{Client: client}.Acknowledge(ctx)
	}, func(s console.Screen, _ api.Domains) {
		s.Printf("the domains will be removed when the list is next read\n")
	})
}

// printDomains prints the customers' domains. The names that need attention are last, where a long list ends.
func printDomains(s console.Screen, d api.Domains) {
	names := slices.Clone(d.Names)
	slices.SortStableFunc(names, func(a, b api.Domain) int { return min(len(a.Reason), 1) - min(len(b.Reason), 1) })
	rows := [][]console.Cell{console.Cells("CUSTOMER DOMAIN", "STATE", "EXPIRES", "REASON")}
	for _, n := range names {
		state := console.Cell{Text: n.State, As: console.Warn}
		expires := ""
		if n.State == "serving" {
			state.As = console.Good
		}
		if !n.NotAfter.IsZero() {
			expires = n.NotAfter.UTC().Format(time.DateOnly)
		}
		reason := console.Cell{Text: console.Printable(n.Reason), As: console.Faint}
		rows = append(rows, []console.Cell{{Text: console.Printable(n.Name)}, state, {Text: console.OrDash(expires)}, reason})
	}
	if len(names) > 0 {
		s.Printf("\n")
		s.Table(rows)
	}
	var counts []string
	for _, state := range slices.Sorted(maps.Keys(d.Counts)) {
		counts = append(counts, fmt.Sprint(d.Counts[state], " ", state))
	}
	s.Printf("\ncustomer domains of %s: %s\n", d.Service, console.OrDash(strings.Join(counts, ", ")))
	if d.Error != "" {
		s.Printf("the previous list stays: %s\n", console.Printable(d.Error))
	}
	if d.Held > 0 {
		s.Printf("%d names have left the list together; to remove them, run supervisord certs acknowledge\n", d.Held)
	}
}
