package state_test

import (
	"flag"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

var writeSetLog = flag.Bool("write-set-log", false, "write testdata/v25-sets, which must never change again")

// setScript commits the steps of a project with two databases and a site.
type setScript struct {
	commit func(...state.Command)
	c      *state.Cluster
}

func (s setScript) task(service string) state.Task {
	t, _ := s.c.Tasks.Get(service)
	return t
}

func (s setScript) deploy() {
	spec := state.Spec{Hash: "1", Project: "acme", Services: map[string]state.Service{"web": {Name: "web", Hash: "1", Replicas: 1}}}
	for name, engine := range map[string]string{"db": "postgres", "cache": "redis"} {
		spec.Services[name] = state.Service{
			Name: name, Hash: "1", Replicas: 1, Stateful: true, Database: &state.Database{Engine: engine},
			Backup: &state.Backup{Engine: engine, To: []string{"/backups"}},
		}
	}
	host := state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: stateformat.Sets}
	s.commit(state.CreateCluster{ID: "c1"}, host, state.SetSpec{Spec: spec, By: "root"}, state.FinishRollout{Revision: 1})
}

// backUp backs up both stores. Only the backups of the given stores succeed.
func (s setScript) backUp(succeeding ...string) {
	s.commit(state.BeginSet{Service: "db", Tasks: []state.BeginTask{
		{Kind: state.TaskBackup, Service: "cache", Host: "a"}, {Kind: state.TaskBackup, Service: "db", Host: "a"},
	}})
	for _, name := range []string{"cache", "db"} {
		cmd := state.FinishTask{ID: s.task(name).ID, Service: name, Error: "the disk is full"}
		if slices.Contains(succeeding, name) {
			cmd.Error, cmd.Record = "", &state.BackupRecord{Engine: s.c.Spec.BackupOf(name).Engine, Copies: []string{"/backups"}}
		}
		s.commit(cmd)
	}
}

// load starts the restore of the newest set, and loads the given stores.
func (s setScript) load(stores ...string) {
	begin := state.BeginSet{Service: "db"}
	for _, r := range s.c.BackupSets()[0].Backups {
		begin.Tasks = append(begin.Tasks, state.BeginTask{Kind: state.TaskRestore, Service: r.Service, Host: "a", Backup: r.Backup, Once: true})
	}
	s.commit(begin)
	for _, name := range stores {
		s.commit(state.ReportLoaded{Task: s.task(name).ID, Service: name, InServer: true})
	}
}

// swap restores the newest set, and ends the swap of the database with a failure or "".
func (s setScript) swap(failure string) {
	s.load("cache", "db")
	s.commit(state.StopWriters{Task: s.task("db").ID, Service: "db"})
	s.commit(state.CommitSwap{Task: s.task("db").ID, Service: "db"})
	s.commit(state.FinishTask{ID: s.task("db").ID, Service: "db", Error: failure})
	s.commit(state.FinishTask{ID: s.task("cache").ID, Service: "cache"})
}

func newSetScript(t *testing.T) (setScript, *log) {
	l := &log{Cluster: state.New(), now: epoch}
	s := setScript{func(cmds ...state.Command) { t.Helper(); l.must(t, cmds...) }, &l.Cluster}
	s.deploy()
	s.backUp("cache", "db")
	return s, l
}

func TestOnlyCompleteBackupsFormASet(t *testing.T) {
	if *writeSetLog {
		keepOldLog(t, filepath.Join("testdata", "v25-sets"), func(commit func(...state.Command), c *state.Cluster) {
			s := setScript{commit, c}
			s.deploy()
			s.backUp("cache", "db")
			s.load("db")
			commit(state.CancelTask{ID: s.task("db").ID, Service: "db", By: "root"})
			s.swap("the server has crashed")
			s.load("cache", "db")
			commit(state.StopWriters{Task: s.task("db").ID, Service: "db"})
		})
	}
	s, l := newSetScript(t)
	first := l.BackupSets()
	s.backUp("db")
	if sets := l.BackupSets(); len(sets) != 1 || len(sets[0].Backups) != 2 || sets[0].ID != first[0].ID || !state.IsSet(sets[0].ID) {
		t.Errorf("after one of two backups has failed, the sets are %+v", sets)
	}
}

func TestSetSwapsOnlyWithoutWriters(t *testing.T) {
	s, l := newSetScript(t)
	l.must(t, state.Place{Service: "web", Slot: 1, Host: "a", Revision: "1"})
	_, web, _ := l.Instances.First()
	s.load("db")
	stop, swap := state.StopWriters{Task: s.task("db").ID, Service: "db"}, state.CommitSwap{Task: s.task("db").ID, Service: "db"}
	l.refused(t, "is not loaded", stop)
	l.must(t, state.ReportLoaded{Task: s.task("cache").ID, Service: "cache"})
	l.refused(t, "have not stopped", swap)
	l.must(t, stop)
	l.refused(t, "have not stopped", swap)
	l.refused(t, "is being restored", state.Place{Service: "web", Slot: 2, Host: "a", Revision: "1"})
	if left := l.WritersOf(s.task("db")); len(left) != 1 || left[0].ID != web.ID {
		t.Errorf("the writers are %+v", left)
	}
	l.must(t, state.CancelTask{ID: s.task("cache").ID, Service: "cache", By: "root"})
	if l.Tasks.Len() > 0 {
		t.Errorf("after the cancellation, %+v is left", s.task("db"))
	}
	l.must(t, state.Place{Service: "web", Slot: 2, Host: "a", Revision: "1"})
}

func TestFailedLoadEndsItsSet(t *testing.T) {
	s, l := newSetScript(t)
	s.load("cache")
	loaded := s.task("cache")
	l.must(t, state.FinishTask{ID: s.task("db").ID, Service: "db", Error: "the disk is full"})
	if r, _ := l.TaskResultOf(loaded.ID); !strings.Contains(r.Error, "nothing was changed") || r.Committed {
		t.Errorf("the other store has the result %+v", r)
	}
}

func TestFailedSwapKeepsWritersStopped(t *testing.T) {
	s, l := newSetScript(t)
	isStopped := func(service string) bool {
		scale, _ := l.Scales.Get(service)
		return scale.Stopped()
	}
	if s.swap("the server has crashed"); !isStopped("web") || isStopped("db") || !l.AwaitsCompleteRestore() {
		t.Errorf("after a failed swap, web is stopped: %t, and db: %t", isStopped("web"), isStopped("db"))
	}
	if s.swap(""); isStopped("web") || l.AwaitsCompleteRestore() {
		t.Error("web stays stopped after a complete restore")
	}
}

func TestOnlyDatabasesAndServersOfOthersRunDuringASet(t *testing.T) {
	c := state.New()
	stateful := func(name, image string, environment ...string) state.Service {
		return state.Service{Name: name, Stateful: true, Container: state.Container{Image: image, Environment: environment}}
	}
	c.Spec.Services = map[string]state.Service{
		"db":     {Name: "db", Stateful: true, Database: &state.Database{Engine: "postgres"}},
		"web":    {Name: "web", Container: state.Container{Image: "app", Environment: []string{"URLS=amqp://broker,http://api,http://search"}}},
		"broker": stateful("broker", "rabbitmq"),
		"worker": stateful("worker", "worker", "DATABASE_URL_FILE=/run/secrets/url"),
		"api":    stateful("api", "app"),
		"search": stateful("search", "search", "SOURCE=db:5432"),
	}
	for name := range c.Spec.Services {
		if got := c.IsWriter(name, []string{"db"}); got != (name != "db" && name != "broker") {
			t.Errorf("%s is a writer: %t", name, got)
		}
	}
}
