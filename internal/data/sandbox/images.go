package sandbox

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/decide/rehearsal"
	"github.com/supervisord/supervisord/internal/state"
)

// imageLifetime is how long an image stays after its last rehearsal. The next upload reuses its layers.
const imageLifetime = 6 * time.Hour

// Images removes the images that only rehearsals have brought to this host. No revision retires
// them, and each pull request has its own.
type Images struct {
	Current func() (state.Cluster, <-chan struct{})
	Has     func(ctx context.Context, image string) (bool, error)
	// Tags lists the names of this host's images. Remove fails if a container uses the image.
	Tags   func(ctx context.Context) ([]string, error)
	Remove func(ctx context.Context, image string) error
	// Pin gives an image its pinned name too. It returns that name, or "" if this host lacks the image.
	Pin func(ctx context.Context, image string) (string, error)
	Log *slog.Logger

	mu sync.Mutex
	// used maps each such image to its last use.
	used map[string]time.Time
}

// Note records the images of an order that this host lacks, or has only for rehearsals.
func (m *Images) Note(ctx context.Context, o rehearsal.Order) {
	for _, s := range o.Files().Services {
		image := s.Container.Image
		has, err := m.Has(ctx, image)
		if err != nil {
			m.Log.WarnContext(ctx, "an image of a rehearsal will not be removed", "image", image, "err", err)
			continue
		}
		m.mu.Lock()
		if !has || !m.used[image].IsZero() {
			m.touch(image)
		}
		m.mu.Unlock()
	}
}

// Untag removes the tags that a finished rehearsal has fetched. A later deploy would otherwise run the rehearsed
// image, even if the registry has a corrected one. The layers stay under the pinned name until they expire.
func (m *Images) Untag(ctx context.Context, o rehearsal.Order) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.forgetDeployed()
	for _, s := range o.Files().Services {
		image := s.Container.Image
		if m.used[image].IsZero() || s.Container.Named != "" || strings.Contains(image, "@") {
			continue
		}
		if err := m.untag(ctx, image); err != nil {
			m.Log.WarnContext(ctx, "a tag of a rehearsal stays until it expires", "image", image, "err", err)
		}
	}
}

func (m *Images) untag(ctx context.Context, image string) error {
	pinned, err := m.Pin(ctx, image)
	if err != nil || pinned == "" || pinned == image {
		return err
	}
	m.touch(pinned)
	if err := m.Remove(ctx, image); err != nil {
		return err
	}
	delete(m.used, image)
	return nil
}

func (m *Images) touch(image string) {
	if m.used == nil {
		m.used = map[string]time.Time{}
	}
	m.used[image] = time.Now()
}

// NewStep returns the step that removes expired images.
func (m *Images) NewStep() follow.Step {
	return follow.Every(imageLifetime/6, func(ctx context.Context, _ state.Cluster) {
		for _, image := range m.expired(ctx) {
			if err := m.Remove(ctx, image); err != nil {
				m.Log.InfoContext(ctx, "cannot remove the image of a rehearsal, retrying", "image", image, "err", err)
				continue
			}
			m.mu.Lock()
			delete(m.used, image)
			m.mu.Unlock()
		}
	})
}

func (m *Images) expired(ctx context.Context) (images []string) {
	tags, err := m.Tags(ctx)
	if err != nil {
		m.Log.DebugContext(ctx, "cannot list the images of rehearsals", "err", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	// Uploads show in their names, so they are found after a restart, and if their rehearsal never ran.
	for _, tag := range tags {
		if rehearsal.IsUpload(tag) && m.used[tag].IsZero() {
			m.touch(tag)
		}
	}
	m.forgetDeployed()
	for _, image := range slices.Sorted(maps.Keys(m.used)) {
		if time.Since(m.used[image]) >= imageLifetime {
			images = append(images, image)
		}
	}
	return images
}

// forgetDeployed stops tracking the images that a revision has.
func (m *Images) forgetDeployed() {
	c, _ := m.Current()
	for _, spec := range c.AllSpecs() {
		for _, s := range spec.Services {
			for _, name := range s.Container.Calls() {
				delete(m.used, name)
			}
		}
	}
}
