package data

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/progress"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Data returns the data command.
func Data(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "data",
		Short: "Move or recover a service's data, or switch a database to its standby",
		Example: `  supervisord data move db --to web2
  supervisord data switch db
  supervisord data recover --from web1`,
		Args: cli.Subcommand,
		RunE: e.NeedsSubcommand,
	}
	c.AddCommand(move(e), switchData(e), acceptData(e), recoverData(e))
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
until you remove it.

Services that share storage move together. If they are already on different hosts,
each with a copy of that storage, --join switches the moving services to the copy on
the destination. Their own files are stored alongside it, as NAME_from_HOST.`,
		Example: `  supervisord data move db --to web2
  supervisord data move worker --to web1 --join`,
		Args:              cli.Want("SERVICE"),
		ValidArgsFunction: cli.Names(e, cli.Services),
	}
	taskThen(&progress.Task{Env: e}, c, func(ctx context.Context, client *api.Client, service string) (api.TaskAnswer, error) {
		if to.Host == "" {
			return api.TaskAnswer{}, cli.Usage(errors.New("--to HOST is required"))
		}
		to.By = e.User()
		begun, err := api.Data{Client: client}.Move(ctx, service, to)
		return begun, cli.AboutService(ctx, client, service, err)
	}, func(ctx context.Context, client *api.Client, begun api.TaskAnswer) error {
		return errors.Join(awaitService(ctx, e, client, begun), awaitGroup(ctx, e, client, begun.Task))
	})
	c.Flags().StringVar(&to.Host, "to", "", "host to move the data to")
	c.Flags().BoolVar(&to.Join, "join", false, "switch to the destination's copy of shared storage, and keep both copies")
	return c
}

// moveTimeout is how long a moved service has to become ready.
const moveTimeout = 2 * time.Minute

// awaitGroup waits until the other services of a move are ready again.
func awaitGroup(ctx context.Context, e cli.Env, client *api.Client, t state.Task) error {
	if len(t.Transfer.With) == 0 {
		return nil
	}
	status, err := client.Status(ctx)
	if err != nil {
		return err
	}
	var errs []error
	wait := progress.Task{Env: e, ReadyTimeout: moveTimeout}
	since := time.Now()
	// The move may also include the storage of removed services.
	for _, s := range status.Services {
		if slices.Contains(t.Transfer.With, s.Name) {
			_, err := wait.AwaitReady(ctx, client, s.Name, since)
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// awaitService waits until a moved service is serving again and prints its
// downtime.
func awaitService(ctx context.Context, e cli.Env, client *api.Client, begun api.TaskAnswer) error {
	const every, most = 200 * time.Millisecond, 1000
	if s, err := client.Service(ctx, begun.Task.Service); err == nil && (s.Desired == 0 || s.Job != nil) {
		return nil
	}
	end := time.Now().Add(moveTimeout)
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
