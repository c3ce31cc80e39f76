package plan

import (
	"fmt"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
	"github.com/supervisord/supervisord/lbconfig"
)

// afterDeploy returns a cluster in which revision 2 has changed web, after the backup db-1.
func afterDeploy() *scene {
	s := healthyScene()
	s.DB.Backup = &state.Backup{Engine: "postgres"}
	s.Older = s.Backup(1, time.Minute)
	s.Older.Before = 2
	s.Retain(state.Release{Revision: 1, State: state.ReleaseHealthy, Backups: map[string]string{"db": "db-1"}})
	s.Web.Hash = "2"
	s.Retain(state.Release{Revision: 2, State: state.ReleaseHealthy})
	return s
}

func rollbackTo(revision uint64, withData bool) func(*scene) string {
	return func(s *scene) string {
		p, err := ChooseRollback(s.Build(), revision, withData, s.Time)
		if err != nil {
			return err.Error()
		}
		return fmt.Sprintf("to %d with %v, %d warnings", p.Command.To, p.Command.Data, len(p.Warnings))
	}
}

func retained(releases ...state.Release) func(*scene) {
	return func(s *scene) {
		for _, r := range releases {
			s.Retain(r)
		}
	}
}

func TestDefaultRollbackSkipsFailedRevisions(t *testing.T) {
	failed := func(revision uint64) state.Release {
		return state.Release{Revision: revision, State: state.ReleaseFailed}
	}
	for _, withData := range []bool{false, true} {
		expect := statetest.Rules(t, afterDeploy, rollbackTo(0, withData))
		expect("two failures", "to 1", retained(failed(2), failed(3)))
		expect("the first revision", "no healthy revision", func(s *scene) {
			s.Spec.Revision = 1
			s.Spec.Hash = "1"
		})
	}

	expect := statetest.Rules(t, afterDeploy, rollbackTo(0, false))
	expect("an untried definition is already active", "to 1", func(s *scene) {
		s.Amend(1, func(r *state.Release) { r.Untried = []string{"db"} })
	})

	third := func(back uint64, withData bool) state.Release {
		return state.Release{Revision: 3, State: state.ReleaseHealthy, Back: back, WithData: withData, Backups: map[string]string{"db": "db-2"}}
	}
	secondBackup := func(s *scene) {
		s.Newer = s.Backup(2, time.Second)
		s.Newer.Before = 4
	}
	expect = statetest.Rules(t, statetest.With(afterDeploy, secondBackup), rollbackTo(0, true))
	expect("only the code of a failure was reverted", "several backups", retained(failed(2), third(1, false), failed(4)))
	expect("its data was reverted too", "to 3", retained(failed(2), third(1, true), failed(4)))
	expect("an attempt was abandoned", "to 1", retained(
		state.Release{Revision: 3, State: state.ReleaseFailed, Back: 1, WithData: true}, state.Release{Revision: 4, Back: 2}))
	expect("a deploy has repaired it", "to 3", retained(failed(2), third(0, false), failed(4)))
	expect("a healthy revision was reverted", "several backups", retained(third(1, false), failed(4)))
}

func TestRollbackWithDataNeedsTheRevisionsOwnBackup(t *testing.T) {
	expect := statetest.Rules(t, afterDeploy, rollbackTo(1, true))
	unrecorded := func(s *scene) { s.Amend(1, func(r *state.Release) { r.Backups = nil }) }
	local := func(s *scene) {
		s.Older.Copies = []string{"/backups"}
		s.Older.Host = "c"
	}
	lost := func(s *scene) { s.C.Lost = s.Time }
	// Revision 2 changes no service, and the backup is from after it.
	later := func(s *scene) {
		s.Web.Hash = "1"
		s.Older.Before = 3
		s.Retain(state.Release{Revision: 2})
	}
	third := retained(state.Release{Revision: 3})
	expect("it exists", "[db-1]")
	expect("the revision is gone", "not found", func(s *scene) { s.Releases = s.Releases.Delete(state.ReleaseKey(1)) })
	expect("the revision is active", "already active", func(s *scene) { s.Spec.Revision = 1 })
	expect("an incomplete migration", "did not complete", func(s *scene) {
		s.Amend(1, func(r *state.Release) { r.Migration = state.MigrationIncomplete })
	})
	expect("it is pruned", "no backup was taken", func(s *scene) { s.Older = state.BackupRecord{} })
	expect("it is damaged", "no backup was taken", func(s *scene) { s.Older.Damaged = "bad checksum" })
	expect("its files are absent", "s3://backups", func(s *scene) {
		s.Older.Copies = nil
		s.Older.Absent = map[string]string{"s3://backups": ""}
	})
	expect("it is on another host", "[db-1]", local, func(s *scene) { s.Spec.Backup.S3Endpoint = "http://127.0.0.1:1" })
	expect("it is on a lost host", "host c", local, lost)
	expect("the service has no home", "[db-1]", local, func(s *scene) { s.Home = state.Home{} })
	expect("a release without changes came between", "[db-1]", unrecorded, later, third)
	expect("a restore came between", "no backup was taken", unrecorded, later, retained(state.Release{Revision: 2, WithData: true}), third)
	expect("it is from a deploy that never came", "no backup was taken", unrecorded, later)
	expect("the last of two attempts", "[db-10]", unrecorded, func(s *scene) {
		s.Older.ID = "db-9"
		s.Newer = s.Older
		s.Newer.ID = "db-10"
	})
	expect("only another project's backup was slow", "no backup was taken", unrecorded, func(s *scene) {
		s.Preview()
		s.Older.Ended = s.Ago(2 * time.Hour)
		s.Newer = state.BackupRecord{ID: "1", Service: "pr.web", Before: 2, Began: s.Ago(5 * time.Hour), Ended: s.Time}
		s.Retain(state.Release{Revision: 2, At: s.Time})
	})
	expect("a lost host runs the replaced code", "1 warnings", lost, func(s *scene) { s.Web1.Revision = "2" })
	expect("a lost host runs the target's code", "0 warnings", lost)
}

// restoreIsDue makes a rollback wait for the restore of db-1.
func restoreIsDue(s *scene) {
	s.Web.Hash = "1"
	s.Rollout = state.Rollout{Revision: 2, Back: true, Began: s.Time, Restores: []state.Restore{{Service: "db", Backup: "db-1"}}}
}

func outdatedWeb(s *scene) { s.Web1.Revision = "2" }

func TestRollbackRestoresOnlyOnceNoReplacedCodeCanWrite(t *testing.T) {
	expect := statetest.Rules(t, statetest.With(afterDeploy, restoreIsDue), func(s *scene) string {
		return s.round().beginRestore(s.Rollout.Restores[0])
	})
	running := func(s *scene) {
		s.StartTask(state.TaskRestore, "a")
		s.Task.Backup = "db-1"
	}
	test := func(s *scene) { s.Task.Kind = state.TaskRestoreTest }
	expect("nothing is in the way", "")
	expect("it is running", "", running)
	expect("another backup is being restored", "(db.90)", running, func(s *scene) { s.Task.Backup = "db-2" })
	expect("a restore into a file", "(db.90)", running, func(s *scene) { s.Task.To = "file:/dump" })
	expect("an operator's restore test", "(db.90)", running, test)
	expect("a scheduled restore test", "", running, test, func(s *scene) { s.Task.By = "schedule" })
	expect("a migration", "migrate-1 is still running", func(s *scene) { s.Migrate() })
	expect("replaced code", "web-1 still runs", outdatedWeb)
	expect("an adopted container", "", outdatedWeb, func(s *scene) { s.Web1.Adopted.Name = "shop-web-1" })
	expect("a lost host", "", outdatedWeb, func(s *scene) { s.C.Lost = s.Time })
	expect("an outdated standby", "", func(s *scene) { s.Standby.Revision = "2" })
}

func TestRollbackStopsReplacedCodeOnlyIfItIsStuck(t *testing.T) {
	// An unhealthy site has no clients to keep until the swap.
	unhealthySite := func(s *scene) { s.Web.Ingress, s.Web1.Unhealthy = &lbconfig.Ingress{}, "status 500" }
	expect := statetest.Rules(t, statetest.With(afterDeploy, restoreIsDue, outdatedWeb, unhealthySite), stepsOf(func(r *round, _ state.Service) {
		r.stopForRestore(outdatedWriters(r.Cluster))
	}))
	stuck := func(s *scene) { s.Rollout.Began = s.Ago(time.Hour) }
	starting := func(s *scene) { s.Web1.Phase = state.Starting }
	stateful := func(s *scene) { s.Web.Stateful = true }
	removed := func(s *scene) { s.Web1.Service = "removed" }
	waits := func(s *scene) { s.Progress = s.Progress.Put("web", state.Progress{Stage: state.StageDependencies}) }
	failedDependency := func(s *scene) {
		s.Web.DependsOn = []state.Dependency{{Service: "db"}}
		s.Rollout.Failed = map[string]int{"db": 1}
	}
	expect("it advances", "")
	expect("a worker whose successor is coming", "", func(s *scene) { s.Web.Ingress = nil })
	expect("a stop-first worker", "Drain", func(s *scene) { s.Web.Ingress, s.Web.Update.StopFirst = nil, true })
	expect("it is stuck", "Drain", stuck)
	expect("parked", "Drain", stuck, func(s *scene) {
		s.Web1.Phase = state.Parked
		s.Web1.Role = state.RoleSpare
	})
	expect("a job", "", stuck, func(s *scene) { s.Web1.Role = state.RoleJob })
	expect("a database", "", stuck, func(s *scene) { s.Web.Database = &state.Database{} })
	expect("a database with only a backup", "", stuck, func(s *scene) { s.Web.Backup = s.DB.Backup })
	expect("it starts", "Drain", stuck, starting)
	expect("it has data", "Drain", stuck, stateful)
	expect("it starts on its data", "", stuck, starting, stateful)
	expect("a removed service", "Drain", removed)
	expect("a removed service that may still be used", "", removed, stuck, func(s *scene) { s.Primary.Revision = "2" })
	expect("it waits for a dependency", "", waits)
	expect("it waits for a failed dependency", "Drain", waits, failedDependency)
	expect("it no longer waits for a failed dependency", "", failedDependency)
}
