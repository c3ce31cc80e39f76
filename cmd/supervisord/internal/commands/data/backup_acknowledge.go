package data

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/supervisor/api"
)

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
