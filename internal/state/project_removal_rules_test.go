package state_test

import (
	"fmt"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

func permanent(s *scene) { s.Side.Expire = 0 }

func withVolumes(s *scene) { s.Side.Removal.Volumes = true }

// removalWaitsForC makes host c the last one to confirm the removal of the side project.
func removalWaitsForC(s *scene) {
	s.Web1 = state.Instance{}
	s.Side.Removal = state.ProjectRemoval{Index: 90, Confirmed: []string{"a", "b"}}
}

func removalRules(t *testing.T, cmd state.Command, changes ...func(*scene)) func(string, string, ...func(*scene)) {
	start := statetest.With(statetest.New, (*scene).Preview)
	return statetest.Rules(t, statetest.With(start, changes...), resultOf(cmd, func(c state.Cluster) string {
		p, exists := c.Projects.Get("pr")
		h, _ := c.Hosts.Get("c")
		text := fmt.Sprintf("exists=%t removal=%d leftovers=%d", exists, p.Removal.Index, len(h.Leftovers))
		for _, l := range h.Leftovers {
			text += fmt.Sprint(" volumes=", len(l.Storage))
		}
		return text
	}))
}

func TestProjectIsRemovedOnceAndOnlyOnRequest(t *testing.T) {
	expect := removalRules(t, state.RemoveProject{Project: "pr", Expired: true}, func(s *scene) { s.Side.Expires = s.Time })
	expect("an expired preview", "removal=101")
	expect("it has become permanent", "not due", permanent)
	expect("it is being removed", "not due", removalWaitsForC)

	expect = removalRules(t, state.RemoveProject{Project: "pr"})
	expect("no such project", "not found", func(s *scene) { s.Side = state.Project{} })
	expect("a repeated request", "removal=90", removalWaitsForC)

	expect = removalRules(t, state.RemoveProject{Project: "pr", Volumes: true}, removalWaitsForC)
	expect("now with volumes", "removal=101")
	expect("again with volumes", "removal=90", withVolumes)
}

func TestProjectIsForgottenOnlyWithAllOfItsData(t *testing.T) {
	expect := removalRules(t, state.ConfirmRemoval{Project: "pr", Host: "c", Index: 90}, permanent, removalWaitsForC)
	expect("nothing is left", "exists=false")
	expect("a backup is left", "exists=true", func(s *scene) { s.Older = state.BackupRecord{ID: "1", Service: "pr.web"} })
	expect("a volume may be left", "exists=true", func(s *scene) {
		spec := state.Spec{Volumes: map[string]state.Volume{"data": {Name: "data"}}}
		s.Side.Releases = s.Side.Releases.Put(state.ReleaseKey(1), state.Release{Spec: spec})
	})
	expect("the host has confirmed", "not waiting", func(s *scene) { s.Side.Removal.Confirmed = []string{"c"} })
	expect("the removal is done", "not waiting", func(s *scene) { s.Side.Removal.Done = true })
	expect("a task runs there", "still has", func(s *scene) { s.Task = state.Task{Service: "pr.web", Host: "c"} })
	expect("a task reads from there", "still has", func(s *scene) { s.Task = state.Task{Service: "pr.web", Source: "c"} })
	expect("the host has other leftovers", "leftovers=2", func(s *scene) {
		s.C.Leftovers = []state.Leftover{{Project: "pr", Index: 80}, {Project: "other", Index: 90}}
	})
}

func TestLostHostLaterDeletesOnlyItsOwnAnonymousVolumes(t *testing.T) {
	expect := removalRules(t, state.LoseHost{Name: "c"}, removalWaitsForC, withVolumes)
	has := func(v state.Storage) func(*scene) { return func(s *scene) { s.Storage = s.Storage.Put(v.Key(), v) } }
	expect("its own", "volumes=1", has(state.Storage{Service: "pr.web", Host: "c", Anonymous: true}))
	expect("a named volume", "volumes=0", has(state.Storage{Service: "pr.web", Host: "c"}))
	expect("another host's", "volumes=0", has(state.Storage{Service: "pr.web", Host: "a", Anonymous: true}))
	expect("the main project's", "volumes=0", has(state.Storage{Service: "pr.1", Host: "c", Anonymous: true}))
}

func TestHostWithAProjectsDataLeavesOnlyIfTheDataIsBeingDeleted(t *testing.T) {
	expect := removalRules(t, state.RemoveHost{Name: "c"}, permanent, removalWaitsForC, func(s *scene) {
		s.Homes = s.Homes.Put("pr.web", state.Home{Service: "pr.web", Host: "c"})
	})
	expect("with volumes", "exists=false", withVolumes)
	expect("without volumes", "holds the data")
}
