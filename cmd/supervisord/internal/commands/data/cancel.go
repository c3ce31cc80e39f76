package data

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/progress"
	"github.com/supervisord/supervisord/supervisor/api"
)

func Cancel(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "cancel [SERVICE]",
		Short: "Cancel a restore, a move or a rollback with data",
		Long: `Ctrl-C only stops waiting for a restore, a recovery, a move or a rollback with
data. cancel ends the operation itself, and leaves the live data as it is. It
fails once the swap of the data has started.

If several operations are running, name the service whose data would change.`,
		Example: `  supervisord cancel
  supervisord cancel db`,
		Args:              cli.AtMostOne("SERVICE"),
		ValidArgsFunction: cli.Names(e, cli.Services),
	}
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, args []string) (api.Canceled, error) {
		body := api.Cancel{By: e.User()}
		if len(args) > 0 {
			body.Service = e.Qualify(args[0])
		}
		return api.Data{Client: client}.Cancel(ctx, body)
	}, func(s console.Screen, done api.Canceled) {
		switch {
		case done.Paused:
			s.Printf("the rollback to revision %d is paused before its remaining restores; deploy a compose file to end it, "+
				"or run supervisord deploy --resume to restore after all\n", done.Rollback)
		case done.Rollback != 0:
			s.Printf("the rollback to revision %d is canceled, and has changed no data\n", done.Rollback)
		case done.Task != nil:
			s.Printf("the %s of %s is canceled, and has changed no data\n", progress.TaskName(done.Task.Kind), done.Task.Uses())
		}
	})
}
