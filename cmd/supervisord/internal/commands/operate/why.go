package operate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Why returns the why command.
func Why(e cli.Env) *cobra.Command {
	var at string
	var formula bool
	c := &cobra.Command{
		Use:   "why SERVICE",
		Short: "Explain a service's latest scaling decision, or one from the last 14 days",
		Long: `why explains a service's latest scaling decision, or one from the last 14 days.

"why hosts" explains the number of machines in the host pool. If you have a
service named hosts, read that explanation in "supervisord hosts" instead.`,
		Example: `  supervisord why backend
  supervisord why backend --formula
  supervisord why backend --at 2026-03-01T12:00:00Z
  supervisord why backend --at 3h
  supervisord why hosts`,
		Args:              cli.Want("SERVICE"),
		ValidArgsFunction: cli.Names(e, cli.Services),
	}
	c.Flags().StringVar(&at, "at", "", "explain the decision at this time (2026-03-01T12:00:00Z, or 3h for 3 hours ago) and what would have changed it")
	c.Flags().BoolVar(&formula, "formula", false, "also show the formula and its inputs")
	p := cli.NewPrinter(e, c)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		return e.WithClient(func(client *api.Client) error {
			ctx := cmd.Context()
			name := args[0]
			if name == "hosts" {
				if _, err := client.Service(ctx, name); errors.Is(err, api.ErrNotFound) {
					return cli.WhyHosts(ctx, client, p, at, formula)
				} else if err != nil {
					return err
				}
			}
			x, err := explainService(ctx, client, name, at)
			if err != nil {
				return err
			}
			return p.Print(x, func(s console.Screen) { printWhy(s, x, formula) })
		})
	}
	return c
}

func explainService(ctx context.Context, client *api.Client, name, at string) (explanation, error) {
	if at != "" {
		return decidedAt(ctx, client, name, at)
	}
	x, err := client.Decision(ctx, name)
	return explanation{Explanation: x}, cli.AboutService(ctx, client, name, err)
}

// explanation explains a decision and, for a past decision, what would have
// changed it.
type explanation struct {
	api.Explanation
	Turns      []capacity.Turn `json:"turns,omitempty"`
	Incomplete []string        `json:"incomplete,omitempty"`
}

func decidedAt(ctx context.Context, client *api.Client, service, at string) (explanation, error) {
	now, err := previewNow(ctx, client)
	if err != nil {
		return explanation{}, err
	}
	when, err := parseTimeOrAge(now, "--at", at)
	if err != nil {
		return explanation{}, err
	}
	past, err := api.DecidedAt(ctx, client, service, when)
	if err != nil {
		return explanation{}, err
	}
	return explanation{Turns: past.Turns, Incomplete: past.Incomplete,
		Service: service, Autoscaled: true, Desired: past.Decision.To, Sentence: past.Sentence, Policy: &past.Policy, Latest: &past.Decision}, nil
}

// turnLine describes the metric values that would have changed a decision.
func turnLine(t capacity.Turn) string {
	use := console.Percent
	if m := slices.IndexFunc(autoscale.Metrics(), func(m autoscale.Metric) bool { return m.String() == t.Metric }); m >= 0 {
		use = autoscale.Metrics()[m].Amount
	}
	switch {
	case t.Grows == 0:
		return fmt.Sprintf("at %s it would have scaled in", use(t.Shrinks))
	case t.Shrinks == 0:
		return fmt.Sprintf("at %s it would have scaled out", use(t.Grows))
	}
	return fmt.Sprintf("at %s it would have scaled out, at %s scaled in", use(t.Grows), use(t.Shrinks))
}

func printWhy(s console.Screen, x explanation, formula bool) {
	s.Paragraph(x.Sentence, console.Plain)
	var rows [][]console.Cell
	add := func(name, text string) {
		if text != "" {
			rows = append(rows, []console.Cell{{Text: name, As: console.Faint}, {Text: text}})
		}
	}
	if d := x.Latest; d != nil && formula {
		s.Printf("\n")
		s.Table(measureRows(*d, x.Policy != nil && x.Policy.Automatic()))
		add("decided", console.Stamp(d.At))
		add("count", fmt.Sprintf("was %d, the load needs %d, decided %d", d.From, d.Wanted, d.To))
		add("formula", formulaLine(*d))
		add("adjusted", limitsLine(d.Limits))
		add("instances", fmt.Sprintf("%d ready (%d measured, %d without samples, %d warming up), %d starting", d.Ready, d.Counted, d.Missing, d.Warming, d.Starting))
		if d.TimeToServe > 0 {
			add("time to serve", d.TimeToServe.Round(100*time.Millisecond).String()+" from the decision until a new instance takes its full load")
		}
		if !d.Until.IsZero() {
			add("cooldown", "until "+console.Stamp(d.Until))
		}
	}
	if x.Parked > 0 {
		add("parked", fmt.Sprintf("%s with %s of memory can serve immediately", console.Counted(x.Parked, "instance"), console.Bytes(x.ParkedMemory)))
	}
	if p := x.Policy; p != nil && formula {
		add("bounds", fmt.Sprintf("min %d, max %d", p.Min, p.Max))
	}
	if x.Hold != nil {
		add("held", fmt.Sprintf("at %d by an operator; supervisord scale %s auto releases it", *x.Hold, x.Service))
	}
	if x.Changed != nil && formula {
		add("last change", console.Stamp(x.Changed.At)+" "+x.ChangedSentence)
	}
	if f := x.Failures; f != nil {
		add("failures", fmt.Sprintf("%d in a row, last at %s: %s", f.Count, console.Stamp(f.Last), f.Reason))
	}
	add("pending", x.Pending)
	for _, t := range x.Turns {
		add(t.Metric, turnLine(t))
	}
	for _, missing := range x.Incomplete {
		add("incomplete", missing)
	}
	if len(rows) > 0 {
		s.Printf("\n")
		s.Table(rows)
	}
}

// measureRows returns a table of the policy's metrics, with their averages over
// the scale-out and scale-in windows.
func measureRows(d autoscale.Decision, automatic bool) [][]console.Cell {
	rows := [][]console.Cell{console.Cells("METRIC", "SHORT AVERAGE", "LONG AVERAGE", "OUT ABOVE", "IN BELOW")}
	for m, measure := range d.Measures {
		if measure.Band != (autoscale.Band{}) {
			m := autoscale.Metric(m)
			band := measure.Band
			above := m.Amount(band.Above)
			below := m.Amount(band.Below)
			switch {
			case m >= autoscale.LatencyP50 && m <= autoscale.LatencyP99:
				above = above + " (objective)"
				below = "-"
			case m == autoscale.CPU && automatic && band == (autoscale.Policy{}).WithDefaults().Bands[m]:
				above = "automatic"
				below = "automatic"
			}
			rows = append(rows, console.Cells(m.String(), m.Beside(measure.Out, band.Above), m.Beside(measure.In, band.Below), above, below))
		}
	}
	return rows
}

// formulaLine returns a decision's formula, followed by the meaning of its numbers.
func formulaLine(d autoscale.Decision) string {
	switch {
	case d.Formula == "":
		return ""
	case d.Reason == autoscale.ReasonWouldOverload:
		return d.Formula + " (peak load / remaining instances = load on each, compared with the safe maximum)"
	case strings.Contains(d.Formula, "erlang("):
		return d.Formula + " (the instances needed so that few requests wait; loads are in fully used instances)"
	case strings.Contains(d.Formula, " × "):
		return d.Formula + " (instances × usage / target usage, rounded up)"
	}
	return d.Formula
}

// limitsLine describes how the count that the load needs became the final count.
func limitsLine(limits []autoscale.Limit) string {
	causes := map[autoscale.Reason]string{
		autoscale.ReasonAtMin:         "because that is the minimum",
		autoscale.ReasonAtMax:         "because that is the maximum",
		autoscale.ReasonMaxStep:       "because that is the largest step",
		autoscale.ReasonCooldown:      "because the last change was too recent",
		autoscale.ReasonStabilizing:   "because the load has not been at this level for long enough",
		autoscale.ReasonWouldOverload: "because fewer instances could not handle the recent peaks",
		autoscale.ReasonBursts:        "to be ready for the next burst",
		autoscale.ReasonForeseen:      "because that many were needed at this time on previous days",
		autoscale.ReasonHostFull:      "because no host has spare CPU",
		autoscale.ReasonDeploying:     "because a rollout is in progress",
		autoscale.ReasonOperator:      "because an operator set the count",
		autoscale.ReasonConnections:   "because a database has no connections for more instances",
		autoscale.ReasonQueueing:      "because requests are waiting",
	}
	var parts []string
	for _, l := range limits {
		cause := cmp.Or(causes[l.Reason], "("+strings.ReplaceAll(string(l.Reason), "_", " ")+")")
		parts = append(parts, fmt.Sprintf("from %d to %d %s", l.From, l.To, cause))
	}
	return strings.Join(parts, ", then ")
}
