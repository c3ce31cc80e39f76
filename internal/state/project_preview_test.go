package state_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// withStoredPreview returns a cluster whose preview pr-1 has a migration, and its data on host a. Host b has a format.
func withStoredPreview(t *testing.T, format int) poolLog {
	l, b := newOlderPoolLog(t), poolRegistration("b", "b")
	l.accept(poolRegistration("a", "a"))
	b.Format = format
	s := sideSpec("pr-1", "1")
	s.Services["pr-1.migrate"] = state.Service{Name: "pr-1.migrate", Project: "pr-1", Hash: "m", Replicas: 1, Job: &state.Job{}}
	l.accept(b, deploySide(l.Cluster, s, time.Hour))
	l.startSide("pr-1")
	l.accept(state.Place{Service: "pr-1.migrate", Slot: 1, Host: "b", Revision: "m"})
	l.accept(state.Complete{ID: state.InstanceID("pr-1.migrate", 1, l.Index)})
	return l
}

func TestPreviewDoesNotBlockAHostsRemoval(t *testing.T) {
	for _, lost := range []bool{false, true} {
		l := withStoredPreview(t, state.Format)
		if lost {
			l.accept(state.LoseHost{Name: "a"})
		}
		if advice := l.RecoverCommand("a"); strings.Contains(advice, "--empty") {
			t.Errorf("the advice for a preview gives up the data of other projects: %s", advice)
		}
		l.accept(state.RemoveHost{Name: "a"})
		if l.Homes.Len()+l.Storage.Len() != 0 || l.Completed("pr-1.migrate") {
			t.Errorf("lost=%t: the preview does not start over with its migration", lost)
		}
	}
	withStoredPreview(t, stateformat.DataFacts).reject(state.RemoveHost{Name: "a"}, "holds the data")
}

func TestPreviewsNameIsReusedWhileItsHostIsLost(t *testing.T) {
	removeOnB := func(l poolLog) {
		l.accept(state.RemoveProject{Project: "pr-1"})
		for _, i := range l.OnHost("b") {
			l.accept(state.Drain{ID: i.ID}, state.Gone{ID: i.ID})
		}
		l.accept(l.confirmRemoval("pr-1", "b"))
	}
	l := withStoredPreview(t, state.Format)
	removeOnB(l)
	late := l.confirmRemoval("pr-1", "a")
	l.reject(deploySide(l.Cluster, sideSpec("pr-1", "2"), time.Hour), "is being removed")
	if l.accept(state.LoseHost{Name: "a"}); l.Projects.Len()+l.Instances.Len()+l.Homes.Len() != 0 {
		t.Fatal("the removal waits for a lost host")
	}
	l.accept(deploySide(l.Cluster, sideSpec("pr-1", "2"), time.Hour))
	removeOnB(l)
	l.accept(deploySide(l.Cluster, sideSpec("pr-1", "3"), time.Hour), state.HostReturned{Name: "a"})
	place := state.Place{Service: "pr-1.web", Slot: 1, Host: "a", Revision: "3"}
	l.reject(place, "has yet to delete")
	l.reject(state.BeginTask{Kind: state.TaskMove, Service: "pr-1.web", Host: "a"}, "has yet to delete")
	l.accept(late, place)

	older := withStoredPreview(t, stateformat.DataFacts)
	older.accept(state.LoseHost{Name: "a"})
	removeOnB(older)
	older.reject(deploySide(older.Cluster, sideSpec("pr-1", "2"), time.Hour), "is being removed")
}

func TestRemovalOfAPermanentProjectWaitsForALostHost(t *testing.T) {
	l := newPoolLog(t)
	l.accept(poolRegistration("b", "b"), deploySide(l.Cluster, sideSpec("staging", "1"), 0))
	l.accept(state.LoseHost{Name: "a"}, state.RemoveProject{Project: "staging", Volumes: true})
	l.accept(l.confirmRemoval("staging", "b"))
	l.reject(deploySide(l.Cluster, sideSpec("staging", "2"), 0), "is being removed")
}

func TestRestoreIntoAPreviewRunsItsMigrationsAgain(t *testing.T) {
	for name, tc := range map[string]struct {
		format      int
		to, failure string
		again       bool
	}{
		"replaced":      {format: state.Format, to: "service:pr-1.web", again: true},
		"failed":        {format: state.Format, to: "service:pr-1.web", failure: "no space left"},
		"a copy":        {format: state.Format, to: "database:look"},
		"an older host": {format: stateformat.DataFacts, to: "service:pr-1.web"},
	} {
		l := withStoredPreview(t, tc.format)
		from := state.RestoreOptions{From: "/backups", Trust: true}
		l.accept(state.BeginTask{Kind: state.TaskRestore, Service: "pr-1.web", Host: "a", Backup: "db-1", To: tc.to, RestoreOptions: from})
		task, _ := l.Tasks.Get("pr-1.web")
		l.accept(state.FinishTask{ID: task.ID, Service: task.Service, Error: tc.failure})
		result, _ := l.TaskResultOf(task.ID)
		if l.Completed("pr-1.migrate") == tc.again || slices.Contains(result.Jobs, "pr-1.migrate") != tc.again {
			t.Errorf("%s: the result has the jobs %q, want a new run: %t", name, result.Jobs, tc.again)
		}
	}
}

func TestSideProjectDoesNotBlockARebuild(t *testing.T) {
	l := poolLog{&log{Cluster: state.New(), now: epoch}, t}
	l.accept(state.CreateCluster{ID: "c1"}, poolRegistration("a", "a"), deploySide(l.Cluster, sideSpec("blog", "1"), 0))
	l.startSide("blog")
	rebuild := state.BeginRebuild{Location: "/backups"}
	l.accept(rebuild, l.revise(spec("1")), state.FinishRebuild{})
	l.reject(rebuild, "only a new cluster")
}

func TestRemovalRetiresAPlainTagOnlyIfARegistryHasIt(t *testing.T) {
	const pinned, plain = "acme/web:1.5-0123456789ab", "acme/web:1.5"
	for digest, want := range map[string][]string{"": {pinned}, "sha256:0123": {pinned, plain}} {
		l := newPoolLog(t)
		s := sideSpec("pr-1", "1", func(s *state.Service) {
			s.Container.Image, s.Container.Named, s.Container.Digest = pinned, plain, digest
		})
		l.accept(deploySide(l.Cluster, s, time.Hour), state.RemoveProject{Project: "pr-1"})
		if l.accept(l.confirmRemoval("pr-1", "a")); !slices.Equal(l.Retired, want) {
			t.Errorf("with the digest %q, %q are retired, want %q", digest, l.Retired, want)
		}
	}
}
