package plan_test

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// withUploads returns a cluster of two hosts in which app has a backup of the uploads that it
// shares with a worker on host a.
func withUploads(t *testing.T) (w *world, backup string, uploads []state.Mount) {
	uploads = []state.Mount{{Type: "volume", Source: "uploads", Target: "/uploads"}}
	app := state.Service{Name: "app", Hash: "v1", Replicas: 2, OneHost: true, Container: state.Container{Mounts: uploads}}
	worker := app
	worker.Name, worker.Replicas = "worker", 1
	app.Backup = &state.Backup{Engine: state.EngineFiles, To: []string{"s3://bucket"}}
	w = newWorld(t, app, worker, web("v1", 1))
	w.round()
	w.ready()
	w.must(state.RegisterHost{Name: "b", Address: "10.0.0.2", CPUs: 4, Memory: 8 << 30, Format: state.Format},
		state.BeginTask{Kind: state.TaskBackup, Service: "app", Host: "a"})
	task, _ := w.Tasks.Get("app")
	w.must(state.FinishTask{ID: task.ID, Service: "app", Record: &state.BackupRecord{Engine: state.EngineFiles, Copies: []string{"s3://bucket"}}})
	return w, task.Backup, uploads
}

func (w *world) vacate(backup string, storage []state.Mount) state.Task {
	w.must(state.BeginTask{Kind: state.TaskRestore, Service: "app", Host: "a", Backup: backup})
	task, _ := w.Tasks.Get("app")
	w.must(state.VacateStorage{Task: task.ID, Service: "app", Storage: storage})
	return task
}

func TestSwapStopsAndStartsAllUsersOfTheStorage(t *testing.T) {
	w, backup, uploads := withUploads(t)
	task := w.vacate(backup, uploads)
	pending := []string{"pending app: its data is being restored from " + backup, "pending worker: its data is being restored from " + backup}
	w.wants(w.round(), append([]string{"drain app-1 v1", "drain app-2 v1", "drain worker-1 v1"}, pending...)...)
	if left := plan.Occupants(w.Cluster, "a", uploads); len(left) != 3 {
		t.Errorf("%d instances occupy the storage while three are draining", len(left))
	}
	w.gone()
	w.wants(w.round(), pending...)
	w.must(state.FinishTask{ID: task.ID, Service: "app"})
	w.wants(w.round(), "place app-1 v1 on a", "place app-2 v1 on a", "place worker-1 v1 on a")
}

func TestSwapOnALostHostWaitsUntilItsServiceIsRecovered(t *testing.T) {
	w, backup, uploads := withUploads(t)
	swap := w.vacate(backup, uploads)
	w.must(state.LoseHost{Name: "a"})
	w.round()
	if task, _ := w.Tasks.Get("app"); task.ID != swap.ID {
		t.Fatal("the swap has ended although its outcome is unknown")
	}
	w.must(state.BeginTask{Kind: state.TaskRecover, Service: "app", Host: "b", Backup: backup})
	if result, _ := w.TaskResultOf(swap.ID); result.Error == "" {
		t.Error("the recovery has not failed the swap")
	}
}

func TestSharedStorageIsRecoveredByItsOwnerFirst(t *testing.T) {
	w, backup, _ := withUploads(t)
	w.must(state.RegisterHost{Name: "c", Address: "10.0.0.3", CPUs: 4, Memory: 8 << 30, Format: state.Format}, state.LoseHost{Name: "a"})
	if got := w.RecoverCommand("a"); got != "supervisord data recover --from a" {
		t.Errorf("the command is %q", got)
	}
	recovery := func(service, host, want string) {
		t.Helper()
		_, _, err := plan.TaskHost(w.Cluster, plan.TaskOrder{Kind: state.TaskRecover, Service: service, To: host, Empty: service == "worker"})
		if err == nil != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%s on %s: got %v, want %q", service, host, err, want)
		}
	}
	recovery("app", "b", "")
	w.must(state.BeginTask{Kind: state.TaskRecover, Service: "app", Host: "b", Backup: backup})
	recovery("worker", "b", "is in the backups of app")
	task, _ := w.Tasks.Get("app")
	w.must(state.FinishTask{ID: task.ID, Service: "app"})
	recovery("worker", "c", "shares volume uploads with app")
	recovery("worker", "b", "")
}

func TestFilesAreRestoredWithoutAReadyInstance(t *testing.T) {
	w, backup, _ := withUploads(t)
	w.each(state.Ready, func(id string) state.Command { return state.Fail{ID: id, Reason: "corrupt data"} })
	for to, want := range map[string]string{
		"": "", "volume:copy": "", "file:/tmp/x.tar": "",
		"database:copy": "expected volume:NAME", "volume:/etc": "expected volume:NAME", "service:web": "has no x-backup key", "service:none": "not found",
	} {
		_, host, err := plan.TaskHost(w.Cluster, plan.TaskOrder{Kind: state.TaskRestore, Backup: backup, To: to})
		if (want == "" && (err != nil || host != "a")) || (want != "" && (err == nil || !strings.Contains(err.Error(), want))) {
			t.Errorf("to %q: host %q, error %v, want %q", to, host, err, want)
		}
	}
}

func TestRestoreIntoAnotherServiceLeavesTheSourceRunning(t *testing.T) {
	service := func(name string) state.Service {
		s := state.Service{Name: name, Hash: "v1", Replicas: 1, OneHost: true}
		s.Container.Mounts = []state.Mount{{Type: "volume", Source: name, Target: "/data"}}
		s.Backup = &state.Backup{Engine: state.EngineFiles, To: []string{"s3://bucket"}}
		return s
	}
	source, into := service("db"), service("copy")
	w := newWorld(t, source, into)
	w.round()
	w.ready()
	w.must(state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "a"})
	backup := w.task().Backup
	w.finish("")
	w.must(state.BeginTask{Kind: state.TaskRestore, Service: "db", Host: "a", Backup: backup, To: "service:copy"})
	task := w.task()
	w.must(state.VacateStorage{Task: task.ID, Service: "db", Storage: into.Container.Mounts})
	w.wants(w.round(), "drain copy-1 v1", "pending copy: its data is being restored from "+backup)
	w.gone()
	w.finish("")
	w.wants(w.round(), "place copy-1 v1 on a")
	result, _ := w.TaskResultOf(task.ID)
	if got := strings.Join(plan.RestoredBy(w.Cluster, result), " "); got != "copy" {
		t.Errorf("the restore waits for %q, want copy", got)
	}
}
