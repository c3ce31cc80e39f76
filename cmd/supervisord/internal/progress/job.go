package progress

import (
	"context"
	"fmt"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Job prints the events of a job run until it finishes, and returns an error if
// the run fails.
func (w *Watch) Job(ctx context.Context, client *api.Client, begun api.JobBegun) error {
	s := begun.Service
	if !w.Detach {
		ctx, cancel := cli.WithTimeout(ctx, w.Timeout)
		defer cancel()
		p := &events{Watch: w, client: client, after: begun.LastEvent}
		err := p.until(ctx, func() (bool, error) {
			now, err := client.Service(ctx, s.Name)
			if err != nil {
				return false, err
			}
			s = now.Service
			return s.Job == nil || s.Job.State != "" || !s.Job.Due.Equal(begun.Service.Job.Due), nil
		})
		if err != nil {
			return w.unfinished(s.Name, err, "supervisord events")
		}
	}
	if w.JSON {
		if err := console.JSON(w.Out, s); err != nil {
			return err
		}
	}
	switch {
	case s.Job == nil || !s.Job.Due.Equal(begun.Service.Job.Due):
		return fmt.Errorf("%s: this run was superseded by another run or a new definition", s.Name)
	case s.Job.State == state.JobFailed:
		return fmt.Errorf("%s failed: %s", s.Name, s.Job.Why)
	case !w.JSON && s.Job.State == state.JobCompleted:
		w.Screen().Printf("%s has completed\n", s.Name)
	}
	return nil
}
