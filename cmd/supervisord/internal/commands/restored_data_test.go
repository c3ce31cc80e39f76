package commands

import (
	"bytes"
	"context"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// migratedShop is a cluster whose backup is from before its last migration. It completes each task immediately.
type migratedShop struct {
	*apitest.Backend
	t              *testing.T
	socket, backup string
	// afterTask runs when a task has finished. It may be nil.
	afterTask func()
}

func newMigratedShop(t *testing.T) *migratedShop {
	s := &migratedShop{Backend: apitest.Example(), t: t}
	c, _ := s.Current()
	alpha, _ := c.Hosts.Get("alpha")
	s.Must(state.RegisterHost{Name: alpha.Name, Server: alpha.Server, CPUs: 64, Memory: 64 << 30, Format: state.Format})
	s.Must(state.RegisterHost{Name: "old", CPUs: 1, Memory: 1 << 30, Format: state.Format})
	s.deploy("1")
	startInstance(s.Backend, "db", "old")
	c, _ = s.Current()
	s.Must(state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "old", Before: c.Spec.Revision + 1})
	c, _ = s.Current()
	task, _ := c.Tasks.Get("db")
	s.backup = task.Backup
	record := &state.BackupRecord{Engine: "postgres", Copies: []string{"s3://bucket"}, Began: s.Now(), Ended: s.Now()}
	s.Must(state.FinishTask{ID: task.ID, Service: "db", Record: record})
	s.deploy("2")
	s.socket = serveTasks(t, s.Backend, s)
	return s
}

func (s *migratedShop) deploy(version string) {
	c, _ := s.Current()
	spec := state.Spec{Hash: "shop" + version, Project: c.Spec.Project, Services: map[string]state.Service{
		"db":      {Name: "db", Hash: "1", Replicas: 1, Stateful: true, Backup: &state.Backup{Engine: "postgres", To: []string{"s3://bucket"}}},
		"migrate": {Name: "migrate", Hash: version, Replicas: 1, Job: &state.Job{}},
	}}
	s.Must(state.SetSpec{Spec: spec, Base: c.Spec.Revision, By: "root", BackedUp: true})
	s.Must(state.Complete{ID: s.placeMigration()})
	s.Must(state.FinishRollout{Revision: c.Spec.Revision + 1})
}

func (s *migratedShop) placeMigration() (id string) {
	c, _ := s.Current()
	s.Must(state.Place{Service: "migrate", Slot: c.Instances.Len() + 1, Host: "alpha", Revision: c.Spec.Services["migrate"].Hash})
	c, _ = s.Current()
	for i := range c.Of("migrate") {
		if i.Active() {
			id = i.ID
		}
	}
	return id
}

func (s *migratedShop) BeginTask(ctx context.Context, o api.TaskOrder) (state.Task, error) {
	begin := state.BeginTask{Kind: o.Kind, Service: "db", Host: "alpha", Backup: s.backup}
	if o.Kind == state.TaskRestore {
		begin.To = o.To
	}
	s.Must(begin)
	c, _ := s.Current()
	task, _ := c.Tasks.Get("db")
	err := s.Propose(ctx, state.FinishTask{ID: task.ID, Service: "db"})
	if s.afterTask != nil {
		s.afterTask()
	}
	return task, err
}

func (s *migratedShop) runs(args string, input io.Reader, code int, want ...string) {
	s.t.Helper()
	var out bytes.Buffer
	got := Program{
		Args: strings.Fields(args), Environ: []string{"SUPERVISORD_SOCKET=" + s.socket}, Stdin: input, Stdout: &out, Stderr: &out,
	}.Run(s.t.Context())
	for _, text := range want {
		if got != code || !strings.Contains(strings.Join(strings.Fields(out.String()), " "), text) {
			s.t.Errorf("%s exited with %d, want %d and %q:\n%s", args, got, code, text, &out)
		}
	}
}

func TestRestoreOfOlderSchema(t *testing.T) {
	t.Parallel()
	s := newMigratedShop(t)
	advice := []string{"data of db lacks", "supervisord run-job migrate", "supervisord rollback 2"}
	s.runs("backup list", nil, 0, "REVISION MIGRATIONS", " 2 migrate@2 ")
	s.runs("backup restore -y "+s.backup, nil, 1, advice...)
	s.runs("status", nil, 0, advice...)
}

func TestRestoreAtNamesTheNewestDump(t *testing.T) {
	t.Parallel()
	s := newMigratedShop(t)
	s.runs("backup restore db --at 2001-01-01T00:00:00Z", nil, 5, "db has no intact backup for --at 2001")
	s.runs("backup restore db --at latest", strings.NewReader("no\n"), 1, s.backup+" is a backup of db")
}

func TestRecoveryAwaitsItsJob(t *testing.T) {
	t.Parallel()
	for code, want := range []string{"migrate has run again", "migrate failed: no such table"} {
		s := newMigratedShop(t)
		s.Must(state.LoseHost{Name: "old"})
		s.Advance(5 * time.Minute)
		s.afterTask = func() {
			startInstance(s.Backend, "db", "alpha")
			if id := s.placeMigration(); code == 0 {
				s.Must(state.Complete{ID: id})
			} else {
				s.Must(state.Fail{ID: id, Reason: "no such table"})
			}
		}
		s.runs("data recover db -y", nil, code, want)
	}
}

// slowConfirmation confirms a prompt after something else has happened.
type slowConfirmation func()

func (meanwhile slowConfirmation) Read(p []byte) (int, error) {
	meanwhile()
	return copy(p, "yes\n"), nil
}

func TestRollbackAfterUnseenDeploy(t *testing.T) {
	s := newMigratedShop(t)
	s.runs("rollback --backup "+s.backup, nil, 2, "requires --with-data")
	s.runs("rollback --with-data --backup x", nil, 5, `backup "x" not found`)
	s.runs("rollback --with-data --backup "+s.backup, slowConfirmation(func() { s.deploy("3") }), 4,
		"swapped in are discarded too", "nothing was changed: revision 4 has replaced revision 3")
}
