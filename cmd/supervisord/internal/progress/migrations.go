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

// warnOfMigrations prints what restored data lacks, unless missing is nil. That is no error: most changes
// of a job leave the schema alone, and a script may run the job next.
func (w *Task) warnOfMigrations(missing *state.MissingMigrations) {
	if missing != nil {
		fmt.Fprintf(w.Err, "\nwarning: requests may fail, because %s\n\n", describeMissing(*missing))
	}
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
		if missing := end.Result.Missing; missing != nil && !missing.Unknown {
			err = errors.Join(err, errors.New(describeMissing(*missing)))
		} else {
			w.warnOfMigrations(missing)
		}
	}
	slices.Sort(jobs)
	return errors.Join(err, w.awaitJobs(ctx, client, slices.Compact(jobs)))
}
