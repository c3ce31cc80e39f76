package subcommands

import (
	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/internal/helper/mirror"
)

// mirrorCommand returns the command run by the containers that copy data between
// hosts. Only the daemon calls it. Without arguments it waits, so that the
// daemon can exec it again in the same container.
func mirrorCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "mirror [WORK DIR]",
		Short:  "Copy service data between hosts (started by the daemon)",
		Hidden: true,
		Args:   cobra.MaximumNArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) < 2 {
				<-cmd.Context().Done()
				return nil
			}
			return mirror.Run(args[0], args[1], cmd.InOrStdin(), cmd.OutOrStdout())
		},
	}
}
