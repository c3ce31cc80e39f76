package deploy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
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

// planOnOlderDaemon plans a rollback with data for a daemon that cannot.
func planOnOlderDaemon(ctx context.Context, client *api.Client, revision uint64) (plan api.RollbackPlan, err error) {
	plan = api.RollbackPlan{Revision: revision, ClientRestores: true}
	if revision == 0 {
		releases, err := client.Releases(ctx)
		if err != nil {
			return plan, err
		}
		if plan.Revision, err = revisionBeforeDamage(releases.Releases); err != nil {
			return plan, err
		}
	}
	plan.Backups, err = dataOfRevision(ctx, client, plan.Revision)
	for _, b := range plan.Backups {
		plan.DiscardedHours = max(plan.DiscardedHours, time.Since(b.Began).Hours())
	}
	return plan, err
}

// revisionBeforeDamage returns the target of the active release if that is a rollback, and
// otherwise the newest healthy revision before it. all is sorted newest first.
func revisionBeforeDamage(all []api.Release) (uint64, error) {
	for _, r := range all {
		switch {
		case !r.InForce && r.State == state.ReleaseHealthy:
			return r.Revision, nil
		case r.Back != 0:
			return r.Back, nil
		}
	}
	return 0, errors.New("there is no healthy revision before the active one")
}

// dataOfRevision returns the backups that hold the data of a revision, in the order in which
// to restore them.
func dataOfRevision(ctx context.Context, client *api.Client, revision uint64) (data []api.Backup, err error) {
	target, err := client.Release(ctx, revision)
	switch {
	case err != nil:
		return nil, err
	case target.Data == nil:
		return dataOnOlderDaemon(ctx, client, target)
	case target.Data.Obstacle != "":
		return nil, fmt.Errorf("nothing was changed: %s", target.Data.Obstacle)
	}
	return target.Data.Backups, nil
}

// dataOnOlderDaemon is dataOfRevision for a daemon that does not select the backups. It accepts
// only those that were taken for the very next revision.
func dataOnOlderDaemon(ctx context.Context, client *api.Client, target api.Release) (data []api.Backup, err error) {
	all, err := client.Backups(ctx, "")
	if err != nil {
		return nil, err
	}
	const hint = "roll back without --with-data and restore a backup yourself: supervisord backup list"
	// The backups are sorted newest first, so the last attempt of a deploy wins.
	has := func(service string) bool {
		return slices.ContainsFunc(data, func(b api.Backup) bool { return b.Service == service })
	}
	for _, b := range all.Backups {
		if b.Before == target.Revision+1 && !has(b.Service) {
			data = append(data, b)
		}
	}
	for _, b := range all.Backups {
		if _, defined := target.Images[b.Service]; defined && b.Before > target.Revision && !has(b.Service) {
			return nil, fmt.Errorf("%s has no backup from just before revision %d; %s", b.Service, target.Revision+1, hint)
		}
	}
	if len(data) == 0 {
		return nil, fmt.Errorf("no backup was taken before a deploy after revision %d (x-backup.before_deploy); %s", target.Revision, hint)
	}
	return data, nil
}

func backupIDs(all []api.Backup) string {
	var ids []string
	for _, b := range all {
		ids = append(ids, b.ID)
	}
	return strings.Join(ids, ", ")
}

// checkAll checks that the backups can be restored once a revision is active.
func checkAll(ctx context.Context, client *api.Client, e cli.Env, data []api.Backup, revision uint64) error {
	for _, b := range data {
		fmt.Fprintf(e.Err, "checking backup %s\n", b.ID)
		tested := false
		begun, err := whenIdle(ctx, client, e, b.Service, func() (api.TaskAnswer, error) {
			begun, err := client.WithoutWaiting().RestoreBackup(ctx, b.ID, api.BackupUse{To: state.RestoreCheck(revision), By: e.User()})
			if errors.Is(err, api.ErrInvalid) || (err != nil && strings.Contains(err.Error(), state.ErrOlderHosts.Error())) {
				// A host runs a version without the check. A restore test takes longer
				// and proves more.
				tested = true
				return client.WithoutWaiting().VerifyBackup(ctx, b.ID, api.BackupUse{By: e.User()})
			}
			return begun, err
		})
		if tested && errors.Is(err, api.ErrRefused) {
			// An external database needs verify_image for a restore test.
			if _, lookup := client.Service(ctx, b.Service); errors.Is(lookup, api.ErrNotFound) {
				fmt.Fprintf(e.Err, "warning: backup %s is not checked: %v\n", b.ID, err)
				continue
			}
		}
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

// restoreAll restores the backups in order. It waits for the services only at the end, because
// one service may need the restored data of another to become ready.
func restoreAll(ctx context.Context, client *api.Client, e cli.Env, data []api.Backup) error {
	w := &progress.Task{Env: e}
	var restored []string
	for i, b := range data {
		begun, err := whenIdle(ctx, client, e, b.Service, func() (api.TaskAnswer, error) {
			return client.WithoutWaiting().RestoreBackup(ctx, b.ID, api.BackupUse{By: e.User()})
		})
		var end api.TaskAnswer
		if err == nil {
			end, err = w.Result(ctx, client, begun)
		}
		if err != nil {
			return fmt.Errorf("restore %s: %w; the code is rolled back, so finish with supervisord backup restore ID for %s", b.ID, err, backupIDs(data[i:]))
		}
		restored = append(restored, end.Restored...)
	}
	slices.Sort(restored)
	return w.AwaitRestored(ctx, client, slices.Compact(restored))
}

// whenIdle starts a task of a service. A service runs one task at a time, so whenIdle
// waits for others, such as a scheduled backup, instead of failing.
func whenIdle(ctx context.Context, client *api.Client, e cli.Env, service string, start func() (api.TaskAnswer, error)) (api.TaskAnswer, error) {
	for waiting := false; ; waiting = true {
		begun, err := progress.InTurn(ctx, e.Err, 0, start)
		if !errors.Is(err, api.ErrRefused) {
			return begun, err
		}
		// An older daemon does not report what the task must wait for.
		all, listErr := client.Backups(ctx, service)
		if listErr != nil {
			return begun, errors.Join(err, listErr)
		}
		if len(all.Services) == 0 || all.Services[0].Task == nil {
			// The other task may have ended just now.
			return progress.InTurn(ctx, e.Err, 0, start)
		}
		if !waiting {
			fmt.Fprintf(e.Err, "waiting for task %s\n", all.Services[0].Task.ID)
		}
		select {
		case <-ctx.Done():
			return begun, ctx.Err()
		case <-time.After(time.Second):
		}
	}
}
