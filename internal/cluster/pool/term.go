package pool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// listTimeout is the timeout for listing machines, and callTimeout for every other call.
	listTimeout = time.Minute
	callTimeout = 5 * time.Minute
	// listEvery is the interval between lists while nothing waits for one.
	listEvery = time.Minute
	// orphanRecheck is the delay before the second list that must show an orphan.
	orphanRecheck = 10 * time.Second
	// The delay before a call is repeated doubles from firstRetry to lastRetry.
	firstRetry = 2 * time.Second
	lastRetry  = time.Minute
	// A failing call is reported after reportAfter attempts, and is taken to be broken after giveUpAfter.
	reportAfter = 2
	giveUpAfter = 8
	// maxError limits the length of an error in the state.
	maxError = 500
)

// term is what a leader remembers between steps. Only the goroutine of runTerm uses its fields.
// Steps derive their commands from these facts, so the next step repeats a failed commit.
type term struct {
	Manager
	running sync.WaitGroup
	// results carries the functions that record the results of calls.
	results  chan func()
	machines map[string]*progress
	// revoked is the last revision whose token the provider has rejected. Calls use it concurrently.
	revoked atomic.Uint64

	list call
	// listed maps the cluster's names in the last successful list, which started at listedAt, to the
	// start of the first list that had them.
	listed   map[string]time.Time
	listedAt time.Time
	// revisedAt is when the term first saw the active revision, which may have new credentials.
	revisedAt time.Time
	// reported is the last committed problem.
	reported string

	// These fields belong to the current step.
	c       state.Cluster
	now     time.Time
	listDue time.Time
	problem error
}

// call is the status of a repeatable call.
type call struct {
	running  bool
	attempts int
	// ended and err describe the last attempt.
	ended time.Time
	err   error
}

func (k call) succeeded() bool { return !k.running && k.attempts > 0 && k.err == nil }

// due reports whether the next attempt may start.
func (k call) due(now time.Time) bool {
	return !k.running && !now.Before(k.ended.Add(ctxtime.Backoff(k.attempts, firstRetry, lastRetry)))
}

// start runs an attempt of k in the background. If the attempt succeeds and then is not nil, then
// is called between two steps.
func (t *term) start(ctx context.Context, k *call, what string, run func(context.Context) error, then func()) {
	k.running = true
	t.running.Go(func() {
		limited, cancel := context.WithTimeout(ctx, callTimeout)
		defer cancel()
		err := run(limited)
		if err != nil && ctx.Err() == nil {
			err = fmt.Errorf("cannot %s: %w", what, err)
			t.Logger.WarnContext(ctx, "a call of the host pool failed", "err", err)
		}
		record := func() {
			*k = call{attempts: k.attempts + 1, ended: t.Cluster.Now(), err: err}
			if err == nil && then != nil {
				then()
			}
		}
		select {
		case t.results <- record:
		case <-ctx.Done():
		}
	})
}

// withProvider binds f to the provider of the current step. If a rollback has restored a token that the provider
// rejects, f gets the newer token. The restored token comes first, because the rollback may have undone a wrong one.
func (t *term) withProvider(f func(context.Context, Provider) error) func(context.Context) error {
	spec := t.c.PoolSpec()
	owner := t.c.Pool.Owner(t.c.ID)
	newer, hasNewer := withNewestToken(t.c)
	with := func(ctx context.Context, spec state.Spec) error {
		p, err := t.Open(spec, owner)
		if err != nil {
			return err
		}
		return f(ctx, p)
	}
	return func(ctx context.Context) error {
		if !hasNewer || t.revoked.Load() != spec.Revision {
			if err := with(ctx, spec); !hasNewer || !errors.Is(err, ErrUnauthorized) {
				return err
			}
			t.revoked.Store(spec.Revision)
			t.Logger.WarnContext(ctx, "the provider rejects the token that a rollback restored, using the newer token; deploy it again")
		}
		err := with(ctx, newer)
		if errors.Is(err, ErrUnauthorized) {
			t.revoked.Store(0)
		}
		return err
	}
}

// withNewestToken returns the pool's settings with the token that a rollback has replaced, if there is one for the same API.
func withNewestToken(c state.Cluster) (spec state.Spec, ok bool) {
	spec = c.PoolSpec()
	r, _ := c.Releases.Get(state.ReleaseKey(c.Pool.TokenRevision))
	newest := r.Spec.HostPool
	if newest == nil || newest.Hetzner == nil || spec.HostPool.Hetzner == nil || !newest.SameProvider(*spec.HostPool) {
		return spec, false
	}
	pool := *spec.HostPool
	hetzner := *spec.HostPool.Hetzner
	hetzner.TokenFile, pool.Hetzner = newest.Hetzner.TokenFile, &hetzner
	spec.HostPool = &pool
	spec.Inputs = r.Spec.Inputs
	return spec, true
}

// step starts the calls that are due, and commits what has become known. It returns only errors
// from the Raft log.
func (t *term) step(ctx context.Context, c state.Cluster) error {
	t.now = t.Cluster.Now()
	if c.Spec.Revision != t.c.Spec.Revision {
		// A list that this step starts counts as later.
		t.revisedAt = t.now.Add(-time.Nanosecond)
		t.list.attempts = 0
	}
	t.c, t.listDue, t.problem = c, t.listedAt.Add(listEvery), nil
	t.track(ctx)
	if c.Pool.Copied != "" {
		return nil
	}
	var cmds []state.Command
	for m := range c.Machines.Values() {
		if cmd := t.advance(ctx, m); cmd != nil {
			cmds = append(cmds, cmd)
		}
	}
	unknown := t.unknown()
	for _, name := range unknown {
		if c.MayShareMachines() {
			t.problem = fmt.Errorf("machine %s is not deleted because another copy of this cluster may use it", name)
		} else if t.listedSince(t.listed[name].Add(orphanRecheck)) {
			cmds = append(cmds, state.RecordOrphan{Name: name})
		}
	}
	current := t.listedSince(t.revisedAt)
	text := t.problemText()
	// The state may have the text with secrets redacted, so it is compared with the last report.
	newProblem := text != "" && text != t.reported
	resolved := text == "" && c.Pool.ProviderError != "" && current
	if newProblem || resolved {
		cmds = append(cmds, state.ReportPool{Error: text})
	}
	// The credentials of a removed pool may have been revoked, so the last list can fail forever.
	removedAndEmpty := c.Spec.HostPool == nil && c.Machines.Len()+len(unknown) == 0
	doneListing := current || t.list.attempts >= giveUpAfter
	if removedAndEmpty && doneListing {
		cmds = append(cmds, state.ClosePool{})
	}
	if t.list.due(t.now) && t.now.After(t.listDue) {
		t.startList(ctx)
	}
	if len(cmds) == 0 {
		return t.orderNext(ctx)
	}
	if err := t.Log.Propose(ctx, cmds...); err != nil {
		t.reported = ""
		return err
	}
	t.reported = text
	return nil
}

// problemText returns the value for state.PoolStatus.ProviderError.
func (t *term) problemText() string {
	var listErr error
	if t.list.attempts >= reportAfter {
		listErr = t.list.err
	}
	err := cmp.Or(listErr, t.problem)
	if t.c.Authority == (state.Authority{}) {
		err = errors.New("this cluster is not open to other hosts; run supervisord init --advertise PRIVATE_IP")
	}
	if err == nil {
		return ""
	}
	return text.Error(err, maxError)
}

// listedSince reports whether the last successful list started after the given time. If not, it
// schedules such a list.
func (t *term) listedSince(at time.Time) bool {
	if t.listedAt.After(at) {
		return true
	}
	if at.Before(t.listDue) {
		t.listDue = at
	}
	return false
}

func (t *term) isListed(name string) bool {
	_, ok := t.listed[name]
	return ok
}

// unknown returns the listed machines that the state does not have.
func (t *term) unknown() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(t.listed)), t.c.InPool)
}

func (t *term) startList(ctx context.Context) {
	var names []string
	started := t.now
	list := t.withProvider(func(ctx context.Context, p Provider) (err error) {
		ctx, cancel := context.WithTimeout(ctx, listTimeout)
		defer cancel()
		names, err = p.List(ctx)
		return err
	})
	t.start(ctx, &t.list, "list the machines", list, func() {
		listed := map[string]time.Time{}
		for _, name := range names {
			_, isHost := t.c.Hosts.Get(name)
			if t.c.InPool(name) || (t.c.Pool.Owns(t.c.ID, name) && !isHost) {
				listed[name] = cmp.Or(t.listed[name], started)
			}
		}
		t.listed = listed
		t.listedAt = started
		t.list.attempts = 0
	})
}
