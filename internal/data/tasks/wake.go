package tasks

import (
	"context"
	"fmt"
	"time"
)

// wakeAllowance is how long a task waits for a service's dependencies and for capacity, in addition
// to the service's start timeout.
const wakeAllowance = 5 * time.Minute

// awaitWake waits until a service that the task has woken is ready. It returns immediately if the
// service is not waking.
func (h *hostTools) awaitWake(ctx context.Context, w *work, service string) error {
	s, _ := h.current(service).Service(service)
	limit := wakeAllowance + s.StartTimeout()
	late := time.After(limit)
	for {
		c, changed := h.Cluster.Current()
		if !c.Waking(service) {
			return nil
		}
		w.progress.Enter("start")
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-late:
			return fmt.Errorf("%s did not wake within %s; see supervisord logs %[1]s", service, limit)
		case <-changed:
		}
	}
}
