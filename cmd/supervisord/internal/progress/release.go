package progress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/cmd/supervisord/internal/console"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// Release prints the events of a release until it finishes, and returns an
// error if the release fails.
func (w *Watch) Release(ctx context.Context, client *api.Client, begun api.Deployed) error {
	r := begun.Release
	fmt.Fprintf(w.Err, "revision %d: %s\n", r.Revision, r.Change)
	if !w.Detach {
		ctx, cancel := cli.WithTimeout(ctx, w.Timeout)
		defer cancel()
		p := &events{Watch: w, client: client, after: begun.LastEvent, scope: scope{services: r.Services, revision: r.Revision}}
		var err error
		if r, err = p.release(ctx, r.Revision); err != nil {
			return w.unfinished(fmt.Sprintf("revision %d", begun.Release.Revision), err, "supervisord revisions")
		}
		if r.State == state.ReleaseFailed {
			err := p.failed(ctx, r)
			p.printFailedRequests(ctx, r)
			return errors.Join(err, w.result(r))
		}
		if r.State == state.ReleaseHealthy {
			p.warnOfHosts(ctx)
			if err := p.awaitOldInstances(ctx, begun.Release); err != nil {
				return err
			}
		}
		if err := w.result(r); err != nil {
			return err
		}
		p.previews(ctx, begun.Rescaled)
		return nil
	}
	return w.result(r)
}

// previewTimeout is the timeout for previews of new scaling settings.
const previewTimeout = 5 * time.Second

// previews prints the previews of new scaling settings for the services that
// have recorded load. The release is already complete, so errors are ignored.
func (p *events) previews(ctx context.Context, services []string) {
	if len(services) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, previewTimeout)
	defer cancel()
	recorded, err := api.Series(ctx, p.client, url.Values{"service": services, "metric": {"instances"}, "step": {"10m"}})
	if err != nil {
		return
	}
	expected := 0
	for _, s := range recorded.Series {
		known := true
		for _, count := range s.Points {
			known = known && count.Known()
		}
		if known {
			expected++
		}
	}
	_ = p.until(ctx, func() (bool, error) { return p.previewed >= expected, nil })
}

// result prints the state of a release, and returns an error if it failed, was
// paused or was superseded.
func (w *Watch) result(r api.Release) error {
	if w.JSON {
		if err := console.JSON(w.Out, r); err != nil {
			return err
		}
	}
	switch r.State {
	case state.ReleaseFailed:
		return fmt.Errorf("revision %d failed and was rolled back: %s", r.Revision, console.Printable(r.Why))
	case state.ReleasePaused:
		return fmt.Errorf("revision %d is paused: %s. Deploy another revision, or continue with supervisord deploy --resume. "+
			"If an earlier revision was healthy, supervisord rollback returns to it", r.Revision, console.Printable(r.Why))
	case state.ReleaseSuperseded:
		return fmt.Errorf("revision %d was replaced by a newer one before it was rolled out", r.Revision)
	}
	if !w.JSON {
		w.Screen().Printf("revision %d is %s\n", r.Revision, r.State)
	}
	return nil
}

// release waits until a release is no longer rolling out.
func (p *events) release(ctx context.Context, revision uint64) (r api.Release, err error) {
	err = p.until(ctx, func() (bool, error) {
		// Unlike a single revision, the list does not require the admin role.
		all, err := p.client.Releases(ctx)
		if err != nil {
			return false, err
		}
		at := slices.IndexFunc(all.Releases, func(r api.Release) bool { return r.Revision == revision })
		if at < 0 {
			return false, fmt.Errorf("revision %d: %w", revision, api.ErrNotFound)
		}
		r = all.Releases[at]
		p.printWaits(r.Progress, time.Now())
		return r.State != state.ReleaseRolling, nil
	})
	return r, err
}

// noticeableWait is how long a service must wait for the same reason before that is printed.
const noticeableWait = time.Second

// wait is what a service was waiting for at the last poll.
type wait struct {
	reason  string
	since   time.Time
	printed bool
}

// printWaits prints what the services of a release are waiting for, once for each wait.
func (p *events) printWaits(services []api.ReleaseProgress, now time.Time) {
	waits := map[string]wait{}
	for _, s := range services {
		w := p.waits[s.Service]
		if w.reason != s.Waiting {
			w = wait{reason: s.Waiting, since: now}
		}
		if w.reason != "" && !w.printed && now.Sub(w.since) >= noticeableWait {
			w.printed = true
			p.line(now, s.Service+": "+w.reason)
		}
		waits[s.Service] = w
	}
	p.waits = waits
}

// lastLinesTimeout is the timeout for the last log lines of failed instances.
const lastLinesTimeout = 15 * time.Second

// failed waits until the rollback is serving and the last log lines of the
// failed instances are printed. A host reports those lines before it removes
// the instance.
func (p *events) failed(ctx context.Context, r api.Release) error {
	failed := p.failedNow(ctx)
	if err := p.awaitRollback(ctx, r); err != nil {
		return err
	}
	return p.lastLines(ctx, failed)
}

// failedNow returns the IDs of the failed instances that have not been removed
// yet.
func (p *events) failedNow(ctx context.Context) map[string]bool {
	failed := map[string]bool{}
	if answer, err := p.client.Instances(ctx); err == nil {
		for _, i := range answer.Instances {
			if i.Phase == state.Failed && p.scope.has(state.Event{Service: i.Service}) {
				failed[i.ID] = true
			}
		}
	}
	return failed
}

// lastLines waits until the failed instances are removed, by which time their
// last log lines have been printed.
func (p *events) lastLines(ctx context.Context, failed map[string]bool) error {
	waiting, cancel := context.WithTimeout(ctx, lastLinesTimeout)
	defer cancel()
	err := p.until(waiting, func() (bool, error) {
		answer, err := p.client.Instances(waiting)
		return !slices.ContainsFunc(answer.Instances, func(i api.Instance) bool { return failed[i.ID] }), err
	})
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return nil
	}
	return err
}

// awaitRollback waits until the rollback of a failed release is serving.
func (p *events) awaitRollback(ctx context.Context, failed api.Release) error {
	all, err := p.client.Releases(ctx)
	if err != nil {
		return err
	}
	for _, r := range all.Releases {
		if r.Back == 0 || r.Revision != failed.Revision+1 {
			continue
		}
		end, err := p.release(ctx, r.Revision)
		if err != nil {
			return fmt.Errorf("revision %d, which restores revision %d: %w", r.Revision, r.Back, err)
		}
		fmt.Fprintf(p.Err, "revision %d, which restores revision %d, is %s\n", end.Revision, end.Back, end.State)
		for _, name := range console.SortedKeys(end.Stays) {
			fmt.Fprintf(p.Err, "%s was not rolled back: %s\n", name, console.Printable(end.Stays[name]))
		}
	}
	return nil
}

// Loads waits until a rollback with data has loaded its copies, and returns the release that it has started.
func (w *Watch) Loads(ctx context.Context, client *api.Client, begun api.Deployed) (api.Deployed, error) {
	prepared := begun.Release.Rollback
	if prepared == nil || begun.Repeated {
		return begun, nil
	}
	ctx, cancel := cli.WithTimeout(ctx, w.Timeout)
	defer cancel()
	p := &events{Watch: w, client: client, after: begun.LastEvent, scope: scope{services: []string{}, revision: begun.Release.Revision}}
	var failure error
	err := p.until(ctx, func() (bool, error) {
		all, err := client.Releases(ctx)
		if err != nil {
			return false, err
		}
		// The newest release comes first.
		at := slices.IndexFunc(all.Releases, func(r api.Release) bool { return r.Rollback != nil && r.Rollback.ID >= prepared.ID })
		if at < 0 {
			// This host has not caught up with the rollback yet.
			return false, nil
		}
		switch now := all.Releases[at].Rollback; {
		case now.ID != prepared.ID:
			failure = errors.New("another rollback has replaced this one")
		case now.Result != 0 && at > 0:
			begun.Release = all.Releases[at-1]
		case now.Error != "":
			failure = fmt.Errorf("nothing was changed: %s", console.Printable(now.Error))
		default:
			p.printWaits(now.Progress, time.Now())
			return false, nil
		}
		return true, nil
	})
	if err != nil {
		err = w.unfinished(fmt.Sprintf("the rollback to revision %d", prepared.To), err, "supervisord status")
		return begun, WithCancelHint(err)
	}
	begun.LastEvent = p.after
	return begun, failure
}

// WithCancelHint adds the command that cancels a rollback with data to the error of a wait that has ended early.
func WithCancelHint(err error) error {
	return fmt.Errorf("%w, and supervisord cancel cancels it until it swaps the data", err)
}

const (
	// failedRequestsTimeout is the timeout for reading nginx's logs, and failedRequestsTail the lines read of each.
	failedRequestsTimeout = 10 * time.Second
	failedRequestsTail    = 2000
	// shownPaths is the number of paths that are printed.
	shownPaths = 3
)

// failedRequest matches a line of nginx's access log with a 5xx response from an instance. It captures the
// method with the URL before its query, and the status.
var failedRequest = regexp.MustCompile(`(?m)^\S+ \| (\S+ [^\s?]+)\S* (5\d\d) level=error .* instance=[^-\s]`)

// printFailedRequests prints the most frequent failed requests during a release, if the caller may read logs.
// The release's own message is also for those who may not, so it hides uncommon paths.
func (p *events) printFailedRequests(ctx context.Context, r api.Release) {
	ctx, cancel := context.WithTimeout(ctx, failedRequestsTimeout)
	defer cancel()
	var log strings.Builder
	err := p.client.Logs(ctx, "", api.LogsQuery{Nginx: true, Since: r.At, Tail: failedRequestsTail}, &log)
	if refusal, ok := errors.AsType[*api.Error](err); err != nil && !(ok && refusal.Status < 500) {
		fmt.Fprintf(p.Err, "warning: cannot list the failed requests: %v\n", err)
	}
	if failures := mostFrequentFailures(log.String()); len(failures) > 0 {
		fmt.Fprintf(p.Err, "failed requests since revision %d: %s\n", r.Revision, console.Printable(strings.Join(failures, ", ")))
	}
}

func mostFrequentFailures(log string) (failures []string) {
	counts := map[string]int{}
	for _, m := range failedRequest.FindAllStringSubmatch(log, -1) {
		counts[m[1]+" with "+m[2]]++
	}
	byCount := func(a, b string) int { return cmp.Or(cmp.Compare(counts[b], counts[a]), cmp.Compare(a, b)) }
	for _, request := range slices.SortedFunc(maps.Keys(counts), byCount)[:min(len(counts), shownPaths)] {
		failures = append(failures, fmt.Sprintf("%d × %s", counts[request], request))
	}
	return failures
}
