package operate

import (
	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/progress"
	"github.com/supervisord/supervisord/supervisor/api"
)

// RunJob returns the run-job command.
func RunJob(e cli.Env) *cobra.Command {
	w := &progress.Watch{Env: e}
	c := &cobra.Command{
		Use:   "run-job SERVICE [-- ARG...]",
		Short: "Run a job now and wait for it to finish",
		Long: `Run a job once on one host and wait for it to finish. Arguments after -- replace
the job's command. The request is rejected if the job is already running. A
failed run does not affect running services.`,
		Example: `  supervisord run-job migrate
  supervisord run-job report -- --month 2026-03`,
		Args:              cli.OneOrMore("SERVICE"),
		ValidArgsFunction: cli.Names(e, cli.Services),
		RunE: func(cmd *cobra.Command, args []string) error {
			return e.WithClient(func(client *api.Client) error {
				begun, err := api.RunJob(cmd.Context(), client, args[0], api.JobOrder{Args: args[1:], By: e.User()})
				if err != nil {
					return cli.AboutService(cmd.Context(), client, args[0], err)
				}
				return w.Job(cmd.Context(), client, begun)
			})
		},
	}
	w.Register(c)
	return c
}
