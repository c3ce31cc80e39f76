package tasks

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/supervisord/supervisord/internal/helper/volumetool"
	"github.com/supervisord/supervisord/internal/state"
)

// swapHelper runs the operations of one swap. Consecutive operations on the same Docker volumes
// share a container, which shortens the time that the services are stopped. The caller must close it.
type swapHelper struct {
	tools *hostTools
	task  string
	// id is the container of the last operation, or "". It has the given mounts.
	id       string
	mounts   []state.Mount
	removing sync.WaitGroup
}

// run runs an operation on the given places.
func (h *swapHelper) run(ctx context.Context, op volumetool.Op, places ...swapPlace) (result volumetool.Result, err error) {
	if h.tools.storage == nil {
		return result, errNoStorage
	}
	r := volumetool.Request{Op: op}
	var mounts []state.Mount
	for _, p := range places {
		if p.Swap.Inside && op != volumetool.OpSettle {
			// The staged volume is no longer needed, and may be gone.
			p.Mounts = p.Mounts[:1]
		}
		r.Swaps = append(r.Swaps, p.Swap)
		mounts = append(mounts, p.Mounts...)
	}
	if h.has(ctx, mounts) {
		// A restart of Docker stops the container.
		if result, err = (helper{tools: h.tools, id: h.id}).tool(ctx, r, nil, nil); !errors.Is(err, ErrNotRunning) {
			return result, err
		}
	}
	h.release(ctx)
	// Unlike Docker's directory of volumes, any other mount may be replaced before the next operation.
	shared := !slices.ContainsFunc(places, func(p swapPlace) bool { return p.Swap.Inside || p.Live.Type != "volume" })
	if h.id, err = h.tools.storage.StartSwapHelper(ctx, h.task, mounts, shared); err != nil {
		return result, serverError{err}
	}
	h.mounts = mounts
	if !shared {
		defer h.close(ctx)
	}
	return helper{tools: h.tools, id: h.id}.tool(ctx, r, nil, nil)
}

// has reports whether the last operation's container still exists, and has the given mounts.
func (h *swapHelper) has(ctx context.Context, mounts []state.Mount) bool {
	if h.id == "" || !slices.Equal(h.mounts, mounts) {
		return false
	}
	all, err := h.tools.Containers.Scratches(ctx)
	return err == nil && all[h.id] == h.task
}

// release starts to remove the last operation's container.
func (h *swapHelper) release(ctx context.Context) {
	if id := h.id; id != "" {
		h.removing.Go(func() { h.tools.removeScratch(ctx, id) })
	}
	h.id = ""
}

// close removes the containers. A later operation starts another.
func (h *swapHelper) close(ctx context.Context) {
	h.release(ctx)
	h.removing.Wait()
}
