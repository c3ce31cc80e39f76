package state_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

// secondRelease returns a cluster in which revision 2 has changed web and a migration, after the backup db-1.
func secondRelease() *scene {
	s := statetest.New()
	s.DB.Backup = &state.Backup{Engine: "postgres"}
	s.Older = s.Backup(1, time.Hour)
	for revision := uint64(1); revision <= 2; revision++ {
		s.Web.Hash = fmt.Sprint(revision)
		s.Spec.Services["migrate"] = state.Service{Name: "migrate", Hash: s.Web.Hash, Replicas: 1, Job: &state.Job{}}
		s.Retain(state.Release{Revision: revision, State: state.ReleaseHealthy, Migration: state.MigrationDone})
	}
	return s
}

func releaseIs(revision uint64, status state.ReleaseState) func(*scene) {
	return func(s *scene) { s.Amend(revision, func(r *state.Release) { r.State = status }) }
}

func migrationIs(revision uint64, status state.MigrationState) func(*scene) {
	return func(s *scene) { s.Amend(revision, func(r *state.Release) { r.Migration = status }) }
}

func rollingOut(s *scene) { s.Rollout = state.Rollout{Revision: 2, Good: 1, Began: s.Ago(time.Minute)} }

func rolloutPaused(s *scene) { s.Rollout.Paused = true }

func restorePending(s *scene) { s.Rollout.Restores = []state.Restore{{Service: "db", Backup: "db-1"}} }

func rolloutAfter(cmd state.Command) func(*scene) string {
	return resultOf(cmd, func(c state.Cluster) string {
		ro := c.Rollout
		text := fmt.Sprintf("restores=%d paused=%t good=%d back=%t services=%v failed=%d",
			len(ro.Restores), ro.Paused, ro.Good, ro.Back, ro.Services, len(ro.Failed))
		for r := range c.Releases.Values() {
			text += fmt.Sprintf(" %d:%s/%s", r.Revision, r.State, r.Migration)
		}
		return text
	})
}

func TestRollbackNeedsItsRevisionAndItsBackups(t *testing.T) {
	data := &state.RollbackData{Backups: []string{"db-1"}}
	for want, cmd := range map[string]state.RollBack{
		"is active, not 3":     {Revision: 3, To: 1},
		"no longer retained":   {Revision: 2, To: 9},
		"already active":       {Revision: 2, To: 2},
		"requires an operator": {Revision: 2, To: 1, Failed: true, Data: data},
		"and a backup":         {Revision: 2, To: 1, Data: &state.RollbackData{}},
	} {
		if got := rejection(cmd)(secondRelease()); !strings.Contains(got, want) {
			t.Errorf("%+v: got %q, want %q", cmd, got, want)
		}
	}

	expect := statetest.Rules(t, secondRelease, rolloutAfter(state.RollBack{Revision: 2, To: 1, Data: data}))
	expect("the later migration is undone", "2:healthy/undone 3:rolling/done")
	expect("it was incomplete", "2:healthy/incomplete", migrationIs(2, state.MigrationIncomplete))
	expect("an earlier migration stays", "0:/done", func(s *scene) {
		s.Amend(0, func(r *state.Release) { r.Migration = state.MigrationDone })
	})
	expect("the target's migration is incomplete", "lacks its migration", migrationIs(1, state.MigrationIncomplete))
	expect("the backup has the undone migration", "restores=1", migrationIs(1, state.MigrationUndone))
	expect("the backup is gone", "not found", func(s *scene) { s.Older = state.BackupRecord{} })
	expect("the backup is being pruned", "not found", taskRuns(state.TaskPrune), func(s *scene) { s.Task.Backups = []string{"db-1"} })
	expect("another backup is being pruned", "restores=1", taskRuns(state.TaskPrune))
	expect("the target cannot restore it", "no x-backup", func(s *scene) { s.Older.Service = "web" })
}

func TestRollbackKeepsAGoodRevisionToReturnTo(t *testing.T) {
	expect := statetest.Rules(t, secondRelease, rolloutAfter(state.RollBack{Revision: 2, To: 1}))
	expect("a healthy target", "good=1")
	expect("a failed target", "good=2", releaseIs(1, state.ReleaseFailed))
	expect("a failed target among older hosts", "good=1", releaseIs(1, state.ReleaseFailed), hostFormat(stateformat.DataFacts-1))
	expect("a paused release", "2:superseded", releaseIs(2, state.ReleasePaused))
	expect("a service returns to its good definition", "web]", rollingOut)
	expect("a service was being replaced", "services=[db", rollingOut, func(s *scene) { s.Rollout.Services = []string{"db"} })
	expect("a service differs only from the good revision", "services=[db", rollingOut, func(s *scene) {
		s.Rollout.Good = 9
		s.Amend(9, func(r *state.Release) { r.Revision = 9 })
	})

	expect = statetest.Rules(t, secondRelease, rolloutAfter(state.RollBack{Revision: 2, To: 1, Failed: true}))
	expect("an automatic rollback runs no migration", "back=true", rollingOut, migrationIs(1, state.MigrationUndone))
}

func TestOnlyTheCurrentRolloutEndsOrFails(t *testing.T) {
	expect := statetest.Rules(t, secondRelease, rejection(state.FinishRollout{Revision: 2}))
	expect("a later rollout", "not being rolled out", func(s *scene) { s.Rollout.Revision = 3 })
	expect("a restore is pending", "not been restored", rollingOut, restorePending)

	expect = statetest.Rules(t, secondRelease, rejection(state.PauseRollout{}))
	expect("no rollout", "not being rolled out")

	expect = statetest.Rules(t, secondRelease, rejection(state.PauseRollout{Revision: 2}))
	expect("it is paused", "refused", rollingOut, rolloutPaused)

	replacing := statetest.With(secondRelease, rollingOut, func(s *scene) {
		s.Rollout.Services = []string{"web"}
		s.Web1.Revision = "2"
	})
	expect = statetest.Rules(t, replacing, rolloutAfter(state.Fail{ID: "web-1.1"}))
	expect("a new instance fails", "failed=1")
	expect("it fails in a pause", "failed=0", rolloutPaused)
	expect("another service fails", "failed=0", func(s *scene) { s.Rollout.Services = []string{"db"} })

	expect = statetest.Rules(t, replacing, rolloutAfter(state.Fail{ID: "web-1.1", NameTaken: true}))
	expect("its name is taken", "failed=0")
}

func TestRollbackCountsOnlyItsOwnRestore(t *testing.T) {
	restoring := statetest.With(secondRelease, rollingOut, restorePending, taskRuns(state.TaskRestore), func(s *scene) {
		s.Task.Backup = "db-1"
	})
	expect := statetest.Rules(t, restoring, rolloutAfter(state.FinishTask{ID: "db.90", Service: "db"}))
	early := func(s *scene) { s.Task.Began = s.Ago(time.Hour) }
	other := func(s *scene) { s.Task.Backup = "db-2" }
	shared := func(s *scene) {
		s.Task.Storage = s.DB.Container.Mounts
		s.Web.Container.Mounts = s.DB.Container.Mounts
	}
	expect("its restore", "restores=0 paused=false")
	expect("its restore in a pause", "restores=0", rolloutPaused)
	expect("the service is judged again", "services=[db]")
	expect("it is judged already", "services=[db]", func(s *scene) { s.Rollout.Services = []string{"db"} })
	expect("another service has the storage", "services=[db web]", shared)
	expect("a job has the storage", "services=[db]", shared, func(s *scene) { s.Web.Job = &state.Job{} })
	expect("from before the rollback", "restores=1", early)
	expect("into a file", "restores=1 paused=false", func(s *scene) { s.Task.To = "file:/dump" })
	expect("a part", "restores=1 paused=true", func(s *scene) { s.Task.Only = "orders" })
	expect("another backup", "restores=1 paused=true", other)
	expect("another backup before the rollback", "paused=false", other, early)
	expect("another service", "restores=1 paused=false", func(s *scene) { s.Rollout.Restores[0].Service = "web" })
	expect("from another service", "paused=true", func(s *scene) {
		s.Rollout.Restores[0].Service = "web"
		s.Task.To = "service:web"
	})

	expect = statetest.Rules(t, restoring, rolloutAfter(state.FinishTask{ID: "db.90", Service: "db", Error: "no space"}))
	expect("another restore fails", "paused=false", other)
}

func TestOldestReleaseAndItsImageStayWhileTheyAreNeeded(t *testing.T) {
	tenReleases := statetest.With(statetest.New, func(s *scene) {
		s.DB.Container.Image = "db:1"
		for revision := uint64(1); revision <= 10; revision++ {
			s.Web.Hash = fmt.Sprint(revision)
			s.Web.Container.Image = "web:" + s.Web.Hash
			s.Retain(state.Release{Revision: revision, State: state.ReleaseHealthy})
		}
	})
	retired := func(c state.Cluster) string { return fmt.Sprint(c.Retired) }
	expect := statetest.Rules(t, tenReleases, resultOf(state.RollBack{Revision: 10, To: 9}, retired))
	job := func(s *scene) { s.Web1.Role = state.RoleJob }
	expect("nothing needs it", "[web:1]")
	expect("the image is listed already", "[web:1]", func(s *scene) { s.Retired = []string{"web:1"} })
	expect("it is the last good one", "[web:2]", releaseIs(9, state.ReleaseFailed), func(s *scene) {
		s.Rollout = state.Rollout{Revision: 10, Good: 1}
	})
	expect("it was loaded under a name", "[sha256:1 app:1]", func(s *scene) {
		s.Amend(1, func(r *state.Release) { r.Spec.Services["web"] = loadedImage("") })
	})
	expect("its job runs", "[web:2]", job)
	expect("its job is done", "[web:1]", job, func(s *scene) { s.Web1.Phase = state.Done })
}

// loadedImage returns a service whose image is from no registry.
func loadedImage(project string) state.Service {
	return state.Service{Project: project, Container: state.Container{Image: "sha256:1", Named: "app:1"}}
}

func TestSideProjectRetiresTheSameImagesAsOlderHosts(t *testing.T) {
	start := statetest.With(statetest.New, (*scene).Preview, removalWaitsForC, func(s *scene) {
		spec := state.Spec{Services: map[string]state.Service{"pr.web": loadedImage("pr"), "pr.unbuilt": {}}}
		s.Side.Releases = s.Side.Releases.Put(state.ReleaseKey(1), state.Release{Spec: spec})
		s.Side.Spec = state.Spec{}
		s.DB.Container.Image = "db:1"
		s.Web.Container.Image = "web:1"
	})
	retired := func(c state.Cluster) string { return fmt.Sprint(c.Retired) }
	expect := statetest.Rules(t, start, resultOf(state.ConfirmRemoval{Project: "pr", Host: "c", Index: 90}, retired))
	expect("current hosts", "[sha256:1]")
	expect("an older host", "[sha256:1 app:1]", hostFormat(stateformat.Maintenance-1))
}

func TestOnlyANewServiceOfTheMainProjectWaitsForAdoption(t *testing.T) {
	start := statetest.With(secondRelease, func(s *scene) {
		s.A.Foreign = []state.Foreign{{Container: "1", Service: "migrate"}, {Container: "2", Service: "pr.web"}}
	})
	waiting := func(c state.Cluster) string {
		return fmt.Sprintf("%d waiting, side changes: %t", c.Adoptions.Len(), c.ProjectChanges > 0)
	}
	expect := statetest.Rules(t, start, resultOf(state.RollBack{Revision: 2, To: 1}, waiting))
	expect("a new service", "1 waiting", func(s *scene) { delete(s.Spec.Services, "migrate") })
	expect("a known service", "0 waiting")

	expect = statetest.Rules(t, start, resultOf(state.InProject{Project: "pr", Command: state.RollBack{Revision: 2, To: 1}}, waiting))
	expect("a side project", "0 waiting, side changes: true", (*scene).Preview, func(s *scene) {
		s.Side.Releases = s.Side.Releases.Put(state.ReleaseKey(1), state.Release{Revision: 1, Spec: s.Side.Spec})
		s.Side.Spec = state.Spec{Revision: 2}
		s.Spec.Project = "shop"
		s.Web1 = state.Instance{}
	})
}
