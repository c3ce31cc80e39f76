package plan

import (
	"fmt"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

func webParks(s *scene) { s.Web.Parking = &state.Parking{For: time.Hour} }

// parkedOnC returns a cluster in which Web1 is parked.
func parkedOnC() *scene {
	s := healthyScene()
	webParks(s)
	s.Web1.Role = state.RoleSpare
	s.Web1.Phase = state.Parked
	return s
}

func TestOnlyAnIdleHealthyInstanceIsParked(t *testing.T) {
	expect := statetest.Rules(t, statetest.With(healthyScene, webParks), func(s *scene) string {
		return fmt.Sprint(s.round().mayPark(s.Web, s.Web1))
	})
	expect("idle and healthy", "true")
	expect("only spares are parked", "true", func(s *scene) { s.Web.Parking = &state.Parking{Spares: 1} })
	expect("no spare is missing", "false", func(s *scene) { s.Web.Parking.For = 0 })
	expect("the spare is already starting", "false", func(s *scene) {
		s.Web.Parking = &state.Parking{Spares: 1}
		s.Web2.Role = state.RoleSpare
		s.Web2.Phase = state.Starting
	})
	expect("stateful", "false", func(s *scene) { s.Web.Stateful = true })
	expect("starting", "false", func(s *scene) { s.Web1.Phase = state.Starting })
	expect("working on a job", "false", func(s *scene) { s.view.Work = map[string]Work{s.Web1.ID: {Jobs: 1}} })
	expect("adopted", "false", func(s *scene) { s.Web1.Adopted.Name = "shop-web-1" })
	expect("unhealthy", "false", func(s *scene) { s.Web1.Unhealthy = "timeout" })
	expect("its host is being drained", "false", func(s *scene) { s.C.Draining = true })
	expect("a restart is waiting", "false", func(s *scene) { s.WebScale.Restart = &state.Restart{State: state.RestartRolling} })
}

func TestParkedInstanceIsUselessIfItMustNotServe(t *testing.T) {
	expect := statetest.Rules(t, parkedOnC, func(s *scene) string { return s.round().uselessParked(s.Web, s.Web1) })
	restarted := func(s *scene) { s.WebScale.Restart = &state.Restart{Began: s.Time} }
	sharesData := func(s *scene) {
		s.Web.Container.Mounts = []state.Mount{{Type: "volume", Source: "data", Target: "/data", ReadOnly: true}}
	}
	onA := func(s *scene) { s.Web1.Host = "a" }
	expect("usable", "")
	expect("no parking", "turned off", func(s *scene) { s.Web.Parking = nil })
	expect("stateful", "turned off", func(s *scene) { s.Web.Stateful = true })
	expect("scaled to zero", "zero", func(s *scene) { s.WebScale.Desired = 0 })
	expect("asleep", "", func(s *scene) { s.WebScale.Asleep = true })
	expect("outdated", "definition changed", func(s *scene) { s.Web.Hash = "2" })
	expect("placed before a restart", "restarted", restarted)
	expect("placed after a restart", "", restarted, func(s *scene) { s.Web1.PlacedAt = s.Time })
	expect("away from its data", "storage is on a", sharesData)
	expect("with its data on a draining host", "", sharesData, onA, drainA)
	expect("a draining host", "drained", onA, drainA)
	expect("a removed host", "drained", func(s *scene) { s.C = state.Host{} })
	expect("a lost host", "lost", onA, loseA)
	expect("a loopback address", "cannot reach", func(s *scene) { s.Web1.Address = "127.0.0.1:8000" })
	expect("a constraint", "does not meet", func(s *scene) { s.Web.Placement.Constraints = []state.Constraint{{Label: "disk", Value: "ssd"}} })
}

func TestInstanceResumesOnlyOnAHostThatCanRunIt(t *testing.T) {
	resumes := func(observe func(Rooms)) func(*scene) string {
		return func(s *scene) string {
			r := s.round()
			observe(r.free)
			return fmt.Sprint(r.unpark(s.Web))
		}
	}
	onePerHost := func(s *scene) { s.Web.Placement.MaxPerHost = 1 }
	expect := statetest.Rules(t, parkedOnC, resumes(func(Rooms) {}))
	expect("usable", "true")
	expect("unreachable", "false", func(s *scene) { s.Web1.Address = "127.0.0.1:8000" })
	expect("below the host's limit", "true", onePerHost)
	expect("at the host's limit", "false", onePerHost, func(s *scene) { s.Web2.Host = "c" })

	expect = statetest.Rules(t, parkedOnC, resumes(func(free Rooms) { free["c"].NoEngine = "timeout" }))
	expect("Docker is down", "false")

	expect = statetest.Rules(t, parkedOnC, resumes(func(free Rooms) { free["c"].Full = true }))
	expect("its host has no free CPU", "false")
	expect("another host has no free CPU", "true", func(s *scene) { s.Web1.Host = "b" })
	expect("no other host could run it", "true", loseA, loseB)
}

func TestPreviewEvictsNoParkedInstanceOfProduction(t *testing.T) {
	s := healthyScene()
	s.Preview()
	s.Web2.Role = state.RoleSpare
	s.Web2.Phase = state.Parked
	for service, want := range map[string]int{"db": 1, "pr.web": 0} {
		if got := len(parkedOn(s.Build().For(service), "a")); got != want {
			t.Errorf("%s may evict %d instances, want %d", service, got, want)
		}
	}
}
