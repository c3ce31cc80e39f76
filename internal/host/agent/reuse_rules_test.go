package agent

import (
	"fmt"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

// scene is a host that has returned with the container of an instance that failed with its loss.
type scene struct {
	*statetest.Scene
	container Container
}

func TestOnlyTheSameRunningContainerIsKeptForReuse(t *testing.T) {
	returned := func() *scene {
		s := &scene{Scene: statetest.New(), container: Container{ID: "web-1", Running: true}}
		s.Web1.Phase = state.Failed
		s.Web1.Reusable = true
		return s
	}
	expect := statetest.Rules(t, returned, func(s *scene) string {
		_, _, kept := diffReusable(s.Build(), Local{Now: s.Time}, Op{Instance: s.Web1, Container: s.container})
		return fmt.Sprint(kept)
	})
	lost := func(s *scene) { s.C.Lost = s.Time }
	expect("it runs", "true")
	expect("it is paused", "false", func(s *scene) { s.container.Paused = true })
	expect("another container", "false", func(s *scene) { s.container.ID = "other" })
	expect("it is outdated", "false", func(s *scene) { s.Web.Hash = "2" })
	expect("the host still counts as lost", "true", lost)
	expect("it has failed for another reason", "false", lost, func(s *scene) { s.Web1.Reusable = false })
}
