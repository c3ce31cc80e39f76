package operate

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Top returns the top command.
func Top(e cli.Env) *cobra.Command {
	every := 2 * time.Second
	c := &cobra.Command{
		Use:   "top [SERVICE]",
		Short: "Show live load for all services, or what causes the load of one",
		Long: `Show service load, problems and recent events, refreshing until you press
Ctrl-C. If the output is not a terminal, it is printed once.

REQUESTS and ERRORS include the responses of nginx itself, such as the 503 of a
service that is down. IN FLIGHT counts requests that are waiting for a response;
queued requests have not been accepted yet. P95 is the 95th percentile response
time. --json prints the load once.

With SERVICE, rank its requests of the last five minutes on all hosts by the time
that its instances spent on them. This prints once, and requires the read role.`,
		Example: `  supervisord top
  supervisord top --every 10s
  supervisord top backend --by agent`,
		Args:              cli.AtMostOne("SERVICE"),
		ValidArgsFunction: cli.Names(e, cli.Services),
	}
	c.Flags().DurationVar(&every, "every", every, "refresh interval")
	by := c.Flags().String("by", "route", "group the requests of SERVICE by route, agent or client")
	p := cli.NewPrinter(e, c)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) == 1 {
			return topOfService(cmd, e, p, args[0], *by)
		}
		if cmd.Flags().Changed("by") {
			return cli.Usage(fmt.Errorf("--by %s: requires a SERVICE", *by))
		}
		if every <= 0 {
			return cli.Usage(fmt.Errorf("--every %s: must be positive", every))
		}
		return e.WithClient(func(client *api.Client) error {
			if !p.JSON {
				return console.Live(cmd.Context(), e.Out, e.Lookup, every, func(s console.Screen, lines int) error {
					return drawTop(cmd.Context(), s, client, lines)
				})
			}
			a, err := fetchStatus(cmd.Context(), client)
			if err != nil {
				return err
			}
			return console.JSON(e.Out, topAnswer{At: a.At, Health: a.Health.Overall, Services: loads(a), Hosts: a.Hosts, Problems: a.Problems})
		})
	}
	return c
}

// topAnswer is the output of top --json.
type topAnswer struct {
	At       time.Time          `json:"at"`
	Health   string             `json:"health"`
	Services []load             `json:"services"`
	Hosts    []api.Host         `json:"hosts"`
	Problems []problems.Problem `json:"problems"`
}

// load is the current load of a service.
type load struct {
	Name    string           `json:"name"`
	State   api.ServiceState `json:"state"`
	Serving int              `json:"serving"`
	Desired int              `json:"desired"`
	CPU     *float64         `json:"cpu,omitempty"`
	Memory  *float64         `json:"memory,omitempty"`
	api.Traffic
	InFlight float64 `json:"in_flight"`
	Queued   int     `json:"queued"`
}

func drawTop(ctx context.Context, s console.Screen, client *api.Client, lines int) error {
	a, err := fetchStatus(ctx, client)
	if err != nil {
		return err
	}
	events, err := client.LatestEvents(ctx, max(10, lines))
	if err != nil {
		return err
	}
	s.Table([][]console.Cell{{
		{Text: a.Health.Overall, As: healthStyle(a.Health.Overall)}, {Text: a.Host}, {Text: cli.ProjectLine(a.Spec)}, {Text: console.Stamp(a.At), As: console.Faint},
	}})
	printProblems(s, a.Status)
	s.Printf("\n")
	s.Table(loadRows(a))
	if len(a.Hosts) > 1 {
		s.Printf("\n")
		s.Table(cli.HostRows(a.Hosts, a.At))
	}
	s.Printf("\n")
	// Print the newest first, because overflow is truncated at the bottom.
	slices.Reverse(events.Events)
	printEventLines(s, events.Events)
	return nil
}

// loads returns the load of each service, in the order of a.Services.
func loads(a statusAnswer) []load {
	all := []load{}
	for _, v := range a.Services {
		l := load{Name: v.Name, State: v.State, Serving: v.Serving, Desired: v.Desired, CPU: v.CPU, Memory: v.Memory}
		for _, i := range a.Instances {
			if i.Service != v.Name || i.Sample == nil {
				continue
			}
			l.InFlight += i.Sample.Use[autoscale.InFlight]
			if i.Sample.Queued != nil {
				l.Queued += *i.Sample.Queued
			}
		}
		if v.Traffic != nil {
			l.Traffic = *v.Traffic
		}
		all = append(all, l)
	}
	return all
}

func loadRows(a statusAnswer) [][]console.Cell {
	rows := [][]console.Cell{console.Cells("SERVICE", "STATE", "READY", "CPU", "MEMORY", "REQUESTS", "ERRORS", "IN FLIGHT", "P95", "NOTE")}
	for n, l := range loads(a) {
		v := a.Services[n]
		traffic := trafficCells(l.Traffic)
		inFlight := "–"
		if l.InFlight > 0 {
			inFlight = fmt.Sprintf("%.0f", l.InFlight)
		}
		if l.Queued > 0 {
			inFlight += fmt.Sprintf(" (%d queued)", l.Queued)
		}
		rows = append(rows, slices.Concat(
			[]console.Cell{{Text: v.Name}, stateCell(v), readyCell(v)},
			console.Cells(console.PercentOf(v.CPU), memoryUsage(v), traffic[0], traffic[1], inFlight, traffic[2]),
			[]console.Cell{{Text: serviceNote(v, a.At), As: console.Faint}},
		))
	}
	return rows
}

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
