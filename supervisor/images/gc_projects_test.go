package images

import (
	"context"
	"log/slog"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/supervisor/state"
)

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
	NewGC(nil, func(_ context.Context, image string) error {
		removed = append(removed, image)
		return nil
	}, slog.New(slog.DiscardHandler)).clean(t.Context(), c)
	want := []string{"pr-1.web:latest-aaaaaaaaaaaa", "my.app:latest-aaaaaaaaaaaa", "pr-1.web:latest"}
	if !slices.Equal(removed, want) {
		t.Errorf("removed %q, want %q", removed, want)
	}
}
