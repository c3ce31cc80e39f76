package progress

import (
	"context"
	"errors"
	"fmt"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// maxStartFailures is the number of consecutive failures after which waiting
// for a service is abandoned.
const maxStartFailures = 3

// Operate stops, starts or restarts services and prints events until that is
// done. Services are restarted one at a time.
func (w *Watch) Operate(ctx context.Context, client *api.Client, o api.Operation, services []string) error {
	together := services
	if o == api.Restart {
		together = services[:1]
	}
	var done []api.Service
	for len(services) > 0 {
		some, err := w.operate(ctx, client, o, services[:len(together)])
		if err != nil {
			return err
		}
		done = append(done, some...)
		services = services[len(together):]
	}
	if w.JSON {
		return console.JSON(w.Out, api.Services{Services: done})
	}
	return nil
}

// operate applies an operation to several services concurrently.
func (w *Watch) operate(ctx context.Context, client *api.Client, o api.Operation, names []string) ([]api.Service, error) {
	begun := make([]api.Operated, len(names))
	order, err := requestOrder(ctx, client, o, names)
	if err != nil {
		return nil, err
	}
	for _, n := range order {
		if begun[n], err = api.Operate(ctx, client, o, names[n], w.User()); err != nil {
			return nil, cli.AboutService(ctx, client, names[n], err)
		}
	}
	ctx, cancel := cli.WithTimeout(ctx, w.Timeout)
	defer cancel()
	p := &events{Watch: w, client: client, after: begun[order[0]].LastEvent}
	services := make([]api.Service, len(names))
	for n, b := range begun {
		services[n] = b.Service
		if w.Detach {
			continue
		}
		err := p.until(ctx, func() (done bool, err error) {
			now, err := client.Service(ctx, b.Service.Name)
			if err != nil {
				return false, err
			}
			services[n] = now.Service
			return operationDone(o, b.Service, now.Service)
		})
		switch {
		case errors.Is(err, context.DeadlineExceeded) && services[n].Pending != "":
			return nil, w.unfinished(b.Service.Name, fmt.Errorf("%w: %s", err, services[n].Pending), "supervisord status")
		case ctx.Err() != nil:
			return nil, w.unfinished(b.Service.Name, err, "supervisord status")
		case err != nil:
			return nil, errors.Join(p.lastLines(ctx, p.failedNow(ctx)), err)
		case !w.JSON:
			w.Screen().Printf("%s\n", w.ScopeHints(operatedSentence(o, services[n])))
		}
	}
	return services, nil
}

// operationDone reports whether an operation is complete, and returns an error if it
// never will be.
func operationDone(o api.Operation, begun, now api.Service) (bool, error) {
	p := now.Phases
	switch o {
	case api.Stop:
		if now.Stopped == nil {
			return false, fmt.Errorf("%s was started again before it had stopped", now.Name)
		}
		return p.Assigned+p.Starting+p.Ready+p.Draining+p.Failed == 0, nil
	case api.Start:
		if now.Stopped != nil {
			return false, fmt.Errorf("%s was stopped again by %s", now.Name, now.Stopped.By)
		}
		if f := now.Failures; f != nil && f.Count >= maxStartFailures {
			return false, fmt.Errorf("%s keeps failing: %s. It will be retried; check supervisord logs %s", now.Name, f.Reason, now.Name)
		}
		if now.Exited {
			return false, fmt.Errorf("%s exited again with code 0; check supervisord logs %s", now.Name, now.Name)
		}
		return now.Job != nil || p.Ready-now.Unhealthy >= now.Desired, nil
	}
	switch r := now.Restart; {
	case r == nil || !r.Began.Equal(begun.Restart.Began):
		return false, fmt.Errorf("%s: superseded by another restart", now.Name)
	case r.State == state.RestartFailed:
		return false, fmt.Errorf("the restart of %s failed and the other instances were kept: %s", now.Name, r.Why)
	case r.State == state.RestartSuperseded:
		return false, fmt.Errorf("the restart of %s ended early: %s", now.Name, r.Why)
	default:
		return r.State == state.RestartDone, nil
	}
}

func operatedSentence(o api.Operation, s api.Service) string {
	switch o {
	case api.Stop:
		return fmt.Sprintf("%s is stopped; run supervisord start %s to start it again", s.Name, s.Name)
	case api.Start:
		return fmt.Sprintf("%s is started, %s ready", s.Name, console.Counted(s.Phases.Ready, "instance"))
	}
	return fmt.Sprintf("%s is restarted, %s ready", s.Name, console.Counted(s.Phases.Ready, "instance"))
}
