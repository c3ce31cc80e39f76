package images

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/ctxtime"
	"github.com/supervisord/supervisord/supervisor/internal/follow"
	"github.com/supervisord/supervisord/supervisor/state"
)

// Cluster provides this host's copy of the replicated state. If it also has a method
// Connected() bool, the GC removes nothing while that method reports false.
type Cluster interface {
	Current() (state.Cluster, <-chan struct{})
}

// ErrUsed means that a container still uses the image.
var ErrUsed = errors.New("the image is in use")

// GC removes from this host the images used only by releases that are no longer
// retained.
type GC struct {
	cluster Cluster
	// remove returns ErrUsed if a container uses the image. A missing image is
	// not an error.
	remove func(ctx context.Context, image string) error
	log    *slog.Logger
	// done is the set of images already removed or found missing.
	done map[string]bool
}

// NewGC returns a GC. Call Run to start it.
func NewGC(c Cluster, remove func(ctx context.Context, image string) error, log *slog.Logger) *GC {
	return &GC{cluster: c, remove: remove, log: log, done: map[string]bool{}}
}

// retryDelay is the delay before retrying a failed removal. The image's last
// container may be gone by then.
const retryDelay = 10 * time.Minute

// Run removes retired images until ctx is canceled.
func (g *GC) Run(ctx context.Context) error {
	// Use a ticker so that frequent state changes do not postpone the retry.
	again := time.NewTicker(retryDelay)
	defer again.Stop()
	var seen []string
	var projectChanges uint64
	for {
		c, changed := g.cluster.Current()
		// A preview that is created and removed again retires images that are listed already.
		if !slices.Equal(c.Retired, seen) || c.ProjectChanges != projectChanges {
			seen = c.Retired
			projectChanges = c.ProjectChanges
			g.clean(ctx, c)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-again.C:
			seen = nil
		}
	}
}

func (g *GC) clean(ctx context.Context, c state.Cluster) {
	images := unused(c)
	for image := range g.done {
		// The image may be deployed and retired again.
		if !slices.Contains(images, image) {
			delete(g.done, image)
		}
	}
	for _, image := range images {
		if g.done[image] {
			continue
		}
		now, err := g.awaitCurrent(ctx)
		if err != nil {
			return
		}
		// Removals are slow, and a preview that is created again may have the same build.
		if !slices.Contains(unused(now), image) {
			continue
		}
		err = g.remove(ctx, image)
		switch {
		case err == nil:
			g.done[image] = true
			g.log.InfoContext(ctx, "removed an image that no retained release uses", "image", image)
		case ctx.Err() != nil:
			return
		case errors.Is(err, ErrUsed):
			g.log.DebugContext(ctx, "an image that no retained release uses is still in use", "image", image)
		default:
			g.log.WarnContext(ctx, "cannot remove an image, retrying", "image", image, "err", err)
		}
	}
}

// awaitCurrent returns the state once it is current. A daemon replays old states after it starts, and
// an image that was retired in an old state may have been deployed again.
func (g *GC) awaitCurrent(ctx context.Context) (state.Cluster, error) {
	for {
		if c, current := follow.State(g.cluster); current {
			return c, nil
		}
		if err := ctxtime.Sleep(ctx, time.Second); err != nil {
			return state.Cluster{}, err
		}
	}
}
