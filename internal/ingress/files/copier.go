package files

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/decide/imagefiles"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// This file gives one host the files that package imagefiles decides on.

const (
	// The bounds of the delay after a failed copy, which may have fetched gigabytes.
	firstRetry, lastRetry = 2 * time.Second, 10 * time.Minute
	// recheckInterval is the interval at which the disk is read again, and expired copies are removed.
	recheckInterval = time.Minute
	// maxError is the length of a reported error.
	maxError = 500
)

// Disk holds the files. Store implements it.
type Disk interface {
	Prune(sites []string) error
	Dir(site string) string
	Layout(site string) (imagefiles.Layout, error)
	Arrange(site string, was, is imagefiles.Layout) error
	Put(site string, k imagefiles.Copy, base string, archive io.Reader) error
}

// CopierOptions holds a Copier's dependencies.
type CopierOptions struct {
	Host    string
	Cluster follow.Cluster
	Now     func() time.Time
	Disk    Disk
	// Read fetches an image if necessary, and calls read with a tar archive of a directory's content. The error
	// wraps imagefiles.ErrNoDirectory if the image has no such directory.
	Read func(ctx context.Context, image, dir string, read func(io.Reader) error) error
	// Refresh carries out a refresh, unless this host lacks the volume. nil disables refreshes.
	Refresh func(context.Context, imagefiles.Refresh) error
	// FileServer is lbconfig.Config.FileServer.
	FileServer string
	Log        *slog.Logger
}

// Copier copies directories out of images, and arranges them for nginx.
type Copier struct {
	CopierOptions
	changed chan struct{}

	mu sync.Mutex
	// statuses is nil before the first step. A step replaces the map and never changes it.
	statuses map[string]state.FilesStatus

	// The remaining fields belong to Run.
	layouts  map[string]imagefiles.Layout
	attempts map[string]*attempt
	// refreshed has the IDs of the refreshes that are done.
	refreshed map[string]bool
	results   chan result
	workers   sync.WaitGroup
}

// attempt is the progress of a copy that is not on the disk.
type attempt struct {
	// cancel is nil unless the copy is in progress.
	cancel   context.CancelFunc
	err      error
	failures int
	retryAt  time.Time
}

// job is a copy or a refresh. site is "" for a refresh.
type job struct {
	id, site, image, dir string
	do                   func(context.Context) error
}

type result struct {
	job
	err error
}

// NewCopier returns a Copier. Call Run to start it.
func NewCopier(o CopierOptions) *Copier {
	return &Copier{
		CopierOptions: o, changed: make(chan struct{}, 1),
		layouts: map[string]imagefiles.Layout{}, attempts: map[string]*attempt{}, results: make(chan result),
		refreshed: map[string]bool{},
	}
}

// Run follows the state until ctx is canceled. A slow copy delays neither another copy nor a rollback.
func (k *Copier) Run(ctx context.Context) error {
	defer k.workers.Wait()
	recheck := ctxtime.NextTick(recheckInterval)
	for sweep := true; ; {
		c, changed := k.Cluster.Current()
		sites := imagefiles.Sites(c, k.Now())
		if sweep {
			k.removeOthers(ctx, sites)
		}
		var retry <-chan time.Time
		if at := k.step(ctx, c, sites); !at.IsZero() {
			retry = time.After(time.Until(at))
		}
		sweep = false
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-retry:
		case r := <-k.results:
			k.finish(ctx, r)
		case <-recheck:
			recheck, sweep = ctxtime.NextTick(recheckInterval), true
			clear(k.layouts)
		}
	}
}

// step arranges every site and starts the missing copies. It returns the time of the next retry, or zero.
func (k *Copier) step(ctx context.Context, c state.Cluster, sites []imagefiles.Site) (retryAt time.Time) {
	statuses := map[string]state.FilesStatus{}
	wanted := map[string]bool{}
	for _, site := range sites {
		layout, err := k.arrange(site)
		if err != nil {
			k.Log.WarnContext(ctx, "cannot arrange the files from an image", "site", site.Name, "err", err)
		}
		for _, missing := range site.Missing(layout) {
			wanted[missing.ID] = true
			k.start(ctx, k.copyJob(site.Name, missing, layout.Front()))
		}
		for _, required := range site.Required {
			if status, known := k.statusOf(required.ID, layout, err); known {
				if links := layout.Links[required.ID]; len(links) > 0 && c.Supports(stateformat.ExactDeploys) {
					status.Link = imagefiles.UnservedLink(c, required.ID, links)
				}
				statuses[required.ID] = status
			}
		}
	}
	k.refresh(ctx, c, wanted, statuses)
	for id, a := range k.attempts {
		switch {
		case !wanted[id] && a.cancel != nil:
			a.cancel()
		case !wanted[id]:
			delete(k.attempts, id)
		case a.cancel == nil && !imagefiles.IsInvalid(a.err) && (retryAt.IsZero() || a.retryAt.Before(retryAt)):
			retryAt = a.retryAt
		}
	}
	k.publish(statuses)
	return retryAt
}

// arrange returns a site's layout after it has made the changes that are due.
func (k *Copier) arrange(site imagefiles.Site) (imagefiles.Layout, error) {
	was, known := k.layouts[site.Name]
	if !known {
		var err error
		if was, err = k.Disk.Layout(site.Name); err != nil {
			return was, err
		}
	}
	delete(k.layouts, site.Name)
	is := site.Arrange(was, k.Now())
	if !is.Equal(was) {
		if err := k.Disk.Arrange(site.Name, was, is); err != nil {
			return was, err
		}
		k.signal()
	}
	k.layouts[site.Name] = is
	return is, nil
}

// statusOf returns the status of a copy. It is unknown during the first attempt.
func (k *Copier) statusOf(id string, l imagefiles.Layout, failure error) (_ state.FilesStatus, known bool) {
	if a := k.attempts[id]; a != nil && failure == nil {
		failure = a.err
	}
	if failure != nil {
		return state.FilesStatus{Error: text.Head(failure.Error(), maxError), Invalid: imagefiles.IsInvalid(failure)}, true
	}
	return state.FilesStatus{Front: l.Front() == id}, l.Has(id)
}

func (k *Copier) copyJob(site string, missing imagefiles.Copy, base string) job {
	return job{id: missing.ID, site: site, image: missing.Image, dir: missing.Dir, do: func(ctx context.Context) error {
		return k.Read(ctx, missing.Image, missing.Dir, func(archive io.Reader) error { return k.Disk.Put(site, missing, base, archive) })
	}}
}

// refresh starts the refreshes that are due, and adds them to wanted and statuses.
func (k *Copier) refresh(ctx context.Context, c state.Cluster, wanted map[string]bool, statuses map[string]state.FilesStatus) {
	for _, r := range imagefiles.Refreshes(c, k.Host) {
		wanted[r.ID] = true
		if k.Refresh == nil || k.refreshed[r.ID] {
			statuses[r.ID] = state.FilesStatus{}
			continue
		}
		k.start(ctx, job{id: r.ID, image: r.Image, dir: r.Dir, do: func(ctx context.Context) error { return k.Refresh(ctx, r) }})
		if status, known := k.statusOf(r.ID, imagefiles.Layout{}, nil); known {
			statuses[r.ID] = status
		}
	}
	maps.DeleteFunc(k.refreshed, func(id string, _ bool) bool { return !wanted[id] })
}

// start starts a job, unless it is in progress or has failed lately.
func (k *Copier) start(ctx context.Context, j job) {
	a := k.attempts[j.id]
	if a == nil {
		a = &attempt{}
		k.attempts[j.id] = a
	}
	if a.cancel != nil || imagefiles.IsInvalid(a.err) || time.Now().Before(a.retryAt) {
		return
	}
	limited, cancel := context.WithTimeout(ctx, imagefiles.CopyTimeout)
	a.cancel = cancel
	k.workers.Go(func() {
		defer cancel()
		select {
		case k.results <- result{j, j.do(limited)}:
		case <-ctx.Done():
		}
	})
}

func (k *Copier) finish(ctx context.Context, r result) {
	delete(k.layouts, r.site)
	if r.err == nil && r.site == "" {
		k.refreshed[r.id] = true
	}
	if r.err == nil || errors.Is(r.err, context.Canceled) {
		delete(k.attempts, r.id)
		return
	}
	k.Log.WarnContext(ctx, "cannot copy a directory from an image", "image", r.image, "dir", r.dir, "err", r.err)
	a := k.attempts[r.id]
	a.cancel, a.err = nil, r.err
	a.failures++
	a.retryAt = time.Now().Add(ctxtime.Backoff(a.failures, firstRetry, lastRetry))
}

// removeOthers deletes the files of the entries that no retained revision has.
func (k *Copier) removeOthers(ctx context.Context, sites []imagefiles.Site) {
	var names []string
	for _, site := range sites {
		names = append(names, site.Name)
	}
	if err := k.Disk.Prune(names); err != nil {
		k.Log.WarnContext(ctx, "cannot remove the files of a former site", "err", err)
	}
}

func (k *Copier) publish(statuses map[string]state.FilesStatus) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.statuses == nil || !maps.Equal(k.statuses, statuses) {
		k.statuses = statuses
		k.signal()
	}
}

func (k *Copier) signal() {
	select {
	case k.changed <- struct{}{}:
	default:
	}
}
