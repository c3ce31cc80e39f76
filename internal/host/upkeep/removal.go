package upkeep

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
)

// This file deletes what a removed side project has left on this host, and confirms that.

// RemoverCluster is the replicated state.
type RemoverCluster interface {
	follow.Writable
	follow.Lagging
}

// RemovalStep deletes one kind of a project's leftovers. It must be repeatable, and delete data only
// if p.Removal.Volumes is set.
type RemovalStep func(ctx context.Context, c state.Cluster, p state.Project) error

// Remover carries out the removals of side projects on one host.
type Remover struct {
	Host    string
	Cluster RemoverCluster
	// Services returns the services that have containers on this host, including helpers, or false
	// if that is not known yet. The components that started the containers stop them gracefully.
	Services func() ([]string, bool)
	Steps    []RemovalStep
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
	// deleted keeps the steps from running again. A confirmation that seems to have failed may
	// be committed, and the name may then belong to a new project at any time.
	deleted  bool
	reported bool
	failures int
	retryAt  time.Time
}

// key identifies a removal. A host may have those of two projects with the same name.
type key struct {
	project string
	index   uint64
}

// NewStep returns the step that advances all removals.
func (r Remover) NewStep() follow.Step {
	pending := map[key]*progress{}
	return func(ctx context.Context, c state.Cluster) (next follow.Next) {
		due := r.awaited(c)
		maps.DeleteFunc(pending, func(k key, _ *progress) bool { return !slices.Contains(due, k) })
		for _, k := range due {
			if pending[k] == nil {
				pending[k] = &progress{}
			}
			r.advance(ctx, k, pending[k])
			next = follow.Within(pollInterval)
		}
		return next
	}
}

// awaited returns the removals that this host has yet to confirm.
func (r Remover) awaited(c state.Cluster) (all []key) {
	self, _ := c.Hosts.Get(r.Host)
	for _, l := range self.Leftovers {
		all = append(all, key{l.Project, l.Index})
	}
	for name, p := range c.Projects.All() {
		if p.Removing() && slices.Contains(c.UnconfirmedHosts(p), r.Host) {
			all = append(all, key{name, p.Removal.Index})
		}
	}
	return all
}

// subject returns the project of an awaited removal, and the state that the steps need. For a leftover, the
// state no longer has the project or its storage, and may have a successor that runs on other hosts.
func (r Remover) subject(c state.Cluster, k key) (state.Cluster, state.Project) {
	self, _ := c.Hosts.Get(r.Host)
	for _, l := range self.Leftovers {
		if k == (key{l.Project, l.Index}) {
			p := state.Project{Name: l.Project, Removal: state.ProjectRemoval{Index: l.Index, Volumes: true}}
			c.Projects = c.Projects.Put(p.Name, p)
			for _, s := range l.Storage {
				c.Storage = c.Storage.Put(s.Key(), s)
			}
			return c, p
		}
	}
	p, _ := c.Projects.Get(k.project)
	return c, p
}

// advance makes one attempt at a removal, if it is due.
func (r Remover) advance(ctx context.Context, k key, at *progress) {
	// The removal of the previous project may have taken minutes.
	c, current := follow.State(r.Cluster)
	if time.Now().Before(at.retryAt) || !current {
		return
	}
	name := k.project
	if !slices.Contains(r.awaited(c), k) || r.active(c, name) {
		return
	}
	c, p := r.subject(c, k)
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
			Project: name, Host: r.Host, Reason: text.Head(err.Error(), longest),
		}})
		at.reported = unreported == nil
		err = errors.Join(err, unreported)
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
	if err := r.Cluster.Propose(ctx, state.ConfirmRemoval{Project: p.Name, Host: r.Host, Index: p.Removal.Index}); err != nil {
		return fmt.Errorf("confirm the removal: %w", err)
	}
	return nil
}
