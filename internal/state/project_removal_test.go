package state_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

func TestRemovalProtectsVolumesWithoutRecords(t *testing.T) {
	l := newPoolLog(t)
	global := sideSpec("staging", "1", func(s *state.Service) { s.Stateful, s.Global = false, true })
	l.accept(deploySide(l.Cluster, global, 0))
	id := l.startSide("staging")
	l.accept(state.RemoveProject{Project: "staging"}, state.Drain{ID: id}, state.Gone{ID: id})
	l.accept(l.confirmRemoval("staging", "a"))
	l.reject(deploySide(l.Cluster, global, time.Hour), "would delete its data")
	l.accept(state.RemoveProject{Project: "staging", Volumes: true})
	if l.accept(l.confirmRemoval("staging", "a")); l.Projects.Len() != 0 {
		t.Error("the project remains without its volumes")
	}
}

func TestRemovalIsNoRollbackTarget(t *testing.T) {
	l := newPoolLog(t)
	l.accept(deploySide(l.Cluster, sideSpec("staging", "1"), 0))
	id := l.startSide("staging")
	l.accept(state.RemoveProject{Project: "staging"}, state.Drain{ID: id}, state.Gone{ID: id})
	l.accept(l.confirmRemoval("staging", "a"))
	l.accept(deploySide(l.Cluster, sideSpec("staging", "2"), 0))
	if c := l.In("staging"); c.Rollout.Good != 0 || c.Releases.Len() != 1 {
		t.Errorf("the project has %d releases, and would roll back to revision %d", c.Releases.Len(), c.Rollout.Good)
	}
}

func TestRemovalWithVolumesRetainsNoHostOrAnonymousVolume(t *testing.T) {
	l := newPoolLog(t)
	l.accept(poolRegistration("b", "b"), deploySide(l.Cluster, sideSpec("staging", "1"), 0))
	l.startSide("staging")
	l.accept(state.LoseHost{Name: "a"})
	l.reject(state.RemoveHost{Name: "a"}, "holds the data")
	l.accept(state.RemoveProject{Project: "staging", Volumes: true})
	unrecorded := anonymous(1)
	if unrecorded.Target = "/uploads"; l.KeepsVolume("staging.web", "1", unrecorded) {
		t.Error("a volume that the removal cannot find outlives its container")
	}
	if l.accept(state.RemoveHost{Name: "a"}); l.Homes.Len() != 0 {
		t.Error("a home remains on the removed host")
	}
}
