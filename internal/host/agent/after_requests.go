package agent

import (
	"context"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
)

// requestsEvery is the interval at which the hosts are queried for requests that have outlasted the drain time.
const requestsEvery = 500 * time.Millisecond

// awaitRequests delays a stop beyond the default drain time while nginx still waits for a response.
func (a *Agent) awaitRequests(ctx context.Context, c state.Cluster, op Op) error {
	i := op.Instance
	isOverdue := i.Phase == state.Draining && !time.Now().Before(op.End)
	if a.Awaited == nil || !isOverdue || c.InPreview(i.Service) {
		return nil
	}
	s := definitionOf(c, i, op.Container)
	for end := op.End.Add(s.RequestDrain() - s.Drain); time.Now().Before(end); {
		if c, _ := a.Replica.Current(); !othersServe(c, i.Service) || !a.Awaited(ctx, i.Address) {
			// The application may still be sending the end of a response.
			return a.quiet(ctx, op.Container, time.Now().Add(requestsEvery))
		}
		if err := ctxtime.Sleep(ctx, requestsEvery); err != nil {
			return err
		}
	}
	return nil
}

// othersServe reports whether a service has a ready instance. Otherwise, all its clients may be waiting for this stop.
func othersServe(c state.Cluster, service string) bool {
	for i := range c.Replicas(service) {
		if i.Phase == state.Ready {
			return true
		}
	}
	return false
}
