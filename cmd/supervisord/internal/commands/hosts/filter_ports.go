package hosts

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/internal/helper/portfilter"
	"github.com/supervisord/supervisord/supervisor"
)

// portsUnitName is the unit that runs filterPorts.
const portsUnitName = "supervisord-ports.service"

// FilterPorts returns the command that restores the port filter without the daemon.
func FilterPorts() *cobra.Command {
	var stateDir string
	c := &cobra.Command{
		Use:    "filter-ports",
		Short:  "Restore the saved port filter (started by systemd)",
		Hidden: true,
		Args:   cli.Want(),
		RunE: func(*cobra.Command, []string) error {
			rules, found, err := portfilter.Load(stateDir)
			if !found {
				return err
			}
			return portfilter.Kernel{}.Apply(rules)
		},
	}
	cli.Settings(c.Flags(), func(fs *pflag.FlagSet) {
		fs.StringVar(&stateDir, "state-dir", supervisor.DefaultOptions().StateDir, "directory of the replicated state")
	})
	return c
}
