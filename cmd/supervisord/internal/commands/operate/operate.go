package operate

import (
	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/progress"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Restart returns the restart command.
func Restart(e cli.Env) *cobra.Command {
	return operation(e, api.Restart, &cobra.Command{
		Use:   "restart SERVICE...",
		Short: "Replace all instances of a service",
		Long: `restart replaces a service's instances one at a time, like a deploy: each new
instance is ready before an old one stops, and in-flight requests complete. A
stateful service is stopped first. Images and settings do not change.

If new instances fail, the restart stops, the remaining instances keep running,
and the exit code is 1. Multiple services are restarted in sequence.`,
		Example: "  supervisord restart backend",
	})
}

// Stop returns the stop command.
func Stop(e cli.Env) *cobra.Command {
	return operation(e, api.Stop, &cobra.Command{
		Use:   "stop SERVICE...",
		Short: "Stop a service until it is started again",
		Long: `stop takes all instances of a service out of nginx, waits for in-flight
requests, and stops the instances. The site then returns 503. The service stays
stopped across deploys and reboots until you run "supervisord start SERVICE". Its data
and instance count are preserved.`,
		Example: "  supervisord stop backend worker",
	})
}

// Start returns the start command.
func Start(e cli.Env) *cobra.Command {
	return operation(e, api.Start, &cobra.Command{
		Use:     "start SERVICE...",
		Short:   "Start a stopped service",
		Long:    `start starts a stopped service with its previous instance count.`,
		Example: "  supervisord start backend worker",
	})
}

func operation(e cli.Env, o api.Operation, c *cobra.Command) *cobra.Command {
	w := &progress.Watch{Env: e}
	c.Args = cli.OneOrMore("SERVICE")
	c.ValidArgsFunction = cli.EveryName(e, cli.Services)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		return e.WithClient(func(client *api.Client) error { return w.Operate(cmd.Context(), client, o, args) })
	}
	w.Register(c)
	return c
}
