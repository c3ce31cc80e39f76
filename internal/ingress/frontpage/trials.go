package frontpage

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// retryInterval is the pause between the requests for a page that a release may have lost.
const retryInterval = time.Second

// Trials collects the evidence on the front pages in the open releases, while this host is the leader. A healthy
// release costs two requests for each site.
type Trials struct {
	Cluster follow.Timed
	Visit   Visitor
	// Changed is called when there is new evidence.
	Changed func()
	Log     *slog.Logger

	mu    sync.Mutex
	pages map[string]plan.FrontPage
}

// Pages returns plan.View.FrontPages.
func (t *Trials) Pages() map[string]plan.FrontPage {
	t.mu.Lock()
	defer t.mu.Unlock()
	pages := map[string]plan.FrontPage{}
	maps.Copy(pages, t.pages)
	return pages
}

// Lead runs a trial for each site in each release, until ctx is canceled.
func (t *Trials) Lead(ctx context.Context) error {
	type trial struct {
		site     string
		revision uint64
	}
	running := map[trial]context.CancelFunc{}
	var wg sync.WaitGroup
	defer wg.Wait()
	for {
		c, changed := t.Cluster.Current()
		open := map[trial]bool{}
		for view := range c.Views() {
			for site := range plan.FrontPagesOnTrial(view) {
				key := trial{site, view.Rollout.Revision}
				if open[key] = true; running[key] == nil {
					trying, cancel := context.WithCancel(ctx)
					running[key] = cancel
					wg.Go(func() { t.try(trying, key.site, key.revision) })
				}
			}
		}
		for key, cancel := range running {
			if !open[key] {
				cancel()
				delete(running, key)
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

// try requests a site's front page until the release cannot have lost it.
func (t *Trials) try(ctx context.Context, site string, revision uint64) {
	page := plan.FrontPage{Revision: revision}
	defer t.forget(site, revision)
	for attempt := 0; ; {
		c, changed := t.Cluster.Current()
		c = c.For(site)
		v := plan.FrontPagesOnTrial(c)[site]
		var retry <-chan time.Time
		// The old instances are asked again, because whatever has broken the page may have broken theirs too.
		asksOld := len(v.Old) > 0 && (page.Before == nil || page.IsLost())
		if asksOld {
			t.request(ctx, c, &page, &page.Before, v.Old[attempt%len(v.Old)])
		}
		if page.Before != nil && page.Before.IsPage() && len(v.Fresh) > 0 {
			if page.After == nil {
				page.Since = t.Cluster.Now()
			}
			t.request(ctx, c, &page, &page.After, v.Fresh[attempt%len(v.Fresh)])
		}
		switch {
		case page.Before != nil && !page.Before.IsPage(), page.After != nil && page.After.IsPage():
			changed = nil
		case page.Before == nil && asksOld, page.Before != nil && len(v.Fresh) > 0:
			attempt++
			changed, retry = nil, time.After(retryInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-retry:
		}
	}
}

// request stores an instance's response in a field of page, and publishes the page before and afterward.
func (t *Trials) request(ctx context.Context, c state.Cluster, page *plan.FrontPage, into **plan.Visit, i state.Instance) {
	site, known := c.OwnDefinition(i)
	if !known || site.Ingress == nil {
		return
	}
	page.Pending = true
	t.publish(ctx, i.Service, *page)
	visit, err := t.Visit(ctx, site, i)
	if page.Pending = false; err == nil {
		*into, page.At = &visit, t.Cluster.Now()
	} else if ctx.Err() == nil {
		t.Log.DebugContext(ctx, "cannot request the front page", "instance", i.Name, "err", err)
	}
	t.publish(ctx, i.Service, *page)
	t.Changed()
}

// publish does nothing once the trial is canceled, because the trial of the next release may have started.
func (t *Trials) publish(ctx context.Context, site string, page plan.FrontPage) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pages == nil {
		t.pages = map[string]plan.FrontPage{}
	}
	if ctx.Err() == nil {
		t.pages[site] = page
	}
}

func (t *Trials) forget(site string, revision uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pages[site].Revision == revision {
		delete(t.pages, site)
	}
}
