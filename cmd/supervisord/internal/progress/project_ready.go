package progress

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/supervisor/api"
)

// A check returns what a project lacks, for a caller that has waited for some time.
type check func(ctx context.Context, waited time.Duration) (api.Readiness, error)

// AwaitProject waits until the services for which counts returns true have their instances, serve pages and have
// their certificates. It returns an error that names the services that will not.
func (w *Watch) AwaitProject(ctx context.Context, client *api.Client, counts func(service string) bool, acceptErrors bool) error {
	ctx, cancel := cli.WithTimeout(ctx, w.Timeout)
	defer cancel()
	err := w.await(ctx, client.Readiness, counts, pollInterval)
	if errors.Is(err, api.ErrNotFound) {
		// A daemon of 1.0.0-rc.1 lacks the route, and the hosts are upgraded after their clients.
		fmt.Fprintln(w.Err, "warning: only the services of the release were checked, because the daemon is an older version")
		return nil
	}
	if err == nil && !acceptErrors {
		err = w.await(ctx, client.BrokenPages, counts, time.Second)
	}
	if err != nil {
		return err
	}
	return w.await(ctx, missingCertificates(client), counts, time.Second)
}

// await repeats a check until it finds no shortfall, or a final one. It prints each lasting shortfall once.
func (w *Watch) await(ctx context.Context, look check, counts func(service string) bool, interval time.Duration) error {
	printed := map[string]bool{}
	last := "the project"
	for began := time.Now(); ; {
		r, err := look(ctx, time.Since(began))
		open := slices.DeleteFunc(r.Shortfalls, func(s api.Shortfall) bool { return !counts(s.Service) })
		switch {
		case ctx.Err() != nil, errors.Is(err, api.ErrUnreachable), errors.Is(err, api.ErrUnavailable):
		case err != nil:
			return fmt.Errorf("check the services: %w", err)
		case len(open) == 0:
			return nil
		case slices.ContainsFunc(open, func(s api.Shortfall) bool { return s.Final }):
			return shortfallError(open)
		}
		for _, s := range open {
			last = s.Service + ": " + console.Printable(s.Reason)
			if !printed[s.Service] && time.Since(began) >= noticeableWait {
				printed[s.Service] = true
				fmt.Fprintln(w.Err, "waiting for", last)
			}
		}
		if err := ctxtime.Sleep(ctx, interval); err != nil {
			return w.unfinished(last, err, "supervisord status")
		}
	}
}

func shortfallError(open []api.Shortfall) error {
	var errs []error
	for _, s := range open {
		errs = append(errs, fmt.Errorf("%s is not ready: %s", s.Service, console.Printable(s.Reason)))
	}
	return errors.Join(errs...)
}

// missingCertificates returns the check for the hostnames that have no valid certificate. It skips the services
// that are stopped.
func missingCertificates(client *api.Client) check {
	return func(ctx context.Context, _ time.Duration) (r api.Readiness, err error) {
		all, err := client.Services(ctx)
		for _, s := range all.Services {
			for _, m := range s.MissingCertificates {
				reason := strings.TrimSuffix("https://"+m.Hostname+" has no valid certificate: "+m.Reason+"; "+m.Hint, "; ")
				if m.ServesHTTP {
					reason += "; it serves HTTP meanwhile"
				}
				if s.Stopped == nil {
					r.Shortfalls = append(r.Shortfalls, api.Shortfall{Service: s.Name, Reason: reason, Final: !m.Pending})
				}
			}
		}
		return r, err
	}
}
