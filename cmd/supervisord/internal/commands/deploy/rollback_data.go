package deploy

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/progress"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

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
