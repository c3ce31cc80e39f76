package images

import (
	"context"
	"errors"
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/state"
)

func specWith(project, named, image string) state.Spec {
	s := state.Service{Name: "web", Project: project, Hash: image, Container: state.Container{Named: named, Image: image}}
	if project != "" {
		s.Name = state.Qualify(project, s.Name)
	}
	return state.Spec{Hash: image, Services: map[string]state.Service{s.Name: s}}
}

func TestSideProjectOwnsOnlyTagsThatItAloneResolves(t *testing.T) {
	for _, test := range []struct {
		named, image string
		want         bool
	}{
		{"shop:next", "shop:next-bbbbbbbbbbbb", true},
		{"shop:main", "shop:main-bbbbbbbbbbbb", false},
		{"library/shop:main", "library/shop:main-bbbbbbbbbbbb", false},
		{"shop:next-3f2a9c1b7d4e", "shop:next-bbbbbbbbbbbb", false},
		{"shop:next@sha256:01", "shop:next-bbbbbbbbbbbb", false},
		{"", "shop:next-bbbbbbbbbbbb", false},
	} {
		c := state.Cluster{Spec: specWith("", "shop:main", "shop:main-aaaaaaaaaaaa")}
		c.Projects = c.Projects.Put("staging", state.Project{Name: "staging", Spec: specWith("staging", test.named, test.image)})
		if got := deployedByOwners(c); got[test.image] != test.want || !got["shop:main-aaaaaaaaaaaa"] {
			t.Errorf("%+v: got %v", test, got)
		}
	}
}

type fakeEngine struct {
	down  atomic.Bool
	moves chan string
	// tagged is the ID of shop:main. The ID of any other image is its name.
	tagged string
}

func (e *fakeEngine) ImageID(_ context.Context, name string) (string, error) {
	if name == "shop:main" {
		return e.tagged, nil
	}
	return name, nil
}

func (e *fakeEngine) Tag(_ context.Context, image, name string) error {
	if e.down.Load() {
		return errors.New("the engine is down")
	}
	e.tagged = image
	e.moves <- name + " to " + image
	return nil
}

func TestTagMovesOnceAfterTheDeploy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const deployed, rehearsed = "shop:main-aaaaaaaaaaaa", "shop:main-3f2a9c1b7d4e"
		cluster, file := replicatest.New(t), filepath.Join(t.TempDir(), "fetched")
		engine := &fakeEngine{moves: make(chan string, 100)}
		start := func() *TagMover {
			return &TagMover{File: file, Engine: engine, Log: slog.New(slog.DiscardHandler)}
		}
		fetch := start().After(func(context.Context, string) error { return nil })
		if err := errors.Join(fetch(t.Context(), deployed+"@sha256:01"), fetch(t.Context(), rehearsed)); err != nil {
			t.Fatal(err)
		}
		// The daemon restarts before the deploy.
		go follow.WatchCurrent(t.Context(), cluster, start().NewStep(cluster))
		time.Sleep(time.Minute)
		if len(engine.moves) > 0 {
			t.Fatalf("a fetch has moved %s", <-engine.moves)
		}
		engine.down.Store(true)
		cluster.Must(t, state.SetSpec{Spec: specWith("", "shop:main", deployed)})
		time.Sleep(time.Minute)
		engine.down.Store(false)
		time.Sleep(time.Minute)
		if n := len(engine.moves); n != 1 || <-engine.moves != "shop:main to "+deployed {
			t.Errorf("got %d moves, want one to the deployed image", n)
		}
	})
}

func TestTagStaysOnAnImageThatWasBuiltAfterTheFetch(t *testing.T) {
	const earlier, fetched = "shop:main-aaaaaaaaaaaa", "shop:main-bbbbbbbbbbbb"
	for tagged, want := range map[string]string{"built": "built", "stale": fetched, earlier: fetched, "": fetched} {
		cluster, file := replicatest.New(t), filepath.Join(t.TempDir(), "fetched")
		engine := &fakeEngine{moves: make(chan string, 100), tagged: "stale"}
		start := func() *TagMover {
			return &TagMover{File: file, Engine: engine, Log: slog.New(slog.DiscardHandler), cluster: cluster}
		}
		if err := start().After(func(context.Context, string) error { return nil })(t.Context(), fetched); err != nil {
			t.Fatal(err)
		}
		engine.tagged = tagged
		cluster.Must(t, state.SetSpec{Spec: specWith("", "shop:main", earlier), By: "alice"})
		cluster.Must(t, state.SetSpec{Spec: specWith("", "shop:main", fetched), Base: 1, By: "alice"})
		start().settle(t.Context())
		if engine.tagged != want {
			t.Errorf("the tag went from %q to %q, want %q", tagged, engine.tagged, want)
		}
	}
}

// A side project that is deployed without --build gets the image that the tag names.
func TestTagOfABuildFollowsARollback(t *testing.T) {
	const good, broken = "shop:main-aaaaaaaaaaaa", "shop:main-bbbbbbbbbbbb"
	for name, tc := range map[string]struct{ named, tagged, want string }{
		"a build":                {"", broken, good},
		"no such tag":            {"", "", ""},
		"built by hand since":    {"", "built", "built"},
		"pulled from a registry": {"shop:main", broken, broken},
	} {
		synctest.Test(t, func(t *testing.T) {
			cluster := replicatest.New(t)
			deploy := func(image string, base uint64) {
				cluster.Must(t, state.SetSpec{Spec: specWith("", tc.named, image), Base: base, By: "alice"})
			}
			deploy(good, 0)
			deploy(broken, 1)
			engine := &fakeEngine{moves: make(chan string, 100), tagged: tc.tagged}
			m := &TagMover{File: filepath.Join(t.TempDir(), "fetched"), Engine: engine, Log: slog.New(slog.DiscardHandler)}
			go follow.WatchCurrent(t.Context(), cluster, m.NewStep(cluster))
			time.Sleep(time.Minute)
			deploy(good, 2)
			time.Sleep(time.Minute)
			m.mu.Lock()
			defer m.mu.Unlock()
			if engine.tagged != tc.want {
				t.Errorf("%s: the tag names %q, want %q", name, engine.tagged, tc.want)
			}
		})
	}
}
