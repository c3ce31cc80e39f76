package standby

import (
	"context"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/data/failover"
	"github.com/supervisord/supervisord/internal/data/postgres"
)

// checkpointTimeout is generous, because a repeated request would wait for another checkpoint.
const checkpointTimeout = time.Hour

// checkpointer runs checkpoints on a second connection, so that the worker continues to observe
// the server meanwhile.
type checkpointer struct {
	server *postgres.Server
	// action is the checkpoint that is served.
	action   failover.Action
	requests chan struct{}
	results  chan error
	// busy is set from a request until its result is taken.
	busy    bool
	cancel  context.CancelFunc
	running sync.WaitGroup
}

func startCheckpointer(ctx context.Context, containers postgres.Containers, container string, port int) *checkpointer {
	ctx, cancel := context.WithCancel(ctx)
	c := &checkpointer{
		server: postgres.Connect(ctx, containers, container, port), cancel: cancel,
		requests: make(chan struct{}, 1), results: make(chan error, 1),
	}
	c.running.Go(func() {
		defer c.server.Close()
		for range c.requests {
			_, err := c.server.Query(ctx, checkpointTimeout, "CHECKPOINT;")
			c.results <- err
		}
	})
	return c
}

// request starts a checkpoint unless one is in progress.
func (c *checkpointer) request(a failover.Action) {
	if !c.busy {
		c.action = a
		c.busy = true
		c.requests <- struct{}{}
	}
}

// result reports whether the requested checkpoint has ended, and how. c may be nil.
func (c *checkpointer) result() (ended bool, err error) {
	if c == nil {
		return false, nil
	}
	select {
	case err := <-c.results:
		c.busy = false
		return true, err
	default:
		return false, nil
	}
}

func (w *worker) stopCheckpointer() {
	if c := w.checkpointer; c != nil {
		c.cancel()
		close(c.requests)
		c.running.Wait()
	}
	w.checkpointer = nil
}

// collectCheckpoint passes a completed checkpoint to the machine. It must precede the observation,
// from which the machine takes the WAL position after the checkpoint.
func (w *worker) collectCheckpoint(ctx context.Context, switching bool) {
	ended, err := w.checkpointer.result()
	switch {
	case err != nil:
		w.log.WarnContext(ctx, "a checkpoint failed, retrying", "err", err)
	case ended:
		w.machine.Done(w.checkpointer.action)
	}
	// During a switch, clients would wait for a new connection.
	if err != nil || (w.checkpointer != nil && !w.checkpointer.busy && !switching) {
		w.stopCheckpointer()
	}
}
