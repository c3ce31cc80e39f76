package upkeep

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// copyTimeout is the timeout for fetching and copying one image.
	copyTimeout = 30 * time.Minute
	// retryDelay is the delay after a failed copy, which may have read gigabytes.
	retryDelay = 10 * time.Minute
)

// pinned matches an image name that always refers to the same image. A copy under any other name
// could be out of date.
var pinned = regexp.MustCompile(`^[^@]+-[0-9a-f]{12}$`)

// KeepEngine is this host's Docker engine.
type KeepEngine interface {
	// Fetch ensures that an image is on this host.
	Fetch(ctx context.Context, ref string) error
	// Save writes an image as an archive.
	Save(ctx context.Context, ref string, to io.Writer) error
}

// KeptImages copies the images that a wake needs to this host's Store. One host copies each image.
type KeptImages struct {
	Host   string
	Engine KeepEngine
	Store  ImageStore
	Log    *slog.Logger
}

// NewStep returns the step that copies images and deletes unused copies.
func (m KeptImages) NewStep() follow.Step {
	var last []string
	retryAt := map[string]time.Time{}
	return func(ctx context.Context, c state.Cluster) follow.Next {
		used, own := imagesOf(c, m.Host)
		maps.DeleteFunc(retryAt, func(_ string, at time.Time) bool { return time.Now().After(at) })
		if last == nil || !slices.Equal(used, last) {
			last = used
			m.warn(ctx, "cannot delete the copies of unused images", m.Store.retain(used))
		}
		for _, image := range slices.Sorted(maps.Keys(own)) {
			if _, failed := retryAt[image]; failed || m.Store.Has(image) {
				continue
			}
			if err := m.copy(ctx, image, own[image]); err != nil {
				retryAt[image] = time.Now().Add(retryDelay)
				m.warn(ctx, "cannot protect the image of a sleeping service from a prune, retrying", errors.Join(err, m.Store.retain(used)))
			}
		}
		return follow.Next{At: time.Now().Add(recheckInterval), Debounce: settleTime}
	}
}

func (m KeptImages) warn(ctx context.Context, message string, err error) {
	if err != nil && ctx.Err() == nil {
		m.Log.WarnContext(ctx, message, "err", err)
	}
}

func (m KeptImages) copy(ctx context.Context, image, source string) error {
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	err := m.Engine.Fetch(ctx, source)
	if err == nil {
		err = pipe(
			func(to io.Writer) error { return m.Engine.Save(ctx, source, to) },
			func(from io.Reader) error { return m.Store.put(image, from) })
	}
	if err != nil {
		return fmt.Errorf("copy image %s: %w", image, err)
	}
	return nil
}

// imagesOf returns the sorted images whose copies must stay, on whichever host they are. own maps
// the images that this host must copy to their sources.
func imagesOf(c state.Cluster, host string) (used []string, own map[string]string) {
	used = []string{}
	own = map[string]string{}
	hosts := c.PermanentHosts()
	for view := range c.Views() {
		// A release that fails returns to the previous images, and its own may never be needed.
		releasing := view.Rollout.Revision != 0
		specs := []state.Spec{view.Spec}
		if releasing {
			specs = view.RetainedSpecs()
		}
		for _, spec := range specs {
			for name, s := range spec.Services {
				if !c.MaySleep(name) || !pinned.MatchString(s.Container.Image) {
					continue
				}
				used = append(used, s.Container.Image)
				if !releasing && keeper(view, s, hosts) == host {
					own[s.Container.Image] = s.Container.Source()
				}
			}
		}
	}
	slices.Sort(used)
	return slices.Compact(used), own
}

// keeper returns the host that copies a service's image, or "". Stateless services share one host,
// so that the layers that their images have in common are stored once.
func keeper(c state.Cluster, s state.Service, permanent []state.Host) string {
	if home := c.HostFor(s); home != "" {
		return home
	}
	if at := slices.IndexFunc(permanent, s.Eligible); at >= 0 {
		return permanent[at].Name
	}
	return ""
}

// pipe connects a writer to a reader, and returns once both have returned.
func pipe(write func(io.Writer) error, read func(io.Reader) error) error {
	from, to := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := write(to)
		written <- errors.Join(err, to.CloseWithError(err))
	}()
	err := read(from)
	if err == nil {
		// A reader of archives may stop before the padding.
		_, err = io.Copy(io.Discard, from)
	}
	from.CloseWithError(err)
	if failed := <-written; err == nil {
		return failed
	}
	return err
}
