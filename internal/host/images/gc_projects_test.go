package images

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/state"
)

func TestImageThatIsDeployedDuringACleanupStays(t *testing.T) {
	c := state.Cluster{Retired: []string{"web:1", "web:2"}, Spec: state.Spec{Revision: 1}}
	current := fixedCluster{c}
	NewGC(&current, func(_ context.Context, image string) error {
		if image == "web:2" {
			t.Error("the active image was removed")
		}
		current.Spec.Services = map[string]state.Service{"web": {Container: state.Container{Image: "web:2"}}}
		return nil
	}, slog.New(slog.DiscardHandler)).clean(t.Context(), c)
}

func TestImageOfRecreatedPreviewIsRemovedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := replicatest.New(t, "a")
		r.Must(t, state.RegisterHost{Name: "a", Server: "a", Format: state.Format})
		var removals atomic.Int32
		gc := NewGC(r, func(context.Context, string) error { removals.Add(1); return nil }, slog.New(slog.DiscardHandler))
		// Run returns only the context's error.
		go func() { _ = gc.Run(t.Context()) }()
		web := state.Service{Name: "pr-1.web", Project: "pr-1", Hash: "h", Container: state.Container{Image: "web:1"}}
		spec := state.Spec{Project: "pr-1", Hash: "h", Services: map[string]state.Service{web.Name: web}}
		for want := int32(1); want <= 2; want++ {
			deploy := state.SetSpec{Spec: spec, By: "a test", Options: state.ProjectOptions{Expire: new(time.Hour)}}
			r.Must(t, state.InProject{Project: "pr-1", Command: deploy})
			synctest.Wait()
			r.Must(t, state.RemoveProject{Project: "pr-1"})
			c, _ := r.Current()
			p, _ := c.Projects.Get("pr-1")
			r.Must(t, state.ConfirmRemoval{Project: "pr-1", Host: "a", Index: p.Removal.Index})
			if synctest.Wait(); removals.Load() != want {
				t.Fatalf("the image was removed %d times, want %d", removals.Load(), want)
			}
		}
	})
}

func TestImagesOfRemovedProject(t *testing.T) {
	c := state.Cluster{
		ProjectChanges: 1,
		Retired:        []string{"docker.io/library/db:1", "pr-1.web:latest-aaaaaaaaaaaa", "my.app:latest-aaaaaaaaaaaa"},
		Spec: state.Spec{Revision: 1, Services: map[string]state.Service{
			"db":  {Container: state.Container{Image: "db:1"}},
			"app": {Container: state.Container{Image: "my.app:latest-bbbbbbbbbbbb"}},
		}},
	}
	var removed []string
	current := fixedCluster{c}
	NewGC(&current, func(_ context.Context, image string) error {
		removed = append(removed, image)
		return nil
	}, slog.New(slog.DiscardHandler)).clean(t.Context(), c)
	want := []string{"pr-1.web:latest-aaaaaaaaaaaa", "my.app:latest-aaaaaaaaaaaa", "pr-1.web:latest"}
	if !slices.Equal(removed, want) {
		t.Errorf("removed %q, want %q", removed, want)
	}
}
