package hosts

import (
	"errors"
	"log/slog"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/cluster/membership"
	"github.com/supervisord/supervisord/internal/cluster/replica"
	"github.com/supervisord/supervisord/supervisor"
)

// recovered describes the state that a recovery preserves, or would preserve.
type recovered struct {
	Host  string   `json:"host"`
	Index uint64   `json:"index"`
	Term  uint64   `json:"term"`
	Lost  []string `json:"lost"`
	Done  bool     `json:"done"`
}

// Recover returns the recover command.
func Recover(e cli.Env) *cobra.Command {
	o := membership.RecoverOptions{}
	var yes bool
	c := &cobra.Command{
		Use:   "recover",
		Short: "Recover the cluster from this host after losing most hosts permanently",
		Long: `recover makes this host the only voter in its cluster, using its local state.
Use it when so many hosts are permanently lost that the rest cannot elect a
leader. Stop the daemon on every surviving host first. Without --yes, recover
prints the last entry of the Raft log. Choose the host with the highest term
and, among those, the highest entry.

All other hosts then count as lost, even if they survived. They must never
return with their old state: remove them with "supervisord hosts remove HOST", delete
their state directory, and join them again. If a survivor has data, first read
"Most hosts are lost" in docs/data/disaster-recovery.md.`,
		Example: `  supervisord recover   # on each surviving host, to compare their Raft logs`,
		Args:    cli.Want(),
	}
	cli.Settings(c.Flags(), func(fs *pflag.FlagSet) {
		fs.StringVar(&o.StateDir, "state-dir", supervisor.DefaultOptions().StateDir, "directory of the replicated state")
	})
	c.Flags().BoolVar(&yes, "yes", false, "recover")
	p := cli.NewPrinter(e, c)
	c.RunE = func(cmd *cobra.Command, _ []string) error {
		o.Log = slog.New(slog.NewTextHandler(e.Err, &slog.HandlerOptions{Level: slog.LevelWarn}))
		if !yes {
			r, err := membership.Recoverable(o)
			if err != nil {
				return err
			}
			if err := p.Print(recovered{r.Host, r.Index, r.Term, r.Lost, false}, func(s console.Screen) {
				s.Printf("The Raft log of %s ends with entry %d of term %d.\n", r.Host, r.Index, r.Term)
			}); err != nil {
				return err
			}
			return cli.Usage(errors.New("nothing was changed: pass --yes to continue with this host alone and discard changes that only the other hosts had"))
		}
		r, err := membership.Recover(cmd.Context(), o, replica.New())
		if err != nil {
			return err
		}
		return p.Print(recovered{r.Host, r.Index, r.Term, r.Lost, true}, func(s console.Screen) { printRecovered(s, r) })
	}
	return c
}

func printRecovered(s console.Screen, r membership.Recovered) {
	s.Printf("%s is now the only voter, with its Raft log up to entry %d.\n", r.Host, r.Index)
	s.Printf("Start the daemon: systemctl start supervisord\n")
	if len(r.Lost) > 0 {
		s.Printf("All other hosts now count as lost, even if they survived.\n")
		s.Printf("To keep a survivor's data, first read \"Most hosts are lost\" in docs/data/disaster-recovery.md.\n")
	}
	for _, name := range r.Lost {
		s.Printf("Then: supervisord hosts remove %s\n", name)
	}
	if len(r.Lost) > 0 {
		s.Printf("%s must not return with the old state: delete the state directory before joining again.\n", strings.Join(r.Lost, ", "))
	}
}
