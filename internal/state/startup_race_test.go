package state_test

import (
	"fmt"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
	"github.com/supervisord/supervisord/lbconfig"
)

func TestOneLostRaceFailsNoRelease(t *testing.T) {
	type scene struct {
		*statetest.Scene
		fail state.Fail
	}
	start := func() *scene {
		s := &scene{Scene: statetest.New()}
		s.Web.Ingress = &lbconfig.Ingress{Port: 80}
		s.Retain(state.Release{Revision: 1})
		s.Web.Hash = "2"
		s.Rollout = state.Rollout{Revision: 2, Good: 1, Began: s.Time, Services: []string{"web"}}
		for _, i := range []*state.Instance{&s.Web1, &s.Web2} {
			i.Revision, i.Phase, i.PlacedAt, i.PhaseAt = "2", state.Starting, s.Time, s.Time
		}
		s.fail = state.Fail{ID: s.Web1.ID, Reason: "exited with code 1", Exited: true}
		return s
	}
	check := statetest.Rules(t, start, func(s *scene) string {
		c, err := s.Apply(s.fail)
		return fmt.Sprint(c.Rollout.Failed["web"], " ", err)
	})
	const forgiven, counted = "0 <nil>", "1 <nil>"
	check("it exits while another starts", forgiven)
	check("a worker exits soon after its start", forgiven, func(s *scene) { s.Web.Ingress, s.Web1.Phase = nil, state.Ready })
	check("a site exits after it has served", counted, func(s *scene) { s.Web1.Phase = state.Ready })
	check("nothing else is new", counted, func(s *scene) { s.Web2.Revision = "1" })
	check("it misses its timeout", counted, func(s *scene) { s.fail.Exited = false })
	check("it runs out of memory", counted, func(s *scene) { s.fail.OutOfMemory = true })
	check("it exits again", counted, func(s *scene) {
		s.Failures = s.Failures.Put("web", state.FailureStreak{Service: "web", Count: 1, Last: s.Time})
	})
}
