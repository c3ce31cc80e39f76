package plan

import (
	"fmt"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

func TestInstanceStopsFirstIfItsPoolDoesNotFit(t *testing.T) {
	type scene struct {
		*statetest.Scene
		usage ConnectionUsage
	}
	start := func() *scene {
		s := &scene{statetest.New(), ConnectionUsage{Database: "db", Limit: 20, Open: 16, PerInstance: map[string]int{"web": 8}}}
		s.Retain(state.Release{Revision: 1, State: state.ReleaseHealthy})
		s.Web.Hash, s.Web.Container.Image = "2", "web:2"
		s.Retain(state.Release{Revision: 2, State: state.ReleaseRolling})
		s.Rollout = state.Rollout{Revision: 2, Good: 1, Began: s.Time, Services: []string{"web"}}
		return s
	}
	check := statetest.Rules(t, start, func(s *scene) string {
		var steps []string
		for _, st := range Round(View{Now: s.Time, Cluster: s.Build(), Connections: []ConnectionUsage{s.usage}}).Steps {
			if st.Pass == "replicas" {
				steps = append(steps, state.Kind(st.Command))
			}
		}
		return fmt.Sprint(steps)
	})
	check("the pools fill the database", "[drain]")
	check("the old instance still holds its connections", "[]", func(s *scene) { s.Web1.Phase = state.Draining })
	check("the old instance is gone", "[place]", func(s *scene) { s.Web1 = state.Instance{} })
	check("the last old instance still holds its connections", "[]", func(s *scene) { s.Web1.Revision, s.Web2.Phase = "2", state.Draining })
	check("the count of open connections is one short", "[drain]", func(s *scene) { s.usage.Open = 12 })
	check("the new instance is starting", "[]", func(s *scene) { s.Web1.Revision, s.Web1.Phase = "2", state.Starting })
	check("another pool fits", "[place]", func(s *scene) { s.usage.Limit = 24 })
	check("only one more pool fits", "[place]", func(s *scene) { s.usage.Limit, s.Web.Update.Parallelism = 24, 2 })
	check("the pools are below their peak", "[place]", func(s *scene) { s.usage.Open = 4 })
	check("the service is no client", "[place]", func(s *scene) { s.usage.PerInstance, s.usage.Other = nil, 21 })
}
