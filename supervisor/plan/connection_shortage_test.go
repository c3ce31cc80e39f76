package plan

import (
	"testing"

	"github.com/supervisord/supervisord/supervisor/internal/statetest"
	"github.com/supervisord/supervisord/supervisor/state"
)

func TestFailedReleaseNamesAShortageOfConnections(t *testing.T) {
	type scene struct {
		*statetest.Scene
		usage ConnectionUsage
	}
	start := func() *scene {
		s := &scene{statetest.New(), ConnectionUsage{Database: "db", Limit: 20, PerInstance: map[string]int{"web": 8}}}
		s.Retain(state.Release{Revision: 1})
		s.Rollout = state.Rollout{Revision: 2, Good: 1, Services: []string{"web"}}
		return s
	}
	check := statetest.Rules(t, start, func(s *scene) string {
		r := round{draft: &draft{View: View{Cluster: s.Build(), Connections: []ConnectionUsage{s.usage}}}}
		return r.connectionShortage(s.Web)
	})
	check("the pools fill the database", "db has 4 of its 20 connections free, and an additional instance needs 8: set deploy.update_config.order")
	check("another pool fits", "", func(s *scene) { s.usage.Limit = 24 })
	check("the service stops first", "", func(s *scene) { s.Web.Update.StopFirst = true })
	check("the service is no client", "", func(s *scene) { s.usage.PerInstance, s.usage.Other = nil, 21 })
}
