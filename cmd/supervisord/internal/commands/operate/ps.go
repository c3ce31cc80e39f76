package operate

import (
	"context"
	"slices"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Ps returns the ps command.
func Ps(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "ps [SERVICE...]",
		Short:             "List instances",
		ValidArgsFunction: cli.Names(e, cli.Services),
		Example: `  supervisord ps
  supervisord ps backend worker`,
	}
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, services []string) (api.Instances, error) {
		services = e.QualifyAll(services)
		for _, name := range services {
			if _, err := client.Service(ctx, name); err != nil {
				return api.Instances{}, cli.AboutService(ctx, client, name, err)
			}
		}
		if len(services) > 0 {
			// A qualified name needs no --project.
			var err error
			if client, err = cli.AllProjects(ctx, client); err != nil {
				return api.Instances{}, err
			}
		}
		a, err := client.Instances(ctx)
		if len(services) > 0 {
			a.Instances = slices.DeleteFunc(a.Instances, func(i api.Instance) bool { return !slices.Contains(services, i.Service) })
		}
		return a, err
	}, func(s console.Screen, a api.Instances) { s.Table(instanceRows(a.Instances, a.At)) })
}
