package progress

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/supervisord/supervisord/internal/base/suggest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/wording"
	"github.com/supervisord/supervisord/supervisor/api"
)

// checkMigrations returns an error if restored data is known to lack a migration. If it only may, that is a warning.
func (w *Task) checkMigrations(missing *state.MissingMigrations) error {
	switch {
	case missing == nil:
	case missing.Unknown:
		fmt.Fprintf(w.Err, "\nwarning: requests may fail, because %s\n\n", describeMissing(*missing))
	default:
		return errors.New(describeMissing(*missing))
	}
	return nil
}

func describeMissing(missing state.MissingMigrations) string {
	summary, hint := wording.MissingMigrations(missing)
	return summary + "; " + suggest.In(missing.Project, hint)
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
		err = errors.Join(err, w.checkMigrations(end.Result.Missing))
	}
	slices.Sort(jobs)
	return errors.Join(err, w.awaitJobs(ctx, client, slices.Compact(jobs)))
}
