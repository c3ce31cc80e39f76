package upkeep

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
)

// This file reports the settings of a compose file that Docker on one host
// does not apply. Validation cannot find them, because they depend on the engine's
// version and on the networks and volumes that already exist.

// UnappliedCluster is the replicated state.
type UnappliedCluster interface {
	Propose(ctx context.Context, cmds ...state.Command) error
}

// UnappliedEngine is this host's Docker engine.
type UnappliedEngine interface {
	// Unapplied describes the settings of a spec that the engine does not apply.
	Unapplied(ctx context.Context, spec state.Spec) ([]string, error)
}

// UnappliedReporter reports the settings that are not applied on a host.
type UnappliedReporter struct {
	Host   string
	Engine UnappliedEngine
	Log    *slog.Logger
}

const (
	// unappliedRetryDelay is the delay before retrying a check that failed.
	unappliedRetryDelay = 10 * time.Second
	// warningsTimeout limits how long an unresponsive engine delays a deploy.
	warningsTimeout = 10 * time.Second
)

// Warnings returns the warnings for a deploy of spec.
func (r UnappliedReporter) Warnings(ctx context.Context, spec state.Spec) []string {
	ctx, cancel := context.WithTimeout(ctx, warningsTimeout)
	defer cancel()
	messages, err := r.Engine.Unapplied(ctx, spec)
	if err != nil {
		return []string{"cannot compare the networks and volumes on " + r.Host + " with the file: " + err.Error()}
	}
	for i, message := range messages {
		messages[i] = "not applied on " + r.Host + ": " + message
	}
	return messages
}

// NewStep returns the step that records events at startup and for each new revision. The
// events cover edits, rollbacks and other hosts, which Warnings does not.
func (r UnappliedReporter) NewStep(cluster UnappliedCluster) follow.Step {
	var generation uint64
	checked := map[string]revision{}
	return func(ctx context.Context, c state.Cluster) follow.Next {
		if c.Generation() == generation {
			return follow.Next{}
		}
		if err := r.recordChanged(ctx, cluster, c, checked); err != nil {
			r.Log.DebugContext(ctx, "cannot check for settings that are not applied", "err", err)
			return follow.After(unappliedRetryDelay)
		}
		generation = c.Generation()
		return follow.Next{}
	}
}

// revision identifies a revision, even if its project has been removed and created again.
type revision struct {
	created int64
	number  uint64
}

// recordChanged checks the projects whose revision differs from the one in checked, and updates checked.
func (r UnappliedReporter) recordChanged(ctx context.Context, cluster UnappliedCluster, c state.Cluster, checked map[string]revision) error {
	maps.DeleteFunc(checked, func(project string, _ revision) bool { return c.In(project).Spec.Revision == 0 })
	var errs []error
	for view := range c.Views() {
		p, _ := c.Projects.Get(view.Scope())
		active := revision{p.Created.UnixMilli(), view.Spec.Revision}
		if active.number == 0 || checked[p.Name] == active {
			continue
		}
		if err := r.record(ctx, cluster, view.Spec); err != nil {
			errs = append(errs, err)
			continue
		}
		checked[p.Name] = active
	}
	return errors.Join(errs...)
}

func (r UnappliedReporter) record(ctx context.Context, cluster UnappliedCluster, spec state.Spec) error {
	messages, err := r.Engine.Unapplied(ctx, spec)
	if err != nil || len(messages) == 0 {
		return err
	}
	notes := make([]state.Command, len(messages))
	for i, message := range messages {
		notes[i] = state.Note{Event: state.Event{
			Kind: state.EventSettingNotApplied, Severity: state.SeverityWarning, Host: r.Host, Revision: spec.Revision, Detail: message,
			Project: spec.SideProject(),
		}}
	}
	return cluster.Propose(ctx, notes...)
}
