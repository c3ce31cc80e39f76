package data

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/progress"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/supervisor/api"
)

func switchData(e cli.Env) *cobra.Command {
	var order api.SwitchOrder
	var timeout time.Duration
	c := &cobra.Command{
		Use:   "switch SERVICE",
		Short: "Make a PostgreSQL standby the primary",
		Long: `switch shuts down the primary of a service that sets x-database.standby, checks
that the standby has all its data, and promotes the standby. Open connections are
closed, and new connections wait. The old primary becomes the standby.

If the primary is down, switch promotes a synchronous standby. Any other standby
may lack the last commits, and is promoted only with --force. So is the standby of
a primary with unlogged tables or your own replication slots, which a switch loses.

If a promotion fails because the standby's data is missing or damaged, or because
the standby cannot be queried, --cancel returns the service to the old primary's
data, and waits until the database serves.`,
		Example:           `  supervisord data switch db`,
		Args:              cli.Want("SERVICE"),
		ValidArgsFunction: cli.Names(e, cli.Services),
	}
	c.Flags().BoolVar(&order.Force, "force", false, "switch even if that loses unlogged tables, replication slots, or commits of a primary that is down or unhealthy")
	c.Flags().BoolVar(&order.Cancel, "cancel", false, "give up a failed promotion, and use the old primary's data again")
	cli.RegisterTimeout(c, &timeout, 10*time.Minute)
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, args []string) (api.Standby, error) {
		order.By = e.User()
		warnings := switchWarnings(ctx, client, func(s api.Standby) bool { return s.Service == args[0] && !order.Cancel })
		begun, err := progress.InTurn(ctx, e.Err, timeout, func() (api.Standby, error) {
			status, err := api.Data{Client: client.WithoutWaiting()}.Switch(ctx, args[0], order)
			// --force does not cover a primary that fails during the wait.
			order.Force = false
			return status, err
		})
		if err != nil {
			return begun, cli.AboutService(ctx, client, args[0], err)
		}
		fmt.Fprint(e.Err, warnings)
		ctx, cancel := cli.WithTimeout(ctx, timeout)
		defer cancel()
		status, err := awaitSwitch(ctx, client, begun, order.Cancel)
		if err == nil && order.Cancel {
			err = awaitOldPrimary(ctx, client, status)
		}
		return status, err
	}, func(s console.Screen, status api.Standby) {
		if order.Cancel {
			s.Printf("the promotion is canceled; %s uses its data on %s\n", status.Service, status.Primary)
			return
		}
		s.Printf("the primary of %s is on %s; the change took %.1fs\n", status.Service, status.Primary, status.Switch.Seconds)
	})
}

// awaitSwitch waits until a switch has ended, and fails if it was abandoned without having
// been canceled.
func awaitSwitch(ctx context.Context, client *api.Client, begun api.Standby, canceled bool) (api.Standby, error) {
	if begun.Switch == nil {
		return begun, errors.New("the switch has started, but this host has not seen it yet; run supervisord databases")
	}
	for now := begun; ; {
		switch s := now.Switch; {
		case s == nil || s.ID != begun.Switch.ID:
			return now, fmt.Errorf("the switch of %s was superseded; run supervisord events", begun.Service)
		case canceled && !s.Ended.IsZero():
			return now, nil
		case s.Error != "":
			return now, fmt.Errorf("the primary of %s was not switched: %s", begun.Service, s.Error)
		case !s.Ended.IsZero():
			return now, nil
		}
		if err := ctxtime.Sleep(ctx, cli.DrainPollInterval); err != nil {
			return now, fmt.Errorf("the switch of %s continues; run supervisord databases: %w", begun.Service, err)
		}
		all, err := api.Data{Client: client}.Databases(ctx)
		switch {
		case errors.Is(err, api.ErrUnreachable), errors.Is(err, api.ErrUnavailable), ctx.Err() != nil:
		case err != nil:
			return now, err
		default:
			now = api.Standby{}
			if at := slices.IndexFunc(all.Standbys, func(s api.Standby) bool { return s.Service == begun.Service }); at >= 0 {
				now = all.Standbys[at]
			}
		}
	}
}

// awaitOldPrimary waits until a database serves after a canceled promotion.
func awaitOldPrimary(ctx context.Context, client *api.Client, status api.Standby) error {
	if status.Primary != status.Switch.From {
		return fmt.Errorf("the promotion is canceled, but the host %s was removed with its data; restore a backup of %s",
			status.Switch.From, status.Service)
	}
	for {
		s, err := client.Service(ctx, status.Service)
		switch {
		case errors.Is(err, api.ErrUnreachable), errors.Is(err, api.ErrUnavailable), ctx.Err() != nil:
		case err != nil:
			return err
		case s.Desired == 0 || s.Phases.Ready > 0:
			return nil
		}
		if err := ctxtime.Sleep(ctx, cli.DrainPollInterval); err != nil {
			return fmt.Errorf("the promotion is canceled, but %s does not serve on %s yet; run supervisord status: %w",
				status.Service, status.Primary, err)
		}
	}
}

// printStandbys prints a table of the standbys, if there are any, and what a switch would lose.
func printStandbys(s console.Screen, all api.Databases) {
	if len(all.Standbys) == 0 {
		return
	}
	rows := [][]console.Cell{console.Cells("DATABASE", "PRIMARY", "STANDBY", "STATE", "LAG", "NOTE")}
	for _, one := range all.Standbys {
		host := "-"
		lag := "-"
		if one.Host != "" {
			host = one.Host
		}
		if one.Lag != nil {
			lag = fmt.Sprintf("%.0fs", *one.Lag)
		}
		rows = append(rows, console.Cells(one.Service, one.Primary, host, one.State, lag, one.Error))
	}
	s.Printf("\n")
	s.Table(rows)
	s.Printf("%s", cli.DescribeLosses(all))
}

// switchWarnings returns what the selected switches would lose. Call it before they start, while the primaries still run.
func switchWarnings(ctx context.Context, client *api.Client, selected func(api.Standby) bool) string {
	all, err := api.Data{Client: client}.Databases(ctx)
	if err != nil {
		return cli.UncheckedSwitch(err)
	}
	all.Standbys = slices.DeleteFunc(all.Standbys, func(s api.Standby) bool { return !selected(s) })
	return cli.DescribeLosses(all)
}
