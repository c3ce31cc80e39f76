package deploy

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// turnLease is how long a deployer that has died keeps its place. It outlasts an election.
	turnLease = 30 * time.Second
	// turnRenewal is the interval between renewals, and the timeout for leaving the queue.
	turnRenewal = 5 * time.Second
	// maxQueued limits the deploys of one project that are in progress.
	maxQueued = 32
)

// awaitTurn joins the project's queue of deploys and waits until this deploy may proceed. The
// caller must then call leave. A deploy that loses its place later is still safe, because its
// commit names the revision that it is based on.
func (r *Releases) awaitTurn(ctx context.Context, by string) (leave func() error, err error) {
	c := r.current()
	if len(plan.DeployQueue(c)) >= maxQueued {
		return nil, conflict(fmt.Errorf("%d deploys are already in progress", maxQueued))
	}
	lock := state.TakeLock{Name: plan.DeployLock(c, rand.Text()), Owner: by, For: turnLease}
	holding, stop := context.WithCancelCause(ctx)
	var renewing sync.WaitGroup
	leave = func() error {
		stop(nil)
		renewing.Wait()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), turnRenewal)
		defer cancel()
		release := state.ReleaseLock{Name: lock.Name, Owner: by}
		if err := r.Cluster.Propose(ctx, append(plan.ExpiredDeploys(r.current()), release)...); err != nil {
			return fmt.Errorf("leave the queue of deploys: %w", err)
		}
		return nil
	}
	if err := r.Cluster.Propose(ctx, append(plan.ExpiredDeploys(c), lock)...); err != nil {
		stop(nil)
		return nil, err
	}
	renewing.Go(func() { stop(r.keepPlace(holding, lock)) })
	for {
		// A state that has the lock also has the commits of all deploys that have left the queue.
		c, changed := r.Cluster.Current()
		isUp := func(turn plan.DeployTurn) bool { return turn.Lock.Name == lock.Name && turn.Awaits == "" }
		if slices.ContainsFunc(plan.DeployQueue(c.In(r.target.Project)), isUp) {
			return leave, nil
		}
		select {
		case <-changed:
		case <-holding.Done():
			return nil, errors.Join(context.Cause(holding), leave())
		}
	}
}

// checkWait rejects a deploy if something has happened since its arrival that its author must see first.
func checkWait(arrival, c state.Cluster, d exchange.Deploy) error {
	knewOfPause := paused(arrival) && arrival.Rollout.Revision == c.Rollout.Revision && arrival.Rollout.Paused == c.Rollout.Paused
	switch {
	case d.Base != 0 && d.Base != c.Spec.Revision:
		return conflict(fmt.Errorf("revision %d has become active meanwhile; repeat the change", c.Spec.Revision))
	case len(c.Rollout.Restores) > 0 && !knewOfPause:
		return unrestored(c)
	}
	return nil
}

// keepPlace renews a lock until the context is done, or until the renewals have failed for an entire
// lease. They also advance the cluster time, by which the locks of others expire.
func (r *Releases) keepPlace(ctx context.Context, lock state.TakeLock) error {
	tick := time.NewTicker(turnRenewal)
	defer tick.Stop()
	for renewed := time.Now(); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		// A canceled renewal could be committed after the lock's release, so the caller waits for it.
		renewal, cancel := context.WithTimeout(context.WithoutCancel(ctx), turnRenewal)
		err := r.Cluster.Propose(renewal, append(plan.ExpiredDeploys(r.current()), lock)...)
		cancel()
		if err == nil {
			renewed = time.Now()
		} else if time.Since(renewed) >= turnLease {
			return &exchange.Error{
				Status: http.StatusServiceUnavailable, Message: "the deploy has lost its place in the queue: " + err.Error(),
				Hint: "nothing was changed; deploy from another host",
			}
		}
	}
}
