package progress

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/supervisord/supervisord/internal/suggest"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/supervisor/wording"
)

// checkMigrations returns an error if a finished task has restored data that lacks a migration. It only
// warns if the migrations of the data are unknown.
func (w *Task) checkMigrations(end api.TaskAnswer) error {
	missing := end.Result.Missing
	if missing == nil {
		return nil
	}
	summary, hint := wording.MissingMigrations(*missing)
	text := summary + "; " + suggest.In(missing.Project, hint)
	if !missing.Unknown {
		return errors.New(text)
	}
	fmt.Fprintf(w.Err, "warning: %s\n", text)
	return nil
}

// AwaitMigrations waits for the jobs that finished recoveries have made due. It returns an error unless
// they complete, or if the data lacks other migrations.
func (w *Task) AwaitMigrations(ctx context.Context, client *api.Client, ended []api.TaskAnswer) (err error) {
	if w.Detach {
		return nil
	}
	var jobs []string
	for _, end := range ended {
		jobs = append(jobs, end.Result.Jobs...)
		err = errors.Join(err, w.checkMigrations(end))
	}
	slices.Sort(jobs)
	return errors.Join(err, w.awaitJobs(ctx, client, slices.Compact(jobs)))
}
