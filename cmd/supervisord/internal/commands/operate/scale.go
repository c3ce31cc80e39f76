package operate

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/supervisor/api"
)

// auto is the argument that returns a service to autoscaling.
const auto = "auto"

// Scale returns the scale command.
func Scale(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "scale SERVICE N|auto",
		Short: "Hold a service at a number of instances, or return it to autoscaling",
		Long: `Hold a service at N instances, within its min and max. "auto" returns it to
autoscaling, or to deploy.replicas if it is not autoscaled. The command returns
as soon as the cluster accepts the new count, without waiting for the instances
to be ready.`,
		Example: `  supervisord scale backend 4
  supervisord scale backend auto`,
		Args:              cli.Want("SERVICE", "N|auto"),
		ValidArgsFunction: cli.Names(e, cli.Services),
	}
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, args []string) (api.Service, error) {
		count, err := parseCount(args[1])
		if err != nil {
			return api.Service{}, err
		}
		s, err := client.Scale(ctx, args[0], count)
		return s, cli.AboutService(ctx, client, args[0], err)
	}, func(screen console.Screen, s api.Service) {
		if s.Hold != nil {
			screen.Printf("%s is held at %d; %d ready\n", s.Name, *s.Hold, s.Phases.Ready)
		} else {
			screen.Printf("%s is no longer held; currently %d, %d ready\n", s.Name, s.Desired, s.Phases.Ready)
		}
	})
}

// parseCount parses the count to hold a service at. It returns nil for "auto".
func parseCount(text string) (*int, error) {
	if text == auto {
		return nil, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 0 {
		return nil, cli.Usage(fmt.Errorf("%q: expected a number of instances or auto", text))
	}
	return &n, nil
}
