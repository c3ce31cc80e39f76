package operate

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/supervisor/api"
)

func topOfService(cmd *cobra.Command, e cli.Env, p *cli.Printer, service, by string) error {
	if !slices.Contains([]string{"route", "agent", "client"}, by) {
		return cli.Usage(fmt.Errorf("--by %q: expected route, agent or client", by))
	}
	if cmd.Flags().Changed("every") {
		return cli.Usage(errors.New("--every cannot be combined with a SERVICE, whose ranking is printed once"))
	}
	return e.WithClient(func(client *api.Client) error {
		top, err := client.Top(cmd.Context(), service, by)
		if err != nil {
			return cli.AboutService(cmd.Context(), client, service, err)
		}
		return p.Print(top, func(s console.Screen) { printRanking(s, top) })
	})
}

func printRanking(s console.Screen, top api.Top) {
	s.Printf("%s spent %.1fs on %s since %s\n", top.Service, top.Seconds, console.Counted(top.Requests, "request"), console.Stamp(top.Since))
	if top.Truncated {
		s.Printf("The logs are long, so only the latest requests are included.\n")
	}
	for _, host := range console.SortedKeys(top.Missing) {
		s.Printf("Requests through %s are missing: %s\n", host, text.Line(top.Missing[host]))
	}
	if len(top.Rows) == 0 {
		return
	}
	rows := [][]console.Cell{console.Cells("SHARE", "TIME", "REQUESTS", "MEAN", strings.ToUpper(top.By))}
	for _, r := range top.Rows {
		mean := fmt.Sprintf("%.0fms", 1000*r.Seconds/float64(r.Requests))
		rows = append(rows, console.Cells(console.Percent(r.Share), fmt.Sprintf("%.1fs", r.Seconds), strconv.Itoa(r.Requests), mean, text.Line(r.Name)))
	}
	s.Printf("\n")
	s.Table(rows)
}
