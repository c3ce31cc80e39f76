package deploy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/progress"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Rollback returns the rollback command.
func Rollback(e cli.Env) *cobra.Command {
	w := &progress.Watch{Env: e}
	var withData, yes, readmit bool
	var backups []string
	var confirm cli.ConfirmFlags
	c := &cobra.Command{
		Use:   "rollback [REVISION]",
		Short: "Roll back to an earlier revision",
		Long: `rollback reactivates an earlier revision and waits until every service is ready.
The default is the last healthy revision that has not been rolled back. Instance
counts are preserved. The revision's variables, secrets and mounted files return
too, and rollback names those that change. If that would let anyone in again, it
requires --readmit. The revision's jobs run only if the data lacks their migration.
If a database or a worker cannot go back, the other services go back without it,
and rollback then fails with the reason. Repeating a rollback that is running
follows it.

--with-data also restores databases from the backups taken before the release
that replaced that revision (x-backup.before_deploy), and fails if one is missing.
After any other rollback, the default is the revision that it restored.
If several backups could be from before the damage, it lists them and stops.
REVISION then selects the code, and --backup selects other data than its own.
It asks for confirmation and loads and checks each backup before it changes anything.
The cluster then finishes the restore, even if you close the terminal, unless you
run supervisord cancel. Repeating the command restores again only with --backup.
With --with-data, --timeout applies only if you set it.`,
		Example: `  supervisord rollback
  supervisord rollback 7
  supervisord rollback --with-data
  supervisord rollback 7 --with-data --backup db-20260301-020000-412`,
		Args: cli.AtMostOne("REVISION"),
		RunE: func(cmd *cobra.Command, args []string) error {
			body := api.Rollback{By: e.User(), Confirm: confirm.Confirmed(), NoVersionCheck: confirm.NoVersionCheck, Readmit: readmit}
			if len(args) > 0 {
				var err error
				if body.Revision, err = parseRevision(args[0]); err != nil {
					return err
				}
			}
			if cmd.Flags().Changed("backup") {
				if !withData {
					return cli.Usage(errors.New("--backup requires --with-data"))
				}
				body.Data = &api.RollbackBackups{Backups: backups}
			}
			if withData && !cmd.Flags().Changed("timeout") {
				// A large restore outlasts the default, and the release has its own deadline.
				w.Timeout = 0
			}
			return e.WithClient(func(client *api.Client) error {
				if withData {
					return rollbackWithData(cmd.Context(), client, w, body, yes)
				}
				return rollback(cmd.Context(), client, w, body)
			})
		},
	}
	c.Flags().BoolVar(&withData, "with-data", false, "also restore databases to their state before the deploy that followed the revision")
	c.Flags().StringArrayVar(&backups, "backup", nil, "with --with-data, restore the backup with this `ID` (repeat for other services)")
	c.Flags().BoolVarP(&yes, "yes", "y", false, "with --with-data, skip the confirmation prompt")
	c.Flags().BoolVar(&readmit, "readmit", false, "also restore users, addresses, ports and credentials that a later revision has locked out")
	confirm.Register(c)
	w.Register(c)
	cli.GroupFlags(c, "Flags that override safety checks", "change-storage", "no-version-check", "readmit", "replace-project")
	return c
}

func rollback(ctx context.Context, client *api.Client, w *progress.Watch, body api.Rollback) error {
	begun, err := progress.WithPulls(ctx, w, client, func() (api.Deployed, error) { return client.Rollback(ctx, body) })
	if err != nil {
		return err
	}
	if begun, err = w.Loads(ctx, client, begun); err != nil {
		return err
	}
	switch {
	case begun.Unchanged && body.WithData:
		fmt.Fprintf(w.Err, "already done: revision %d has restored the data of revision %d, so nothing was changed; "+
			"to restore it again, name the backup with --backup\n", begun.Release.Revision, begun.Release.Back)
	case begun.Unchanged:
		fmt.Fprintf(w.Err, "already done: revision %d has restored revision %d\n", begun.Release.Revision, begun.Release.Back)
	case begun.Repeated:
		fmt.Fprintf(w.Err, "following the rollback to revision %d, which is already running\n", begun.Release.Back)
	}
	printInputChanges(w.Env, "taking back", begun)
	err = w.Release(ctx, client, begun)
	if errors.Is(err, context.Canceled) && body.WithData {
		return progress.WithCancelHint(err)
	}
	if stays := console.SortedKeys(begun.Release.Stays); err == nil && len(stays) > 0 {
		return fmt.Errorf("the other services are rolled back, but not %s: %s",
			strings.Join(stays, ", "), console.Printable(begun.Release.Stays[stays[0]]))
	}
	return err
}

func rollbackWithData(ctx context.Context, client *api.Client, w *progress.Watch, body api.Rollback, yes bool) error {
	body.WithData = true
	plan, err := client.PlanRollback(ctx, body)
	if e, ok := errors.AsType[*api.Error](err); ok && e.Hint != "" && errors.Is(err, api.ErrRefused) {
		// A missing backup exits with code 1, as a failed check does.
		err = fmt.Errorf("%s; %s", e.Message, e.Hint)
	}
	if err != nil {
		return err
	}
	if plan.Repeated {
		// If the first rollback finished meanwhile, the names of the backups would ask for a second restore.
		body.Data, body.Revision, body.Active, w.Detach = nil, plan.Revision, plan.Active, false
		return rollback(ctx, client, w, body)
	}
	if yes {
		fmt.Fprintln(w.Err, rollbackSummary(plan))
	} else if err := w.Confirm(rollbackQuestion(plan)); err != nil {
		return err
	}
	// A load proves more than a check.
	loadedLater := slices.DeleteFunc(slices.Clone(plan.Backups), func(b api.Backup) bool { return slices.Contains(plan.LoadsFirst, b.ID) })
	if err := checkAll(ctx, client, w.Env, loadedLater, plan.Revision); err != nil {
		return err
	}
	// The default may have changed since the confirmation.
	body.Revision = plan.Revision
	body.Active = plan.Active
	// Scripts rely on the data being restored when the command exits, even with --detach.
	w.Detach = false
	// Polling outlasts a restart of the daemon, unlike one long request.
	body.Detach = len(plan.LoadsFirst) > 0
	return rollback(ctx, client, w, body)
}

// rollbackSummary describes a rollback with data and what it discards.
func rollbackSummary(plan api.RollbackPlan) string {
	period := fmt.Sprintf("%.1f hours", plan.DiscardedHours)
	if plan.DiscardedHours < 1 {
		period = state.Brief(time.Duration(plan.DiscardedHours * float64(time.Hour)).Round(time.Second))
	}
	return fmt.Sprintf("This rolls back to revision %d and restores its data, which discards the writes of the last %s.\n"+
		"Writes from now until the restored data is swapped in are discarded too.", plan.Revision, period)
}

func rollbackQuestion(plan api.RollbackPlan) string {
	lines := []string{rollbackSummary(plan)}
	for _, warning := range plan.Warnings {
		lines = append(lines, "warning: "+warning)
	}
	for _, b := range plan.Backups {
		lines = append(lines, progress.RestoreQuestion(b, ""))
	}
	return strings.Join(lines, "\n")
}

// checkAll checks that the backups can be restored once a revision is active.
func checkAll(ctx context.Context, client *api.Client, e cli.Env, data []api.Backup, revision uint64) error {
	for _, b := range data {
		fmt.Fprintf(e.Err, "checking backup %s\n", b.ID)
		begun, err := progress.InTurn(ctx, e.Err, 0, func() (api.TaskAnswer, error) {
			return client.WithoutWaiting().RestoreBackup(ctx, b.ID, api.BackupUse{To: state.RestoreCheck(revision), By: e.User()})
		})
		if err == nil {
			// Standard output is for the rollback and the restores.
			quiet := e
			quiet.Out = io.Discard
			err = (&progress.Task{Env: quiet}).Follow(ctx, client, begun)
		}
		if err != nil {
			return fmt.Errorf("backup %s failed its check, so nothing was changed (without --with-data, only the code is rolled back): %w", b.ID, err)
		}
	}
	return nil
}
