package images

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
)

// ErrUsed means that a container still uses the image.
var ErrUsed = errors.New("the image is in use")

// GC removes from this host the images used only by releases that are no longer
// retained.
type GC struct {
	cluster follow.Lagging
	// remove returns ErrUsed if a container uses the image. A missing image is
	// not an error.
	remove func(ctx context.Context, image string) error
	log    *slog.Logger
	// done is the set of images already removed or found missing.
	done map[string]bool
}

// NewGC returns a GC. Call Run to start it.
func NewGC(c follow.Lagging, remove func(ctx context.Context, image string) error, log *slog.Logger) *GC {
	return &GC{cluster: c, remove: remove, log: log, done: map[string]bool{}}
}

// retryDelay is the delay before retrying a failed removal. The image's last
// container may be gone by then.
const retryDelay = 10 * time.Minute

// Run removes retired images until ctx is canceled.
func (g *GC) Run(ctx context.Context) error { return follow.WatchCurrent(ctx, g.cluster, g.NewStep()) }

// NewStep returns the step of Run, for the daemon's table of loops.
func (g *GC) NewStep() follow.Step {
	var seen []string
	var projectChanges uint64
	var retryAt time.Time
	return func(ctx context.Context, c state.Cluster) follow.Next {
		// A preview that is created and removed again retires images that are listed already.
		if slices.Equal(c.Retired, seen) && c.ProjectChanges == projectChanges && time.Now().Before(retryAt) {
			return follow.Next{At: retryAt}
		}
		if !g.clean(ctx, c) {
			return follow.Within(time.Second)
		}
		seen = c.Retired
		projectChanges = c.ProjectChanges
		retryAt = time.Now().Add(retryDelay)
		return follow.Next{At: retryAt}
	}
}

// clean removes the unused images. It returns false if it was interrupted.
func (g *GC) clean(ctx context.Context, c state.Cluster) bool {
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
		// Removals are slow, and a preview that is created again may have the same build.
		now, current := follow.State(g.cluster)
		if !current {
			return false
		}
		if !slices.Contains(unused(now), image) {
			continue
		}
		err := g.remove(ctx, image)
		switch {
		case err == nil:
			g.done[image] = true
			g.log.InfoContext(ctx, "removed an image that no retained release uses", "image", image)
		case ctx.Err() != nil:
			return false
		case errors.Is(err, ErrUsed):
			g.log.DebugContext(ctx, "an image that no retained release uses is still in use", "image", image)
		default:
			g.log.WarnContext(ctx, "cannot remove an image, retrying", "image", image, "err", err)
		}
	}
	return true
}
