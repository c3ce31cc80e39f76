package sandbox

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/state"
)

// store is a host's images, with a running Images.
type store struct {
	*Images
	t *testing.T

	mu      sync.Mutex
	tags    []string
	cluster state.Cluster
	// down fails all calls, and inUse fails removals.
	down, inUse error
}

func withStore(t *testing.T, tags []string, test func(*store)) {
	synctest.Test(t, func(t *testing.T) {
		s := &store{t: t, tags: tags, cluster: state.New()}
		s.Images = &Images{
			Log: slog.New(slog.DiscardHandler),
			Current: func() (c state.Cluster, _ <-chan struct{}) {
				s.locked(func() { c = s.cluster })
				return c, nil
			},
			Has: func(_ context.Context, image string) (has bool, err error) {
				s.locked(func() { has, err = slices.Contains(s.tags, image) && s.down == nil, s.down })
				return has, err
			},
			Tags: func(context.Context) (tags []string, err error) {
				s.locked(func() { tags, err = slices.Clone(s.tags), s.down })
				return tags, err
			},
			Remove: func(_ context.Context, image string) (err error) {
				s.locked(func() {
					if err = errors.Join(s.down, s.inUse); err == nil {
						s.tags = slices.DeleteFunc(s.tags, func(tag string) bool { return tag == image })
					}
				})
				return err
			},
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() { done <- follow.Watch(ctx, replicatest.New(t), s.NewStep()) }()
		test(s)
		cancel()
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("the loop has returned %v", err)
		}
	})
}

func (s *store) locked(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

// rehearse notes and pulls the image of a job. The database's image is pulled too.
func (s *store) rehearse(image string) {
	o := orderOf(image)
	s.Note(s.t.Context(), o)
	s.locked(func() {
		s.tags = append(s.tags, image, o.Database.Container.Image)
		slices.Sort(s.tags)
		s.tags = slices.Compact(s.tags)
	})
}

func (s *store) wantAfter(d time.Duration, tags ...string) {
	s.t.Helper()
	synctest.Sleep(d)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !slices.Equal(s.tags, tags) {
		s.t.Errorf("after %s, the images are %q, want %q", d, s.tags, tags)
	}
}

func TestImagesExpireAfterTheirLastRehearsal(t *testing.T) {
	withStore(t, []string{"migrate:own"}, func(s *store) {
		s.rehearse("migrate:own")
		s.rehearse("migrate:2")
		s.rehearse("migrate:3")
		s.wantAfter(imageLifetime-time.Hour, "migrate:2", "migrate:3", "migrate:own", "sha256:1")
		s.rehearse("migrate:3")
		s.wantAfter(time.Hour, "migrate:3", "migrate:own", "sha256:1")
		s.wantAfter(imageLifetime-time.Hour, "migrate:own")
	})
}

func TestDeployedImagesStay(t *testing.T) {
	withStore(t, nil, func(s *store) {
		s.rehearse("migrate:2")
		s.locked(func() {
			s.cluster.Spec.Services = map[string]state.Service{
				"db": {Container: state.Container{Image: "sha256:1"}}, "migrate": {Container: state.Container{Image: "sha256:2", Named: "migrate:2"}},
			}
		})
		s.wantAfter(2*imageLifetime, "migrate:2", "sha256:1")
	})
}

func TestUploadsExpireWithoutARehearsal(t *testing.T) {
	const upload, similar = "app:rehearsal-0123456789ab", "app:rehearsal-notes"
	withStore(t, []string{upload, similar}, func(s *store) {
		s.wantAfter(imageLifetime, upload, similar)
		s.wantAfter(time.Hour, similar)
	})
}

func TestRemovalOfAnImageIsRetried(t *testing.T) {
	withStore(t, []string{"sha256:1"}, func(s *store) {
		s.rehearse("migrate:2")
		s.locked(func() { s.inUse = errors.New("in use") })
		s.wantAfter(2*imageLifetime, "migrate:2", "sha256:1")
		s.locked(func() { s.inUse = nil })
		s.wantAfter(time.Hour, "sha256:1")
		// An operator's later pull of the same name is not a rehearsal's.
		s.locked(func() { s.tags = []string{"migrate:2"} })
		s.wantAfter(2*imageLifetime, "migrate:2")
	})
}

func TestImageOfUnknownOriginStays(t *testing.T) {
	withStore(t, []string{"migrate:own", "sha256:1"}, func(s *store) {
		s.locked(func() { s.down = errors.New("the engine is down") })
		s.rehearse("migrate:own")
		s.locked(func() { s.down = nil })
		s.wantAfter(2*imageLifetime, "migrate:own", "sha256:1")
	})
}

func TestRehearsalLeavesNoTagForALaterDeploy(t *testing.T) {
	withStore(t, []string{"migrate:own", "sha256:1"}, func(s *store) {
		s.Pin = func(_ context.Context, image string) (string, error) {
			pinned := image + "-0123456789ab"
			s.locked(func() { s.tags = append(s.tags, pinned) })
			return pinned, nil
		}
		for _, image := range []string{"migrate:own", "migrate:2"} {
			s.rehearse(image)
			s.Untag(s.t.Context(), orderOf(image))
		}
		s.wantAfter(0, "migrate:own", "sha256:1", "migrate:2-0123456789ab")
		s.wantAfter(imageLifetime, "migrate:own", "sha256:1")
	})
}
