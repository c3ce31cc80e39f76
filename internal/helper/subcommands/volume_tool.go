package subcommands

import (
	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/internal/helper/volumetool"
)

// volumeToolCommand returns the command run by the containers that back up and restore files.
// Without an argument it waits, so that the daemon can exec it again in the same container.
func volumeToolCommand() *cobra.Command {
	return &cobra.Command{
		Use:    volumetool.Command + " [REQUEST]",
		Short:  "Back up and restore files (started by the daemon)",
		Hidden: true,
		Args:   cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				<-cmd.Context().Done()
				return nil
			}
			return volumetool.Serve(cmd.Context(), args[0], cmd.InOrStdin(), cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
}
