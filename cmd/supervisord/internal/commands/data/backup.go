package data

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/progress"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Backup returns the backup command.
func Backup(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "backup",
		Short: "Take, list, verify and restore backups of databases and volumes",
		Example: `  supervisord backup list
  supervisord backup now
  supervisord backup restore --at latest`,
		Args: cli.Subcommand,
		RunE: e.NeedsSubcommand,
	}
	c.AddCommand(now(e), list(e), verify(e), restore(e), key(e), acknowledgeDrop(e), prune(e), reconcileBackups(e))
	return c
}

// taskStarter starts the task of a command with one argument.
type taskStarter func(context.Context, *api.Client, string) (api.TaskAnswer, error)

// task configures c to start a task and follow it until it finishes.
func task(w *progress.Task, c *cobra.Command, begin taskStarter) *cobra.Command {
	return taskThen(w, c, begin, func(context.Context, *api.Client, api.TaskAnswer) error { return nil })
}

// taskThen is like task but calls then after the task finishes, unless --detach
// or --json is set.
func taskThen(w *progress.Task, c *cobra.Command, begin taskStarter, then func(context.Context, *api.Client, api.TaskAnswer) error) *cobra.Command {
	w.Register(c)
	c.RunE = func(cmd *cobra.Command, args []string) error {
		return w.WithClient(func(client *api.Client) error {
			begun, err := w.Begin(cmd.Context(), func() (api.TaskAnswer, error) {
				return begin(cmd.Context(), client.WithoutWaiting(), strings.Join(args, ""))
			})
			if err != nil {
				return err
			}
			if err := w.Follow(cmd.Context(), client, begun); err != nil || w.Detach || w.JSON {
				return err
			}
			return then(cmd.Context(), client, begun)
		})
	}
	return c
}

func now(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "now [SERVICE]",
		Short: "Take a backup now and wait for the result",
		Long: `Without a SERVICE, now backs up the whole project as a set: first the databases,
and then the files, so that the set has the file of every row.`,
		Example: `  supervisord backup now
  supervisord backup now db`,
		Args:              cli.AtMostOne("SERVICE"),
		ValidArgsFunction: cli.Names(e, cli.Services),
	}
	return task(&progress.Task{Env: e}, c, func(ctx context.Context, client *api.Client, service string) (api.TaskAnswer, error) {
		begun, err := client.BackUp(ctx, api.BackupNow{Service: service, By: e.User()})
		return begun, cli.AboutService(ctx, client, service, err)
	})
}

func verify(e cli.Env) *cobra.Command {
	var at string
	c := &cobra.Command{
		Use:   "verify [ID]",
		Short: "Check that a backup can be restored",
		Long: `verify runs a restore test: it restores the backup into a temporary container
that uses the same image and has no network, then compares the tables and rows
with what was dumped. All other copies of the backup are checked against their
checksums.

With --at, name a service instead of a backup. The test uses its newest backup up
to that time. A continuous backup is checked for gaps, and replayed up to that time.
With --at and no service, the test covers the project's set.`,
		Example: `  supervisord backup verify db-20261126-030000-123
  supervisord backup verify --at latest`,
		Args:              idUnlessAt,
		ValidArgsFunction: cli.Names(e, ids),
	}
	c.Flags().StringVar(&at, "at", "", "test the backup of the project or a service as of "+atUsage)
	return task(&progress.Task{Env: e}, c, func(ctx context.Context, client *api.Client, id string) (api.TaskAnswer, error) {
		if c.Flags().Changed("at") {
			var err error
			if id, err = backupAt(ctx, client, e.Qualify(id), at, true); err != nil {
				return api.TaskAnswer{}, err
			}
		}
		return client.VerifyBackup(ctx, id, api.BackupUse{By: e.User()})
	})
}

func find(ctx context.Context, client *api.Client, id string) (api.Backup, error) {
	all, err := client.Backups(ctx, "")
	if err != nil {
		return api.Backup{}, err
	}
	for _, b := range all.Backups {
		if b.ID == id {
			return b, nil
		}
	}
	return api.Backup{}, &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("backup %q not found", id), Hint: "supervisord backup list shows all backups"}
}

// ids returns the backup IDs for shell completion.
func ids(ctx context.Context, client *api.Client) ([]string, error) {
	all, err := client.Backups(ctx, "")
	var names []string
	for _, b := range all.Backups {
		names = append(names, cobra.CompletionWithDesc(b.ID, b.Service))
	}
	return names, err
}

func acknowledgeDrop(e cli.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "acknowledge ID",
		Short: "Accept a sharp drop in a backup's rows or size and resume pruning",
		Long: `If a backup has lost more than x-backup.max_drop (default 50%) of its rows or
size since the previous backup, supervisord reports a problem and stops pruning
the service's backups. If the data was lost by accident, restore it first. Then
acknowledge the smaller backup to resume pruning.`,
		Example:           "  supervisord backup acknowledge db-20261126-030000-123",
		Args:              cli.Want("ID"),
		ValidArgsFunction: cli.Names(e, ids),
	}
	return cli.Answer(e, c, func(ctx context.Context, client *api.Client, args []string) (api.BackupStatus, error) {
		return client.AcknowledgeDrop(ctx, args[0], api.BackupAcknowledgment{By: e.User()})
	}, func(s console.Screen, b api.BackupStatus) {
		if b.PruningHeldBy != "" {
			s.Printf("acknowledged; pruning of %s is still paused by the drop in %s\n", b.Service, b.PruningHeldBy)
			return
		}
		s.Printf("acknowledged; pruning of %s resumes\n", b.Service)
	})
}

func reconcileBackups(e cli.Env) *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use:   "reconcile",
		Short: "Resume pruning after a host was restored or cloned",
		Long: `If a target has backups with this cluster's signature that the cluster did not
write, a host was probably booted from a snapshot or cloned. supervisord then
reports a problem and deletes no backup of any service.

Restore what you need, and shut down every other copy of the cluster. Then run
this command to resume pruning. The unknown backups stay in their targets until
you delete them. Never run it on a clone that has production's targets.

A host pool also creates and deletes no machines after a host was restored or
cloned. This command resumes the pool.`,
		Example: "  supervisord backup reconcile",
		Args:    cobra.NoArgs,
	}
	cli.Answer(e, c, func(ctx context.Context, client *api.Client, _ []string) (api.Reconciliation, error) {
		if !yes {
			if err := e.Confirm("This cluster will prune backups again. If it is a clone, it will delete backups and pool machines of the original."); err != nil {
				return api.Reconciliation{}, err
			}
		}
		return client.ReconcileBackups(ctx, api.BackupAcknowledgment{By: e.User()})
	}, func(s console.Screen, r api.Reconciliation) {
		if len(r.Services) > 0 {
			s.Printf("reconciled the backups of %s; pruning resumes\n", strings.Join(r.Services, ", "))
		}
		if r.Pool {
			s.Printf("the host pool resumes\n")
		} else if len(r.Services) == 0 {
			s.Printf("there is nothing to reconcile\n")
		}
	})
	c.Flags().BoolVarP(&yes, "yes", "y", false, "skip the confirmation prompt")
	return c
}
