package upkeep

import (
	"context"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

// scene is a cluster that accepts every proposal.
type scene struct {
	*statetest.Scene
	progress progress
	behind   bool
}

func (s *scene) Current() (state.Cluster, <-chan struct{})       { return s.Build(), nil }
func (s *scene) Propose(context.Context, ...state.Command) error { return nil }
func (s *scene) Connected() bool                                 { return !s.behind }

func TestHostDeletesOnlyWhatTheCurrentStateAwaits(t *testing.T) {
	removing := func() *scene {
		s := &scene{Scene: statetest.New()}
		s.Side = state.Project{Name: "pr", Removal: state.ProjectRemoval{Index: 90}}
		return s
	}
	expect := statetest.Rules(t, removing, func(s *scene) (deleted string) {
		step := func(_ context.Context, _ state.Cluster, p state.Project) error {
			deleted = p.Name
			return nil
		}
		r := Remover{Host: "c", Cluster: s, Services: func() ([]string, bool) { return nil, true }, Steps: []RemovalStep{step}}
		r.advance(t.Context(), key{"pr", 90}, &s.progress)
		return deleted
	})
	expect("it is awaited", "pr")
	expect("the name has a new project", "", func(s *scene) { s.Side.Removal = state.ProjectRemoval{} })
	expect("the host has confirmed", "", func(s *scene) { s.Side.Removal.Confirmed = []string{"c"} })
	expect("a backup runs", "", func(s *scene) { s.Task = state.Task{Service: "pr.db", Host: "c"} })
	expect("the host has fallen behind", "", func(s *scene) { s.behind = true })
	expect("a backoff", "", func(s *scene) { s.progress.retryAt = time.Now().Add(time.Hour) })
}
