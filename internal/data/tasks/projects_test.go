package tasks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// deploySide deploys the fixture's database as a side project. Its container is named after the project.
func (f *restoreFixture) deploySide(project string, b *state.Backup, o state.ProjectOptions) {
	f.t.Helper()
	db := f.c.Spec.Services["db"]
	db.Name, db.Project, db.Backup = project+".db", project, b
	db.Ingress = &lbconfig.Ingress{Hosts: []string{project + ".test"}}
	spec := state.Spec{Project: project, Hash: "1", Services: map[string]state.Service{db.Name: db}}
	f.commit(state.InProject{Project: project, Command: state.SetSpec{Spec: spec, Base: f.c.In(project).Spec.Revision, Options: o, By: "root"}})
	f.startSide(project)
}

func (f *restoreFixture) startSide(project string) {
	f.t.Helper()
	f.commit(state.Place{Service: project + ".db", Slot: 1, Host: "a", Revision: "1"})
	for i := range f.c.Of(project + ".db") {
		f.commit(state.Observe{ID: i.ID, Phase: state.Ready, Container: project})
	}
}

func (f *restoreFixture) stopSide(project string) {
	f.t.Helper()
	for i := range f.c.Of(project + ".db") {
		f.commit(state.Drain{ID: i.ID}, state.Gone{ID: i.ID})
	}
}

func (f *restoreFixture) order(o exchange.TaskOrder) *work {
	f.t.Helper()
	task, err := Orders{Runner: f.runner}.BeginTask(f.t.Context(), o)
	if err != nil {
		f.t.Fatal(err)
	}
	return &work{task: task, progress: &backup.Progress{}}
}

func (f *restoreFixture) succeed(w *work) state.FinishTask {
	f.t.Helper()
	cmd := f.finish(w)
	if cmd.Error != "" {
		f.t.Fatalf("%s of %s: %s", w.task.Kind, w.task.Service, cmd.Error)
	}
	return cmd
}

// stored returns the files of a service in the first target.
func (f *restoreFixture) stored(service string) []string {
	f.t.Helper()
	files, err := filepath.Glob(filepath.Join(f.dirs[0], "c", service, "*"))
	if err != nil || len(files) == 0 {
		f.t.Fatalf("%s has no files: %v", service, err)
	}
	return files
}

// encrypt gives the main project an age key, and its database the default port.
func (f *restoreFixture) encrypt() {
	f.t.Helper()
	key, err := age.GenerateHybridIdentity()
	if err != nil {
		f.t.Fatal(err)
	}
	f.c.Spec.Backup.Identity = filepath.Join(f.t.TempDir(), "age.key")
	if err := os.WriteFile(f.c.Spec.Backup.Identity, []byte(key.String()), 0o600); err != nil {
		f.t.Fatal(err)
	}
	db := f.c.Spec.Services["db"]
	db.Backup.EncryptTo, db.Database.Port = []string{key.Recipient().String()}, 0
}

func TestSleepingPreviewIsFilledFromProductionBackup(t *testing.T) {
	production, preview := dbtest.Postgres(t), dbtest.Postgres(t)
	sql := func(db *dbtest.DB, query string) string {
		return db.Must(query, "psql", "-qAt", "-v", "ON_ERROR_STOP=1", "-d", "shop")
	}
	sql(production, `CREATE ROLE reports LOGIN PASSWORD 'production'; CREATE TABLE orders AS SELECT generate_series(1, 100) id;
		GRANT SELECT ON orders TO reports`)
	sql(preview, `ALTER ROLE boss PASSWORD 'preview'; CREATE TABLE orders (id int)`)
	preview.Env = append(preview.Env, "PGPASSWORD=preview")
	f := newRestoreFixture(t)
	f.encrypt()
	servers := map[string]*dbtest.DB{"live": production, "pr-12": preview}
	f.runner.newEngine = func(o dump.Options, at dump.Execer) (dump.Engine, error) {
		db := servers[at.(execer).container]
		if db == nil {
			return nil, errors.New("the restore has connected to production")
		}
		return dump.New(o, dump.Host{Env: db.Env})
	}
	id := f.takeBackup().ID
	delete(servers, "live")
	sql(production, "INSERT INTO orders VALUES (101)")
	f.deploySide("pr-12", nil, state.ProjectOptions{Expire: new(time.Hour), Idle: new(time.Minute)})
	f.commit(state.InProject{Project: "pr-12", Command: state.FinishRollout{Revision: f.c.In("pr-12").Spec.Revision}})
	f.commit(state.SleepService{Service: "pr-12.db", Project: true})
	f.stopSide("pr-12")
	// Production's next backup is in progress throughout.
	f.begin(state.TaskBackup, "")
	files, events := f.stored("db"), slices.Collect(f.c.Only("").Events.Values())

	w := f.order(exchange.TaskOrder{Kind: state.TaskRestore, Backup: id, To: "service:pr-12.db"})
	asleep, done := f.c, make(chan state.FinishTask, 1)
	go func() {
		cmd, _ := f.runner.do(t.Context(), asleep, w)
		done <- cmd
	}()
	wait.Until(t, "the task starts the service", func(context.Context) error {
		phase := w.progress.Phase()
		return wait.Expect(phase == "start" || len(done) > 0, "its phase is %q", phase)
	}, wait.Every(time.Millisecond))
	f.startSide("pr-12")
	cmd := wait.Receive(t, "the task ends", done)
	if f.commit(cmd); cmd.Error != "" {
		t.Fatal(cmd.Error)
	}

	const query = "SELECT count(*), (SELECT rolpassword IS NOT NULL FROM pg_authid WHERE rolname = 'reports') FROM orders"
	if got := sql(preview, query); got != "100|f" {
		t.Errorf("the preview has %s, want 100 rows and a role without production's password", got)
	}
	if got := sql(production, query); got != "101|t" {
		t.Errorf("production has %s, want 101 rows and its password", got)
	}
	if !slices.Equal(files, f.stored("db")) || !reflect.DeepEqual(events, slices.Collect(f.c.Only("").Events.Values())) {
		t.Error("the restore changed production's files or events")
	}
}

func TestSideProjectSharesTargetsWithProduction(t *testing.T) {
	f := newRestoreFixture(t)
	f.runner.Signer = func(context.Context) (backup.Signer, error) { return backup.NewSigner(make([]byte, 32)) }
	f.runner.newEngine = func(dump.Options, dump.Execer) (dump.Engine, error) { return f.live, nil }
	files := f.stored("db")
	var ids []string
	for range 2 {
		f.deploySide("staging", f.c.Spec.BackupOf("db"), state.ProjectOptions{})
		id := f.succeed(f.order(exchange.TaskOrder{Kind: state.TaskBackup, Service: "staging.db"})).Record.ID
		ids = append(ids, id)
		f.succeed(f.order(exchange.TaskOrder{Kind: state.TaskRestoreTest, Backup: ids[0]}))
		f.succeed(f.order(exchange.TaskOrder{Kind: state.TaskRestore, Backup: ids[0]}))
		f.commit(state.RemoveProject{Project: "staging", Volumes: true})
		removal := f.c.Index
		f.stopSide("staging")
		f.commit(state.ConfirmRemoval{Project: "staging", Host: "a", Index: removal})
	}
	f.commit(state.BeginTask{Kind: state.TaskPrune, Service: "staging.db", Host: "a", Backups: []string{ids[0], f.backup}})
	task, _ := f.c.Tasks.Get("staging.db")
	f.succeed(&work{task: task, progress: &backup.Progress{}})
	for _, file := range f.stored("staging.db") {
		if !strings.Contains(file, ids[1]) {
			t.Errorf("%s was not pruned", file)
		}
	}
	if _, recorded := f.c.FindBackup(f.backup); !recorded || !slices.Equal(files, f.stored("db")) {
		t.Errorf("production has %q, want %q", f.stored("db"), files)
	}
	if f.takeBackup(); f.c.Unreconciled() {
		t.Error("a ledger has found unknown backups")
	}
}

func TestSideProjectInheritsNoBackupSecrets(t *testing.T) {
	f := newRestoreFixture(t)
	f.encrypt()
	f.runner.newEngine = func(dump.Options, dump.Execer) (dump.Engine, error) { return f.live, nil }
	f.deploySide("staging", f.c.Spec.BackupOf("db"), state.ProjectOptions{})
	r := f.succeed(f.order(exchange.TaskOrder{Kind: state.TaskBackup, Service: "staging.db"})).Record
	cmd := f.finish(f.order(exchange.TaskOrder{Kind: state.TaskRestore, Backup: r.ID}))
	if !r.Encrypted || !strings.Contains(cmd.Error, "age_identity_file is not set") {
		t.Errorf("encrypted: %t; the restore reported %q, want a missing key", r.Encrypted, cmd.Error)
	}
	for service, allowed := range map[string]bool{"db": true, "staging.db": false} {
		if _, err := environCredentials(f.c.BackupSettingsOf(service), strings.ToLower); allowed != (err == nil) {
			t.Errorf("the daemon's credentials for %s: %v", service, err)
		}
	}
}

func TestUnsafeOrdersAcrossProjectsAreRejected(t *testing.T) {
	f := newRestoreFixture(t)
	f.deploySide("pr-12", nil, state.ProjectOptions{Expire: new(time.Hour)})
	f.c.Backups = f.c.Backups.Put("db/custom", state.BackupRecord{ID: "custom", Service: "db", Host: "a", Engine: state.EngineCommand})
	for want, o := range map[string]plan.TaskOrder{
		"server's passwords": {Kind: state.TaskRestore, Backup: "db@latest", To: "service:pr-12.db"},
		"no x-backup":        {Kind: state.TaskRestore, Backup: "custom", To: "service:pr-12.db"},
		`"pr-13.db"`:         {Kind: state.TaskRestore, Backup: f.backup, To: "service:pr-13.db"},
		"another project":    {Kind: state.TaskRecover, Backup: f.backup, Service: "pr-12.db", To: "a"},
	} {
		if _, _, err := plan.TaskHost(f.c, o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: got %v, want %q", o, err, want)
		}
	}
	wal := state.Service{Name: "db.wal", Project: "db", Backup: f.c.Spec.BackupOf("db")}
	err := f.c.In("db").CheckIsolation(state.Spec{Project: "db", Services: map[string]state.Service{wal.Name: wal}})
	if err == nil || !strings.Contains(err.Error(), "WAL directory") {
		t.Errorf("backups in production's WAL directory: %v", err)
	}
}

func TestFilesAreRestoredIntoThePreviewsVolumes(t *testing.T) {
	c := state.New()
	uploads := state.Mount{Type: "volume", Source: "pr-12_uploads", Target: "/uploads"}
	app := state.Service{Name: "pr-12.app", Project: "pr-12", Stateful: true, Container: state.Container{Mounts: []state.Mount{uploads}}}
	c.Projects = c.Projects.Put("pr-12", state.Project{Name: "pr-12", Spec: state.Spec{Revision: 1, Services: map[string]state.Service{app.Name: app}}})
	view := plan.RestoreView(c, state.BackupRecord{Service: "app", Engine: state.EngineFiles}, app.Name)
	content := backup.Content{Engine: state.EngineFiles, Tables: []backup.Table{{Database: "shop_uploads", Name: "/uploads"}}}
	r, err := restorationOf(view.Spec, app.Name, content, "", false)
	if err != nil || !slices.Equal(r.places, []state.Mount{uploads}) {
		t.Errorf("restores into %v: %v", r.places, err)
	}
	if s, _ := c.Service(app.Name); s.Backup != nil {
		t.Error("the view has changed the state")
	}
}

// specDisk is a disk that rejects a copy whose spec lacks the service's volume.
type specDisk struct{ *disk }

func (d specDisk) Save(ctx context.Context, task string, spec state.Spec, service string, have []byte, to io.Writer) error {
	if spec.SideProject() != "staging" || spec.Volumes["staging_db"].Name == "" {
		return fmt.Errorf("the spec is %+v", spec)
	}
	return d.disk.Save(ctx, task, spec, service, have, to)
}

func TestSideProjectIsMovedAndRecovered(t *testing.T) {
	o := newOutage(t)
	spec, db := o.c.Spec, o.c.Spec.Services["db"]
	db.Name, db.Project, db.Container.Mounts = "staging.db", "staging", []state.Mount{{Type: "volume", Source: "staging_db", Target: "/data"}}
	spec.Project, spec.Services = db.Project, map[string]state.Service{db.Name: db}
	o.commit(state.RegisterHost{Name: "c", Server: "c", Peer: "c:1", Format: state.Format}, state.RegisterHost{Name: "b", Server: "b", Format: state.Format})
	o.commit(state.InProject{Project: db.Project, Command: state.SetSpec{Spec: spec}}, state.Place{Service: db.Name, Slot: 1, Host: "c", Revision: "1"})
	id := state.InstanceID(db.Name, 1, o.c.Index)
	o.commit(state.Observe{ID: id, Phase: state.Ready, Container: "staging"})
	first, data := o.newHost("c")
	data.disk.text, first.Data = "staging", specDisk{data.disk}
	if r := o.order(first, exchange.TaskOrder{Kind: state.TaskBackup, Service: db.Name}); r.Error != "" {
		t.Fatal(r.Error)
	}
	o.commit(state.Drain{ID: id}, state.Gone{ID: id})

	o.b.Peers = &source{Sender: Sender{first}}
	if r := o.order(o.b, exchange.TaskOrder{Kind: state.TaskMove, Service: db.Name, To: "b"}); r.Error != "" || o.db.disk.has() != "staging" {
		t.Fatalf("the move brought %q: %s", o.db.disk.has(), r.Error)
	}
	o.commit(state.LoseHost{Name: "b"})
	last, data := o.newHost("a")
	if r := o.order(last, exchange.TaskOrder{Kind: state.TaskRecover, Service: db.Name, To: "a"}); r.Error != "" || data.disk.has() != "staging" {
		t.Errorf("the recovery brought %q: %s", data.disk.has(), r.Error)
	}
}
