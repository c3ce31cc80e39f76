package data

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/supervisor/api"
)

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
