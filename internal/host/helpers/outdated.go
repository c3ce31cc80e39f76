package helpers

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
)

// This file finds the helper containers that run another version's binary, and replaces them
// when no application would notice.
//
// An upgrade leaves them running. They are replaced on request, and on a drained host. After a reboot,
// the daemon removes them before it starts any instance.

// Kind identifies the component that owns a helper container.
type Kind int

// The kinds. A WAL receiver is never outdated, because it runs the database's image.
const (
	// Attached is a load balancer or a lease keeper. It must stay as long as the instances that it serves.
	Attached Kind = iota
	// Relay is a gateway or a local proxy.
	Relay
	// Tunnel is a tap or an inlet.
	Tunnel
	// Holder keeps volumes in use.
	Holder
)

// Outdated is an outdated helper container.
type Outdated struct {
	ID, Name string
	Kind     Kind
}

// UpdaterEngine finds this daemon's helper containers.
type UpdaterEngine interface {
	// Prepare creates this version's helper image, unless it exists.
	Prepare(ctx context.Context) error
	// Outdated returns the running containers that have another version's image.
	Outdated(ctx context.Context) ([]Outdated, error)
}

// UpdaterOptions configures Helpers. All fields are required.
type UpdaterOptions struct {
	Host    string
	Cluster follow.Lagging
	Engine  UpdaterEngine
	// Replace makes a container's owner replace it. The owner leaves the container running if it is in use.
	Replace func(context.Context, Outdated) error
	// Vacant reports whether this host is known to run no instance.
	Vacant func() bool
	Log    *slog.Logger
}

// Updater tracks the outdated helper containers of one host. It is safe for concurrent use.
type Updater struct {
	UpdaterOptions
	// turn serializes listings and renewals.
	turn *semaphore.Weighted

	mu    sync.Mutex
	names []string
}

// NewUpdater returns a Helpers. Call Run to start it.
func NewUpdater(o UpdaterOptions) *Updater {
	return &Updater{UpdaterOptions: o, turn: semaphore.NewWeighted(1)}
}

const (
	listEvery = 10 * time.Second
	// passTimeout limits one listing or renewal, which may create the image.
	passTimeout = 5 * time.Minute
)

// Names returns the sorted names of the outdated containers, as of the last listing.
func (h *Updater) Names() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.names)
}

// Run prepares the image, so that a failover does not wait for it. It then watches the outdated
// containers, and returns nil once there are none.
func (h *Updater) Run(ctx context.Context) error {
	for logged := ""; ; {
		drained := h.drained()
		_, kept, err := h.pass(ctx, drained)
		if err == nil && len(kept) == 0 {
			return nil
		}
		if err != nil && err.Error() != logged && ctx.Err() == nil {
			logged = err.Error()
			h.Log.WarnContext(ctx, "cannot update the helper containers, retrying", "err", err)
		}
		// A drain may be shorter than listEvery.
		for start := time.Now(); time.Since(start) < listEvery && h.drained() == drained; {
			select {
			case <-ctx.Done():
				return ctx.Err()
			case <-ctxtime.NextTick(time.Second):
			}
		}
	}
}

// drained reports whether a drain has moved or stopped all of this host's instances.
func (h *Updater) drained() bool {
	connected := h.Cluster.Connected()
	c, _ := h.Cluster.Current()
	self, _ := c.Hosts.Get(h.Host)
	return connected && self.Draining && h.Vacant()
}

// Renew replaces the containers whose replacement neither affects an application's connection nor risks a
// failover. It returns the names of the replaced containers, and of the containers that are still outdated.
func (h *Updater) Renew(ctx context.Context) (replaced, kept []string, err error) {
	return h.pass(ctx, true)
}

func (h *Updater) pass(ctx context.Context, renew bool) (replaced, kept []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, passTimeout)
	defer cancel()
	if err := h.turn.Acquire(ctx, 1); err != nil {
		return nil, nil, fmt.Errorf("wait for another renewal: %w", err)
	}
	defer h.turn.Release(1)
	before, err := h.list(ctx)
	if err == nil {
		err = h.Engine.Prepare(ctx)
	}
	if err != nil || !renew {
		return nil, h.Names(), err
	}
	for _, k := range before {
		if err = h.replace(ctx, k); err != nil {
			// The next container would probably not start either.
			break
		}
	}
	_, unlisted := h.list(ctx)
	kept = h.Names()
	for _, k := range before {
		if !slices.Contains(kept, k.Name) {
			replaced = append(replaced, k.Name)
		}
	}
	slices.Sort(replaced)
	return replaced, kept, errors.Join(err, unlisted)
}

func (h *Updater) replace(ctx context.Context, k Outdated) error {
	connected := h.Cluster.Connected()
	c, _ := h.Cluster.Current()
	if !connected || !mayReplace(c, h.Host, k.Kind, h.drained()) {
		return nil
	}
	if err := h.Replace(ctx, k); err != nil {
		return fmt.Errorf("replace %s: %w", k.Name, err)
	}
	return nil
}

// mayReplace reports whether a host's helpers of one kind may be offered to their owner for replacement.
func mayReplace(c state.Cluster, host string, kind Kind, drained bool) bool {
	for p := range c.Pairs.Values() {
		// Commits and the primary's lease wait for the standby. A WAL receiver just resumes from its slot.
		replicates := p.Primary == host || p.Standby.Host == host
		if kind == Tunnel && replicates && !drained {
			return false
		}
	}
	return kind != Attached
}

func (h *Updater) list(ctx context.Context) ([]Outdated, error) {
	all, err := h.Engine.Outdated(ctx)
	if err != nil {
		return nil, err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.names = nil
	for _, k := range all {
		h.names = append(h.names, k.Name)
	}
	slices.Sort(h.names)
	return all, nil
}
