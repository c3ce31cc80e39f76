package operate

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/supervisor/api"
)

// recommendation is the output of the recommend command.
type recommendation struct {
	Service string            `json:"service"`
	Hours   float64           `json:"hours"`
	Advice  []capacity.Advice `json:"advice"`
	// HostNeeded predicts when the hosts will run out of CPU for the service's
	// growth. It is omitted if that is not foreseeable.
	HostNeeded *problems.Problem `json:"host_needed,omitempty"`
}

// Recommend returns the recommend command.
func Recommend(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "recommend SERVICE",
		Short: "Recommend scaling settings and limits from recorded load",
		Long: `recommend analyzes up to seven days of recorded load and suggests instance
limits, CPU thresholds and resource limits, each with a reason. It also reports
when you need to add a host. Nothing is changed. Test the values with
"supervisord plan".`,
		Example:           "  supervisord recommend backend",
		Args:              cli.Want("SERVICE"),
		ValidArgsFunction: cli.Names(e, cli.Services),
	}
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, args []string) (recommendation, error) {
		s, err := previewOf(ctx, client, args[0], 7*24*time.Hour, 2*time.Minute)
		if err != nil {
			return recommendation{}, cli.AboutService(ctx, client, args[0], err)
		}
		advice, err := capacity.Recommend(ctx, s.Policy, s.Limits, s.Load)
		if errors.Is(err, capacity.ErrNothingRecorded) {
			err = cli.Refused("no load has been recorded for "+args[0]+" yet", "try again after a day of typical load")
		}
		if err != nil {
			return recommendation{}, err
		}
		status, err := client.Status(ctx)
		if err != nil {
			return recommendation{}, err
		}
		r := recommendation{Service: args[0], Hours: s.Load.Span().Hours(), Advice: advice}
		if n := slices.IndexFunc(status.Problems, func(p problems.Problem) bool { return p.Key == problems.HostNeeded }); n >= 0 {
			r.HostNeeded = &status.Problems[n]
		}
		return r, nil
	}, printRecommendation)
}

func printRecommendation(s console.Screen, r recommendation) {
	s.Printf("%s, based on %.1f hours of load:\n\n", r.Service, r.Hours)
	for _, a := range r.Advice {
		switch {
		case a.Unknown:
			s.Printf("%s: no recommendation\n", a.Key)
		case a.Keep:
			s.Printf("%s: %s is fine\n", a.Key, a.Value)
		case a.Now == "":
			s.Printf("%s: %s\n", a.Key, a.Value)
		default:
			s.Printf("%s: %s instead of %s\n", a.Key, a.Value, a.Now)
		}
		s.Paragraph("  "+a.Reason, console.Faint)
	}
	if p := r.HostNeeded; p != nil {
		s.Printf("hosts: one more is needed\n")
		s.Paragraph("  "+p.Summary+"; "+p.Hint, console.Faint)
	}
	if r.Hours < 24 {
		s.Printf("\n")
		s.Paragraph("Less than a day of load is recorded, so daily peaks may be missing.", console.Plain)
	}
}
