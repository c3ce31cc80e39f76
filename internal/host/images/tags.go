package images

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/durable"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
)

// This file makes a tag name the same image on every host.
//
// A revision pins NAME:TAG as NAME:TAG-ID, and hosts fetch the image under that name. The next deploy may resolve
// NAME:TAG on any host, so the tag must follow. All projects share a host's tags, however, and previews and rehearsals
// fetch images too. A tag therefore moves only once the image is in the active revision of a project that owns the tag.
// The tag of a build also follows a rollback, which fetches nothing. It would otherwise name the build that has failed.

const (
	// maxPending limits the list of fetched images, because those of previews never leave it.
	maxPending    = 1000
	tagRetryDelay = 10 * time.Second
)

// pinSuffix matches the end of a pinned name.
var pinSuffix = regexp.MustCompile(`-[0-9a-f]{12}$`)

// TagEngine is this host's Docker engine.
type TagEngine interface {
	// ImageID returns "" if this host lacks the image.
	ImageID(ctx context.Context, image string) (string, error)
	Tag(ctx context.Context, image, name string) error
}

// TagMover moves this host's tags to the images that it has fetched. Each fetch moves a tag at most once, and
// a docker build, pull or tag after the fetch stays in effect.
type TagMover struct {
	// File lists the pending images. Staging may fetch an image days before production deploys it.
	File   string
	Engine TagEngine
	Log    *slog.Logger

	mu   sync.Mutex
	read sync.Once
	// cluster is nil until NewStep is called.
	cluster follow.Lagging
	// pending lists the fetched images whose tag has not moved, oldest first. An entry is IMAGE=ID, with
	// the ID that the tag had at the time of the fetch.
	pending []string
}

// After returns a function that calls fetch and records the fetched image.
func (m *TagMover) After(fetch func(context.Context, string) error) func(context.Context, string) error {
	return func(ctx context.Context, ref string) error {
		if err := fetch(ctx, ref); err != nil {
			return err
		}
		if image, _, _ := strings.Cut(ref, "@"); pinSuffix.MatchString(image) {
			id, err := m.Engine.ImageID(ctx, pinSuffix.ReplaceAllString(image, ""))
			if err != nil {
				m.Log.WarnContext(ctx, "the tag of a fetched image may not move", "image", image, "err", err)
			}
			m.settle(ctx, image+"="+id)
		}
		return nil
	}
}

// NewStep returns the step that moves tags as revisions become active.
func (m *TagMover) NewStep(cluster follow.Lagging) follow.Step {
	m.mu.Lock()
	m.cluster = cluster
	m.mu.Unlock()
	var settled uint64
	var retryAt time.Time
	var builds map[string]string
	return func(ctx context.Context, c state.Cluster) follow.Next {
		if c.Generation() != settled || !time.Now().Before(retryAt) {
			settled = c.Generation()
			before := builds
			builds = activeBuilds(c)
			m.settle(ctx, m.successors(ctx, before, builds)...)
			retryAt = follow.Tick(tagRetryDelay).At
		}
		return follow.Next{At: retryAt}
	}
}

// successors returns entries of pending for the builds whose tag names the build that they have replaced.
func (m *TagMover) successors(ctx context.Context, before, now map[string]string) (entries []string) {
	for service, image := range now {
		replaced := before[service]
		if replaced == "" || replaced == image {
			continue
		}
		tagged, err := m.Engine.ImageID(ctx, pinSuffix.ReplaceAllString(image, ""))
		id, failed := m.Engine.ImageID(ctx, replaced)
		if err := errors.Join(err, failed); err != nil {
			m.Log.WarnContext(ctx, "the tag of a build may not move", "image", image, "err", err)
		} else if id != "" && id == tagged {
			entries = append(entries, image+"="+id)
		}
	}
	return entries
}

// settle adds fetched images to the list, and moves the tags that are due. A failure must not keep
// an instance from starting, so it is only logged.
func (m *TagMover) settle(ctx context.Context, fetched ...string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.read.Do(func() {
		data, err := os.ReadFile(m.File)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			m.Log.WarnContext(ctx, "cannot read the list of fetched images", "err", err)
		}
		m.pending = strings.Fields(string(data))
	})
	pending := slices.Concat(m.pending, fetched)
	if m.cluster != nil && len(pending) > 0 {
		c, current := follow.State(m.cluster)
		due := deployedByOwners(c)
		pending = slices.DeleteFunc(pending, func(entry string) bool {
			image, idAtFetch, _ := strings.Cut(entry, "=")
			if !current || !due[image] {
				return false
			}
			err := m.move(ctx, c, image, idAtFetch)
			if err != nil {
				m.Log.WarnContext(ctx, "cannot move a tag, retrying", "image", image, "err", err)
			}
			return err == nil
		})
	}
	if slices.Equal(pending, m.pending) {
		return
	}
	m.pending = pending[max(0, len(pending)-maxPending):]
	if err := durable.WriteFile(m.File, []byte(strings.Join(m.pending, "\n")), 0o600); err != nil {
		m.Log.WarnContext(ctx, "cannot store the list of fetched images", "err", err)
	}
}

func (m *TagMover) move(ctx context.Context, c state.Cluster, image, idAtFetch string) error {
	if id, err := m.Engine.ImageID(ctx, image); err != nil || id == "" {
		return err
	}
	tag := pinSuffix.ReplaceAllString(image, "")
	if awaits, err := m.awaitsDeploy(ctx, c, tag, idAtFetch); err != nil || awaits {
		return err
	}
	return m.Engine.Tag(ctx, image, tag)
}

// awaitsDeploy reports whether a tag has moved since the fetch, to an image that is in no revision yet.
func (m *TagMover) awaitsDeploy(ctx context.Context, c state.Cluster, tag, idAtFetch string) (bool, error) {
	id, err := m.Engine.ImageID(ctx, tag)
	if err != nil || id == "" || id == idAtFetch {
		return false, err
	}
	for _, spec := range c.AllSpecs() {
		for _, s := range spec.Services {
			image := s.Container.Image
			if !pinSuffix.MatchString(image) || PlainTags(image) != PlainTags(tag) {
				continue
			}
			if deployed, err := m.Engine.ImageID(ctx, image); err != nil || deployed == id {
				return false, err
			}
		}
	}
	return true, nil
}

// activeBuilds maps the services of the main project to their images, if those were deployed under a unique tag.
func activeBuilds(c state.Cluster) map[string]string {
	builds := map[string]string{}
	for name, s := range c.Services() {
		if k := s.Container; s.Project == "" && pinSuffix.MatchString(cmp.Or(k.Named, k.Image)) {
			builds[name] = k.Image
		}
	}
	return builds
}

// deployedByOwners returns the set of the active images whose project owns their tag. The main project owns every
// tag. A side project owns a tag that it has resolved itself, unless another permanent project uses the tag.
func deployedByOwners(c state.Cluster) map[string]bool {
	users := map[string][]string{}
	for name, s := range c.Services() {
		if tag := PlainTags(s.Container.Image); !c.InPreview(name) {
			users[tag] = append(users[tag], s.Project)
		}
	}
	images := map[string]bool{}
	for _, s := range c.Services() {
		k := s.Container
		resolved := k.Named != "" && !pinSuffix.MatchString(k.Named) && !strings.Contains(k.Named, "@")
		shared := slices.ContainsFunc(users[PlainTags(k.Image)], func(project string) bool { return project != s.Project })
		if s.Project == "" || (resolved && !shared) {
			images[k.Image] = true
		}
	}
	return images
}

// PlainTags returns the tag that an image name is a variant of, in Docker's short form. It returns "" for a
// digest without a tag.
func PlainTags(image string) string {
	name, _, hasDigest := strings.Cut(image, "@")
	if strings.LastIndex(name, ":") <= strings.LastIndex(name, "/") {
		if hasDigest {
			return ""
		}
		name += ":latest"
	}
	for _, prefix := range []string{"index.docker.io/", "docker.io/", "library/"} {
		name = strings.TrimPrefix(name, prefix)
	}
	return pinSuffix.ReplaceAllString(name, "")
}
