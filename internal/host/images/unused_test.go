package images

import (
	"slices"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

func TestImagesThatAreNotRetiredUnderAnotherName(t *testing.T) {
	const build = "my.app:latest-aaaaaaaaaaaa"
	c := state.Cluster{
		Retired: []string{"web:latest", build},
		Spec:    state.Spec{Services: map[string]state.Service{"web": {Container: state.Container{Image: "web"}}}},
	}
	// Without side projects, the tag my.app:latest is the user's.
	if got := unused(c); !slices.Equal(got, []string{build}) {
		t.Errorf("got %q, want only %s", got, build)
	}
}
