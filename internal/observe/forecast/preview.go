package forecast

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/state"
)

// Cluster provides this host's copy of the replicated state.
type Cluster interface {
	follow.Writable
	follow.Timed
}

// Recorder reads the data recorded by all hosts.
type Recorder interface {
	Recorded(ctx context.Context, q exchange.RecordedQuery) (exchange.Recorded, error)
}

// Previewer simulates newly changed scaling settings against the last 24 hours.
type Previewer struct {
	Cluster Cluster
	History Recorder
	// Decisions returns the latest decision for each service.
	Decisions func() map[string]autoscale.Decision
	Log       *slog.Logger
}

const (
	previewSpan = 24 * time.Hour
	previewStep = 10 * time.Second
	// minRecordedSpan is the minimum amount of recorded load needed to say anything
	// about a day.
	minRecordedSpan = time.Hour
)

// Lead reports the simulated effect of each edit to scaling settings until ctx
// is canceled.
func (p *Previewer) Lead(ctx context.Context) error {
	c, changed := p.Cluster.Current()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
		before := c
		if c, changed = p.Cluster.Current(); c.Generation() == before.Generation() {
			continue
		}
		for view := range c.Views() {
			p.previewEdit(ctx, before.In(view.Scope()).Spec, view)
		}
	}
}

// previewEdit previews the services of one project whose scaling settings differ from before.
func (p *Previewer) previewEdit(ctx context.Context, before state.Spec, c state.Cluster) {
	// A rollback restores settings that were active before.
	if now, _ := c.Releases.Get(state.ReleaseKey(c.Spec.Revision)); now.Back != 0 || c.Spec.Revision == before.Revision {
		return
	}
	for _, name := range state.Rescaled(before, c.Spec) {
		if err := p.preview(ctx, before.Services[name], c.Spec.Services[name], c.Spec.Revision); err != nil && ctx.Err() == nil {
			p.Log.InfoContext(ctx, "cannot simulate the new scaling settings against recorded load", "service", name, "err", err)
		}
	}
}

// preview reports how one service would have behaved with its new settings. It
// reports nothing if there is too little history.
func (p *Previewer) preview(ctx context.Context, was, now state.Service, revision uint64) error {
	to := p.Cluster.Now().UTC().Truncate(previewStep)
	q := exchange.RecordedQuery{
		Subjects: []exchange.Subject{{Kind: exchange.OfService, Name: now.Name}},
		From:     to.Add(-previewSpan), Step: previewStep, Steps: int(previewSpan / previewStep),
	}
	recorded, err := p.History.Recorded(ctx, q)
	if err != nil {
		return fmt.Errorf("read the recorded load: %w", err)
	}
	load := loadOf(recorded.Subjects[0], q.Step, q.Steps)
	if load.Span() < minRecordedSpan {
		return nil
	}
	latest := p.Decisions()[now.Name]
	load.TimeToServe, load.Parking = cmp.Or(latest.TimeToStart, latest.TimeToServe), was.Parks()
	edited := load.Sized(now.Container.Resources.Over(was.Container.Resources))
	edited.Parking = now.Parks()
	result, err := capacity.Compare(ctx, *was.Autoscale, *now.Autoscale, load, edited)
	if err != nil {
		return err
	}
	return p.Cluster.Propose(ctx, state.Note{Event: state.Event{
		Kind: state.EventScalingPreviewed, Service: now.Name, Revision: revision, Duration: load.Span().Round(time.Hour), Detail: result.Sentence(),
	}})
}
