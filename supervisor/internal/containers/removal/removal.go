// Package removal deletes what a removed side project has left on this host, and confirms that.
package removal

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/ctxtime"
	"github.com/supervisord/supervisord/internal/excerpt"
	"github.com/supervisord/supervisord/supervisor/state"
)

// Cluster is the replicated state.
type Cluster interface {
	Current() (state.Cluster, <-chan struct{})
	Propose(ctx context.Context, cmds ...state.Command) error
	// Connected reports whether the state is current.
	Connected() bool
}

// Step deletes one kind of a project's leftovers. It must be repeatable, and delete data only
// if p.Removal.Volumes is set.
type Step func(ctx context.Context, c state.Cluster, p state.Project) error

// Remover carries out the removals of side projects on one host.
type Remover struct {
	Host    string
	Cluster Cluster
	// Services returns the services that have containers on this host, including helpers, or false
	// if that is not known yet. The components that started the containers stop them gracefully.
	Services func() ([]string, bool)
	Steps    []Step
	Log      *slog.Logger
}

const (
	// pollInterval is the interval between checks while a removal waits for this host.
	pollInterval = 250 * time.Millisecond
	// attemptTimeout is the timeout for all steps of one project.
	attemptTimeout = 10 * time.Minute
	// reportAfter is the number of failures after which an event reports the cause.
	reportAfter = 3
)

// progress is the status of one removal on this host.
type progress struct {
	index uint64
	// deleted keeps the steps from running again. A confirmation that seems to have failed may
	// be committed, and the name may then belong to a new project at any time.
	deleted  bool
	reported bool
	failures int
	retryAt  time.Time
}

// Run follows the state until ctx is canceled.
func (r Remover) Run(ctx context.Context) error {
	pending := map[string]*progress{}
	for {
		c, changed := r.Cluster.Current()
		maps.DeleteFunc(pending, func(name string, at *progress) bool {
			p, _ := c.Projects.Get(name)
			return !r.awaited(c, p) || p.Removal.Index != at.index
		})
		var poll <-chan time.Time
		for name, p := range c.Projects.All() {
			if !r.awaited(c, p) {
				continue
			}
			if pending[name] == nil {
				pending[name] = &progress{index: p.Removal.Index}
			}
			r.advance(ctx, name, pending[name])
			poll = time.After(pollInterval)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-poll:
		}
	}
}

func (r Remover) awaited(c state.Cluster, p state.Project) bool {
	return p.Removing() && slices.Contains(c.UnconfirmedHosts(p), r.Host)
}

// advance makes one attempt at a removal, if it is due.
func (r Remover) advance(ctx context.Context, name string, at *progress) {
	if time.Now().Before(at.retryAt) || !r.Cluster.Connected() {
		return
	}
	// Only a state that is read after the check is known to be current.
	c, _ := r.Cluster.Current()
	p, _ := c.Projects.Get(name)
	if !r.awaited(c, p) || p.Removal.Index != at.index || r.active(c, name) {
		return
	}
	err := r.remove(ctx, c, p, at)
	if err == nil || ctx.Err() != nil {
		return
	}
	at.failures++
	at.retryAt = time.Now().Add(ctxtime.Backoff(at.failures, time.Second, 30*time.Second))
	if at.failures >= reportAfter && !at.reported && !at.deleted {
		const longest = 500
		unreported := r.Cluster.Propose(ctx, state.Note{Event: state.Event{
			Kind: state.EventProjectRemovalBlocked, Severity: state.SeverityWarning,
			Project: name, Host: r.Host, Reason: excerpt.Head(err.Error(), longest),
		}})
		at.reported, err = unreported == nil, errors.Join(err, unreported)
	}
	r.Log.WarnContext(ctx, "cannot finish the removal of a project, retrying", "project", name, "err", err)
}

// active reports whether a project may still have instances, tasks or helper containers on this host.
func (r Remover) active(c state.Cluster, project string) bool {
	if c.ProjectActiveOn(project, r.Host) {
		return true
	}
	services, known := r.Services()
	return !known || slices.ContainsFunc(services, c.In(project).Owns)
}

func (r Remover) remove(ctx context.Context, c state.Cluster, p state.Project, at *progress) error {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	defer cancel()
	if !at.deleted {
		for _, step := range r.Steps {
			if err := step(ctx, c, p); err != nil {
				return err
			}
		}
		at.deleted = true
	}
	if err := r.Cluster.Propose(ctx, state.ConfirmRemoval{Project: p.Name, Host: r.Host, Index: at.index}); err != nil {
		return fmt.Errorf("confirm the removal: %w", err)
	}
	return nil
}
