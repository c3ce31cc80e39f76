package data

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/supervisor/api"
)

func acceptData(e cli.Env) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use:   "accept SERVICE",
		Short: "Continue with data that has gone back in time",
		Long: `If a host is booted from a snapshot, its services lack their later writes.
supervisord reports that, and stops a database whose standby or WAL archive has
those writes. accept ends the problem, and lets the service run on the older data.

The standby is built again, and its data is kept in another volume. The WAL
archive starts a new chain.`,
		Example:           "  supervisord data accept db",
		Args:              cli.Want("SERVICE"),
		ValidArgsFunction: cli.Names(e, cli.Services),
	}
	c.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, args []string) (api.Operated, error) {
		if !yes {
			if err := e.Confirm(args[0] + " will continue without the writes that its data has lost."); err != nil {
				return api.Operated{}, err
			}
		}
		done, err := api.Operate(ctx, client, api.Accept, args[0], e.User())
		return done, cli.AboutService(ctx, client, args[0], err)
	}, func(s console.Screen, done api.Operated) {
		s.Printf("the older data of %s is accepted; supervisord status shows when it serves\n", done.Service.Name)
	})
}
