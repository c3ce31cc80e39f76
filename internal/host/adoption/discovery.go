package adoption

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
)

// Found is a container of a docker compose project.
type Found struct {
	state.Foreign
	// Running is also true while the container is restarting or paused.
	Running bool
}

// Engine inspects the containers of other tools.
type Engine interface {
	// Project lists, by name, the containers of a docker compose project that
	// no cluster created, in any state.
	Project(ctx context.Context, name string) ([]Found, error)
	// Foreign describes one container. It returns ErrNoContainer if there is
	// none.
	Foreign(ctx context.Context, ref string) (Foreign, error)
}

// ErrNoContainer indicates that the container does not exist or is one of ours.
var ErrNoContainer = errors.New("no such container")

// Cluster is the cluster as this host sees it.
type Cluster interface {
	follow.Writable
	follow.Lagging
}

// Discovery reports the containers that docker compose runs on this host for
// the spec's project, so that no duplicates are started before an operator
// decides.
type Discovery struct {
	host    string
	cluster Cluster
	engine  Engine
	log     *slog.Logger

	// ran maps a container ID to when it was last seen running.
	ran map[string]time.Time
}

// NewDiscovery returns a Discovery. Call Run to start it.
func NewDiscovery(host string, c Cluster, e Engine, log *slog.Logger) *Discovery {
	return &Discovery{host: host, cluster: c, engine: e, log: log}
}

const (
	// shortInterval is the polling interval while a service is waiting for the
	// result, and interval the normal one.
	shortInterval = time.Second
	interval      = 15 * time.Second
	// stoppedTimeout is how long a container must be stopped to count as gone.
	// A container that is only restarting must not be replaced by another that
	// uses its data.
	stoppedTimeout = 15 * time.Second
)

// Run polls until the context is done.
func (d *Discovery) Run(ctx context.Context) error {
	return follow.WatchCurrent(ctx, d.cluster, d.NewStep())
}

// NewStep returns the step of Run, for the daemon's table of loops.
func (d *Discovery) NewStep() follow.Step {
	failing := false
	var next follow.Next
	return func(ctx context.Context, c state.Cluster) follow.Next {
		if c.ID == "" || c.Spec.Revision == 0 {
			return follow.Next{}
		}
		if time.Now().Before(next.At) && !d.unknown(c) {
			return next
		}
		err := d.look(ctx, c)
		if err != nil && !failing && ctx.Err() == nil {
			d.log.WarnContext(ctx, "cannot list docker compose containers", "err", err)
		}
		failing = err != nil
		switch {
		case failing:
			next = follow.After(shortInterval)
		case waits(c):
			next = follow.Within(shortInterval)
		default:
			next = follow.Within(interval)
		}
		return next
	}
}

// unknown reports whether the cluster lacks a survey of its project on this
// host.
func (d *Discovery) unknown(c state.Cluster) bool {
	h, ok := c.Hosts.Get(d.host)
	return ok && h.Surveyed != c.Spec.Project
}

// waits reports whether a service is waiting for a decision or for its
// containers to be gone.
func waits(c state.Cluster) bool {
	for t := range c.Adoptions.Values() {
		if t.State == state.AdoptionWaiting {
			return true
		}
	}
	return false
}

// look reports this host's containers if the cluster's record is out of date.
func (d *Discovery) look(ctx context.Context, c state.Cluster) error {
	found, err := d.engine.Project(ctx, c.Spec.Project)
	if err != nil {
		return err
	}
	h, ok := c.Hosts.Get(d.host)
	present := d.present(found, time.Now())
	if !ok || (h.Surveyed == c.Spec.Project && slices.Equal(h.Foreign, present)) {
		return nil
	}
	err = d.cluster.Propose(ctx, state.Survey{Host: d.host, Project: c.Spec.Project, Foreign: present})
	if errors.Is(err, state.ErrRefused) {
		// The state has changed; the next poll starts from the new state.
		return nil
	}
	return err
}

// present returns the containers that are running, or stopped only recently and
// still exist.
func (d *Discovery) present(found []Found, now time.Time) []state.Foreign {
	ran := map[string]time.Time{}
	var all []state.Foreign
	for _, f := range found {
		last, known := d.ran[f.Container]
		if f.Running {
			last = now
			known = true
		}
		if known {
			ran[f.Container] = last
		}
		if known && now.Sub(last) < stoppedTimeout {
			all = append(all, f.Foreign)
		}
	}
	d.ran = ran
	return all
}
