package commands

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/supervisor/state"
)

// Data returns the data command.
func Data(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "data",
		Short: "Move or recover a service's data to another host",
		Args:  cli.Subcommand,
		RunE:  e.NeedsSubcommand,
	}
	c.AddCommand(move(e), switchData(e), recoverData(e))
	return c
}

func move(e cli.Env) *cobra.Command {
	var to api.Relocation
	c := &cobra.Command{
		Use:   "move SERVICE",
		Short: "Move a service and its data to another host",
		Long: `move copies a service's volumes and writable directories to another host while
the service runs. It then stops the service, copies the remaining changes, and
starts the service on the new host. New connections wait in the meantime. If the
move fails, the service restarts on the original host. The old copy stays there
until you remove it.`,
		Example:           `  supervisord data move db --to web2`,
		Args:              cli.Want("SERVICE"),
		ValidArgsFunction: cli.Names(e, cli.Services),
	}
	taskThen(e, c, func(ctx context.Context, client *api.Client, service string) (api.TaskAnswer, error) {
		if to.Host == "" {
			return api.TaskAnswer{}, cli.Usage(errors.New("--to HOST is required"))
		}
		to.By = e.User()
		begun, err := api.Data{Client: client}.Move(ctx, service, to)
		return begun, cli.AboutService(ctx, client, service, err)
	}, func(ctx context.Context, client *api.Client, begun api.TaskAnswer) error {
		return awaitService(ctx, e, client, begun)
	})
	c.Flags().StringVar(&to.Host, "to", "", "host to move the data to")
	return c
}

// awaitService waits until a moved service is serving again and prints its
// downtime.
func awaitService(ctx context.Context, e cli.Env, client *api.Client, begun api.TaskAnswer) error {
	const every, within, most = 200 * time.Millisecond, 2 * time.Minute, 1000
	end := time.Now().Add(within)
	for after := uint64(0); time.Now().Before(end); {
		all, err := client.EventsAfter(ctx, after, most)
		if err != nil && !errors.Is(err, api.ErrUnreachable) && !errors.Is(err, api.ErrUnavailable) {
			return err
		}
		for _, event := range all.Events {
			after = event.Seq
			if event.Kind == state.EventDataServes && event.Service == begun.Task.Service && event.At.After(begun.Task.Began) {
				e.Screen().Printf("%s\n", event.Message)
				return nil
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(every):
		}
	}
	return fmt.Errorf("%s was moved to %s but is not ready yet; run supervisord status", begun.Task.Service, begun.Task.Host)
}
