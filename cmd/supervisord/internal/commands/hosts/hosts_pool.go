package hosts

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/progress"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// RehearsePool returns the "hosts rehearse" command.
func RehearsePool(e cli.Env) *cobra.Command {
	w := &progress.Watch{Env: e}
	var keep bool
	c := &cobra.Command{
		Use:   "rehearse",
		Short: "Test the host pool by creating, checking and deleting one machine",
		Long: `rehearse checks the settings in x-supervisor.host_pool, and creates one machine.
Once the machine has joined, rehearse checks its Docker, copies one of the
project's images, runs a container, and tests the ports between the machine and
each permanent host. It then deletes the machine. It prints the duration of each
step, and succeeds only if all steps do.

The machine runs no instances, but it counts toward max and your provider bills
it. The cluster deletes it even if a step fails or you interrupt the command.
With --keep, the machine remains for 90 minutes, or until you run hosts remove.`,
		Example: "  supervisord hosts rehearse\n  supervisord hosts rehearse --keep",
		Args:    cli.Want(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			return e.WithClient(func(client *api.Client) error {
				start := client.RehearsePool
				if keep {
					start = client.RehearsePoolAndKeep
				}
				started, err := start(cmd.Context())
				if err != nil {
					return err
				}
				return w.Rehearsal(cmd.Context(), client, started)
			})
		},
	}
	c.Flags().BoolVar(&keep, "keep", false, "keep the machine for inspection, whether or not it passes; it is billed")
	c.Flags().BoolVar(&w.JSON, "json", false, "print the result as JSON")
	cli.RegisterTimeout(c, &w.Timeout, 30*time.Minute)
	return c
}

// printPool prints the host pool, which may be nil.
func printPool(s console.Screen, p *api.Pool, now time.Time) {
	if p == nil {
		return
	}
	if len(p.Machines) > 0 {
		rows := [][]console.Cell{console.Cells("MACHINE", "PHASE", "FOR", "AGE", "REASON")}
		for _, m := range p.Machines {
			row := console.Cells(m.Name, string(m.Phase), console.Age(now.Sub(m.PhaseAt)), console.Age(now.Sub(m.Requested)))
			if m.Phase == state.MachineJoined {
				row[1].As = console.Good
			}
			rows = append(rows, append(row, console.Cell{Text: m.Reason, As: console.Faint}))
		}
		s.Printf("\n")
		s.Table(rows)
	}
	s.Printf("\n")
	s.Paragraph(p.Sentence, console.Plain)
	usage := fmt.Sprintf("%.1f host-hours used", p.HostHours)
	if !p.Removed {
		usage += fmt.Sprintf("; min %d, max %d", p.Min, p.Max)
	}
	s.Paragraph(usage, console.Faint)
}
