package plan_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// mounting returns a service with mounts that are given as SOURCE or SOURCE:ro.
func mounting(name string, sources ...string) state.Service {
	s := state.Service{Name: name, Hash: "v" + strings.Join(sources, ","), Replicas: 1}
	s.Container.Resources = state.Resources{CPULimit: 1, MemoryLimit: 1 << 30}
	for _, text := range sources {
		source, readOnly := strings.CutSuffix(text, ":ro")
		m := state.Mount{Type: "volume", Source: source, Target: "/in/" + strings.Trim(source, "/"), ReadOnly: readOnly}
		if strings.HasPrefix(source, "/") {
			m.Type = "bind"
		}
		s.Container.Mounts, s.Stateful = append(s.Container.Mounts, m), s.Stateful || !readOnly
	}
	return s
}

func withFileBackups(s state.Service) state.Service {
	s.Backup = &state.Backup{Engine: state.EngineFiles, To: []string{"s3://bucket"}}
	return s
}

func onlyOn(s state.Service, host string) state.Service {
	s.Placement.Constraints = []state.Constraint{{Label: "name", Value: host}}
	return s
}

func (w *world) registerThree(format int) {
	for _, name := range []string{"a", "b", "c"} {
		w.must(state.RegisterHost{Name: name, CPUs: 4, Memory: 8 << 30, Format: format, Labels: map[string]string{"name": name}})
	}
}

// placedOn returns a cluster of hosts a, b and c that has been upgraded since it placed the nth
// service on the nth of the hosts.
func placedOn(t *testing.T, hosts string, services ...state.Service) *world {
	w := newWorld(t)
	w.registerThree(8)
	w.spec(services...)
	for n, host := range strings.Fields(hosts) {
		w.must(state.Place{Service: services[n].Name, Slot: 1, Host: host, Revision: services[n].Hash})
	}
	w.runInstances()
	w.registerThree(state.Format)
	return w
}

// runInstances makes the new instances ready and records their storage.
func (w *world) runInstances() {
	w.ready()
	for i := range w.Instances.Values() {
		w.must(state.RecordStorage{ID: i.ID, Mounts: w.Spec.DataOf(i.Service)})
	}
}

// settledHosts plays rounds, and returns SERVICE@HOST for each instance that then exists.
func (w *world) settledHosts() string {
	for range 5 {
		w.round()
		w.runInstances()
		w.gone()
	}
	var all []string
	for i := range w.Instances.Values() {
		all = append(all, i.Service+"@"+i.Host)
	}
	return strings.Join(all, " ")
}

func (w *world) wantsHosts(want string) {
	w.t.Helper()
	if got := w.settledHosts(); got != want {
		w.t.Fatalf("the instances are %s, want %s", got, want)
	}
}

// tryRelease proposes a release in which all services may leave their storage.
func (w *world) tryRelease(services ...state.Service) error {
	cmd := state.SetSpec{Base: w.Spec.Revision, By: "test", Confirm: &state.Confirmation{}}
	cmd.Spec = state.Spec{Hash: fmt.Sprint(services), Services: map[string]state.Service{}}
	for _, s := range services {
		cmd.Spec.Services[s.Name], cmd.Confirm.Storage = s, append(cmd.Confirm.Storage, s.Name)
	}
	var errs []error
	w.Cluster, errs = state.Apply(w.Cluster, w.Index+1, state.Proposal{At: w.now, Commands: []state.Command{cmd}})
	return errs[0]
}

func (w *world) mustRelease(services ...state.Service) {
	w.t.Helper()
	if err := w.tryRelease(services...); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) wantsRefusal(o plan.TaskOrder, want string) {
	w.t.Helper()
	if _, _, err := plan.TaskHost(w.Cluster, o); (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
		w.t.Fatalf("%+v: got %v, want %q", o, err, want)
	}
}

// beginMove starts a move and lets its services stop.
func (w *world) beginMove(service, to string, join bool) state.Task {
	w.t.Helper()
	w.must(state.BeginTask{Kind: state.TaskMove, Service: service, Host: to, Join: join})
	task, _ := w.Tasks.Get(service)
	w.must(state.VacateService{Task: task.ID, Service: service})
	w.settledHosts()
	return task
}

func (w *world) finishTask(service string) {
	w.t.Helper()
	task, _ := w.Tasks.Get(service)
	w.must(state.FinishTask{ID: task.ID, Service: service, Record: &state.BackupRecord{Copies: []string{"s3://bucket"}}})
	if r, _ := w.TaskResultOf(task.ID); r.Error != "" {
		w.t.Fatal(r.Error)
	}
}

func (w *world) backUpOn(service, host string) {
	w.must(state.BeginTask{Kind: state.TaskBackup, Service: service, Host: host})
	w.finishTask(service)
}

func TestStorageGroupStartsOnOneHost(t *testing.T) {
	pool := mounting("web", "uploads")
	pool.Stateful, pool.OneHost, pool.Replicas = false, true, 2
	for name, tc := range map[string]struct {
		first, second state.Service
		want          string
	}{
		"writers":          {mounting("web", "uploads"), mounting("worker", "uploads"), "web@a worker@a"},
		"shared instances": {pool, mounting("worker", "uploads"), "web@a web@a worker@a"},
		"reader first":     {mounting("web", "uploads:ro"), mounting("worker", "uploads"), "web@a worker@a"},
		"reader last":      {mounting("web", "uploads"), mounting("worker", "uploads:ro"), "web@a worker@a"},
		"nested":           {mounting("web", "/srv/files"), mounting("worker", "/srv/files/thumbs"), "web@a worker@a"},
		"similar names":    {mounting("web", "/srv/files"), mounting("worker", "/srv/files2"), "web@a worker@b"},
		"only readers":     {mounting("web", "uploads:ro"), mounting("worker", "uploads:ro"), "web@a worker@b"},
		"monitoring agent": {mounting("web", "/var/lib/web"), mounting("worker", "/var/lib:ro"), "web@a worker@b"},
		"one copy each":    {onlyOn(mounting("web", "data"), "b"), onlyOn(mounting("worker", "data"), "c"), "web@b worker@c"},
	} {
		t.Run(name, func(t *testing.T) {
			placedOn(t, "", tc.first, tc.second).wantsHosts(tc.want)
			later := placedOn(t, "", tc.first)
			later.settledHosts()
			later.mustRelease(tc.first, tc.second)
			later.wantsHosts(tc.want)
		})
	}
	placedOn(t, "", mounting("web", "uploads"), onlyOn(mounting("worker", "uploads"), "c")).wantsHosts("web@c worker@c")
}

func TestNewMemberStartsWhereItsGroupAwaitsAdoption(t *testing.T) {
	w := placedOn(t, "", mounting("web", "uploads"), mounting("worker", "uploads"))
	w.Spec.Project = "shop"
	w.must(state.Survey{Host: "c", Project: "shop", Foreign: []state.Foreign{{Service: "web", Name: "shop-web-1"}}})
	w.wantsHosts("worker@c")
}

func TestSplitGroupIsReportedAndJoined(t *testing.T) {
	w := placedOn(t, "a b b", mounting("celery", "uploads"), mounting("front", "uploads:ro"), withFileBackups(mounting("web", "uploads")))
	w.wantsHosts("celery@a front@b web@b")
	if got := fmt.Sprint(w.SplitGroups()); got != "[{[{web b} {celery a}] []}]" {
		t.Errorf("the split groups are %s", got)
	}
	if got := w.Unprotected("celery"); !slices.Equal(got, []string{"volume uploads"}) {
		t.Errorf("the unprotected storage of celery is %q", got)
	}
	if got := w.HostFor(w.Spec.Services["front"]); got != "b" {
		t.Errorf("the next instance of front would read the copy on %s", got)
	}
	w.wantsRefusal(plan.TaskOrder{Kind: state.TaskMove, Service: "celery", To: "b"}, "web has its own copy of volume uploads")
	w.wantsRefusal(plan.TaskOrder{Kind: state.TaskMove, Service: "celery", To: "b", Join: true}, "")
	task := w.beginMove("celery", "b", true)
	w.wantsHosts("front@b web@b")
	if got := task.CopyOf(task.Transfer.Storage[0]).Source; got != "uploads_from_a" {
		t.Errorf("the files of celery are copied into %s", got)
	}
	w.finishTask("celery")
	w.wantsHosts("celery@b front@b web@b")
	if split, unprotected := w.SplitGroups(), w.Unprotected("celery"); len(split) > 0 || len(unprotected) > 0 {
		t.Errorf("after the join, %v is split and %q is unprotected", split, unprotected)
	}
}

func TestReaderOfSplitGroupKeepsItsCopy(t *testing.T) {
	w := placedOn(t, "a b b", mounting("celery", "uploads"), mounting("front", "uploads:ro"), mounting("web", "uploads"))
	w.must(state.LoseHost{Name: "a"}, state.Hold{Service: "front", Count: new(2)})
	w.wantsHosts("celery@a front@b front@b web@b")
}

func TestStrayReaderIsReplacedOnlyForAReason(t *testing.T) {
	front, files := mounting("front", "uploads:ro"), mounting("web", "uploads")
	changed := files
	changed.Hash = "v2"
	for name, tc := range map[string]struct {
		change func(w *world)
		want   string
	}{
		"upgrade":              {func(*world) {}, "front@b web@a"},
		"unrelated release":    {func(w *world) { w.mustRelease(front, files, onlyOn(mounting("mail"), "c")) }, "front@b mail@c web@a"},
		"release of its group": {func(w *world) { w.mustRelease(front, changed) }, "front@a web@a"},
		"drain of its host":    {func(w *world) { w.must(state.DrainHost{Name: "b"}) }, "front@a web@a"},
		"drain of both hosts":  {func(w *world) { w.must(state.DrainHost{Name: "a"}, state.DrainHost{Name: "b"}) }, "front@a web@a"},
	} {
		t.Run(name, func(t *testing.T) {
			w := placedOn(t, "b a", front, files)
			tc.change(w)
			w.wantsHosts(tc.want)
		})
	}
}

func TestServiceThatRegainsSharedStorageFollowsItsGroup(t *testing.T) {
	files, worker := mounting("web", "uploads"), mounting("worker", "uploads")
	w := placedOn(t, "a a", files, worker)
	w.mustRelease(files, mounting("worker"))
	w.settledHosts()
	w.beginMove("web", "c", false)
	w.finishTask("web")
	w.mustRelease(files, worker)
	w.wantsHosts("web@c worker@c")
}

func TestRollbackReturnsSplitGroupToItsCopies(t *testing.T) {
	files := mounting("web", "uploads")
	w := placedOn(t, "a b", files, mounting("worker", "uploads"))
	good := w.Spec.Revision
	w.mustRelease(files)
	w.must(state.RollBack{Revision: good + 1, To: good, Failed: true})
	w.wantsHosts("web@a worker@b")
	if len(w.SplitGroups()) != 1 {
		t.Error("the split is not reported")
	}
}

func TestReleaseCannotSplitAGroup(t *testing.T) {
	files, worker := mounting("web", "uploads"), mounting("worker", "cache", "uploads")
	t.Run("new mount", func(t *testing.T) {
		err := placedOn(t, "a b", files, mounting("worker", "cache")).tryRelease(files, worker)
		if err == nil || !strings.Contains(err.Error(), "data move worker --to a") {
			t.Errorf("got %v", err)
		}
	})
	t.Run("removed service returns", func(t *testing.T) {
		w := placedOn(t, "a b", files, mounting("worker", "cache"))
		w.mustRelease(files)
		w.settledHosts()
		if err := w.tryRelease(files, worker); err == nil || !strings.Contains(err.Error(), "data move web --to b") {
			t.Errorf("got %v", err)
		}
	})
	t.Run("automatic rollback", func(t *testing.T) {
		w := placedOn(t, "a a", files, worker)
		good := w.Spec.Revision
		w.mustRelease(files, mounting("worker", "cache"))
		w.beginMove("web", "b", false)
		w.finishTask("web")
		w.must(state.RollBack{Revision: good + 1, To: good, Failed: true})
		if split := w.SplitGroups(); len(split) > 0 || !w.Rollout.Paused {
			t.Errorf("%v is split, and the rollout is %+v", split, w.Rollout)
		}
	})
	t.Run("rollback to a revision without shared mounts", func(t *testing.T) {
		w := placedOn(t, "a b", files, worker)
		old, everywhere := w.Spec, worker
		everywhere.SharedMounts = []string{"uploads"}
		w.mustRelease(files, everywhere)
		if err := w.CheckGroups(old); err != nil {
			t.Error(err)
		}
	})
}

func TestMissingStorageIsNeitherMovedNorJoined(t *testing.T) {
	for hosts, order := range map[string]plan.TaskOrder{
		"a a": {Kind: state.TaskMove, Service: "worker", To: "b"},
		"a b": {Kind: state.TaskMove, Service: "worker", To: "a", Join: true},
	} {
		t.Run(hosts, func(t *testing.T) {
			w := placedOn(t, hosts, mounting("web", "/srv/files"), mounting("worker", "/srv/files"))
			key, _, _ := w.Storage.First()
			w.must(state.ReportStorage{Key: key, Missing: state.StorageAbsent})
			w.wantsRefusal(order, "/srv/files of web is missing on a")
		})
	}
}

func TestDirectoryOfRemovedServiceMayBeDeleted(t *testing.T) {
	outer := mounting("web", "/srv/files")
	w := placedOn(t, "a a", outer, mounting("worker", "/srv/files/thumbs"))
	if got := w.NeededStorage("a", outer); len(got) != 2 {
		t.Errorf("web needs %+v", got)
	}
	w.mustRelease(outer)
	if got := w.NeededStorage("a", outer); len(got) != 1 || got[0].Service != "web" {
		t.Errorf("without worker, web needs %+v", got)
	}
}

func TestCompleteFinalCopySurvivesTheLossOfItsSource(t *testing.T) {
	w := placedOn(t, "a a", mounting("web", "uploads"), mounting("worker", "uploads"))
	w.beginMove("web", "b", false)
	w.must(state.LoseHost{Name: "a"})
	w.round()
	w.finishTask("web")
	w.wantsHosts("web@b worker@b")
}

func TestMovedJobRunsWithoutItsFormerHost(t *testing.T) {
	for _, lostEarly := range []bool{false, true} {
		job := mounting("thumbs", "uploads")
		job.Job = &state.Job{Attempts: 1}
		w := placedOn(t, "", mounting("web", "uploads"))
		w.mustRelease(job, mounting("web", "uploads"))
		w.wantsHosts("thumbs@a web@a")
		id, _, _ := w.Instances.First()
		w.must(state.Complete{ID: id})
		w.beginMove("web", "b", false)
		if lostEarly {
			w.must(state.LoseHost{Name: "a"})
		}
		if w.finishTask("web"); !lostEarly {
			w.settledHosts()
			w.must(state.LoseHost{Name: "a"})
		}
		w.must(state.RunJob{Service: "thumbs", By: "test"})
		if said := w.round(); !slices.Contains(said, "place thumbs-1 vuploads on b") {
			t.Errorf("with the source lost during the move (%v), the round is %q", lostEarly, said)
		}
	}
}

func TestHostThatReturnsDuringRecoveryDoesNotRunOnSupersededStorage(t *testing.T) {
	database := mounting("worker", "uploads")
	database.Database = &state.Database{Engine: "redis"}
	for name, tc := range map[string]struct {
		worker state.Service
		want   string
	}{
		"only shared storage": {mounting("worker", "uploads"), "web@b worker@b"},
		"other storage too":   {mounting("worker", "uploads", "cache"), "web@b"},
		"its own backups":     {withFileBackups(mounting("worker", "uploads")), "web@b"},
		"a database":          {database, "web@b"},
	} {
		t.Run(name, func(t *testing.T) {
			w := placedOn(t, "a a", mounting("web", "uploads"), tc.worker)
			w.must(state.LoseHost{Name: "a"})
			w.must(state.BeginTask{Kind: state.TaskRecover, Service: "web", Host: "b", Empty: true})
			w.finishTask("web")
			w.must(state.HostReturned{Name: "a"})
			w.wantsHosts(tc.want)
			if split := w.SplitGroups(); (len(split) > 0) != (tc.want == "web@b") {
				t.Errorf("the split groups are %v", split)
			}
			if w.LeftBehind("worker") {
				w.must(state.BeginTask{Kind: state.TaskMove, Service: "worker", Host: "b", Join: true})
				w.finishTask("worker")
			}
			w.wantsHosts("web@b worker@b")
		})
	}
}

func TestGroupIsRecoveredOnAHostThatSuitsAllMembers(t *testing.T) {
	worker := mounting("worker", "uploads")
	worker.Placement.Constraints = []state.Constraint{{Label: "name", Value: "b", Not: true}}
	w := placedOn(t, "a a", withFileBackups(mounting("web", "uploads")), worker)
	w.backUpOn("web", "a")
	w.must(state.LoseHost{Name: "a"})
	if hosts, why := plan.RecoveryHosts(w.Cluster, "web", nil); !slices.Equal(hosts, []string{"c", "b"}) {
		t.Errorf("the hosts are %q (%s)", hosts, why)
	}
}

func TestBackupOfSplitGroupIsRecoveredAwayFromTheOtherCopy(t *testing.T) {
	for _, other := range []string{"/srv/files", "/srv/files/thumbs"} {
		t.Run(other, func(t *testing.T) {
			w := placedOn(t, "a b", withFileBackups(mounting("web", "/srv/files")), mounting("worker", other))
			w.backUpOn("web", "a")
			w.must(state.LoseHost{Name: "a"})
			if hosts, why := plan.RecoveryHosts(w.Cluster, "web", nil); !slices.Equal(hosts, []string{"c"}) {
				t.Errorf("the hosts are %q (%s)", hosts, why)
			}
		})
	}
}

func TestOuterDirectoryIsRecoveredFirst(t *testing.T) {
	w := placedOn(t, "a a", withFileBackups(mounting("thumbs", "/srv/files/thumbs")), withFileBackups(mounting("web", "/srv/files")))
	w.backUpOn("thumbs", "a")
	w.backUpOn("web", "a")
	w.must(state.LoseHost{Name: "a"})
	w.wantsRefusal(plan.TaskOrder{Kind: state.TaskRecover, Service: "thumbs", To: "b"}, "in the backups of web")
}

func TestRecoveryAcceptsFilesThatItDoesNotRestore(t *testing.T) {
	app := withFileBackups(mounting("web", "uploads", "/srv/data", "/mnt/nas"))
	app.Backup.Storage.Paths, app.SharedMounts = []string{"/in/uploads"}, []string{"/mnt/nas"}
	w := placedOn(t, "a a", mounting("db", "/srv/data/db"), app)
	w.must(state.LoseHost{Name: "a"})
	w.must(state.BeginTask{Kind: state.TaskRecover, Service: "db", Host: "b", Empty: true})
	w.finishTask("db")
	if got := plan.RecoveredStorage(w.Cluster, "web", "b"); len(got) != 1 || got[0].Source != "uploads" {
		t.Errorf("the recovery needs %+v to be empty", got)
	}
	w.must(state.BeginTask{Kind: state.TaskMove, Service: "db", Host: "c"})
	w.wantsRefusal(plan.TaskOrder{Kind: state.TaskRecover, Service: "web", To: "b", Empty: true}, "db, which is moving to c")
}

func TestStorageOutsideADumpCommandIsUnprotected(t *testing.T) {
	app := mounting("web", "db", "uploads")
	app.Backup = &state.Backup{Engine: state.EngineCommand, To: []string{"s3://bucket"}, Storage: state.StorageBackup{Paths: []string{"/in/db"}}}
	w := placedOn(t, "a", app)
	if got := w.Unprotected("web"); !slices.Equal(got, []string{"volume uploads"}) || w.ExposureOf("web") != state.ExposurePartialBackup {
		t.Errorf("%q is unprotected, and the exposure is %q", got, w.ExposureOf("web"))
	}
}
