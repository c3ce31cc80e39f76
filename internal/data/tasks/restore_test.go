package tasks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/state"
)

// scriptedDatabase records the steps of a restore and fails the configured ones.
type scriptedDatabase struct {
	steps        []string
	fail         map[string]error
	live, loaded string
	// crashAt is the step during which the server dies.
	crashAt string
	// during maps a step to something that happens meanwhile.
	during map[string]func()
}

func (d *scriptedDatabase) step(name string) error {
	d.steps = append(d.steps, name)
	if happen := d.during[name]; happen != nil {
		happen()
	}
	return d.fail[name]
}

func (*scriptedDatabase) Extension() string { return ".sql" }

func (d *scriptedDatabase) Ready(context.Context) error {
	if slices.Contains(d.steps, d.crashAt) {
		return errors.New("connection refused")
	}
	return d.fail["ready"]
}

func (d *scriptedDatabase) CheckRestore(context.Context, backup.Content) error {
	return d.step("account")
}

func (d *scriptedDatabase) Dump(_ context.Context, to io.Writer) (backup.Content, error) {
	_, err := io.WriteString(to, d.live)
	return backup.Content{Engine: "postgres", Databases: []backup.Database{{Name: "shop"}}, Tables: []backup.Table{{Database: "shop", Name: "t", Rows: 3}}}, err
}

func (d *scriptedDatabase) Load(_ context.Context, from io.Reader, _ backup.Content, _ string) ([]string, error) {
	data, err := io.ReadAll(from)
	d.loaded = string(data)
	return nil, errors.Join(err, d.step("load"))
}

func (d *scriptedDatabase) Check(context.Context, backup.Content, string) error {
	return d.step("check")
}

func (d *scriptedDatabase) Swap(context.Context, string, backup.Content) (string, error) {
	err := d.step("swap")
	if err == nil {
		d.live = d.loaded
	}
	return "kept", err
}

func (d *scriptedDatabase) Drop(context.Context, string) error { return d.step("drop") }

// scriptedContainers has one scratch container, whose start is given by stage and log.
type scriptedContainers struct {
	running bool
	started time.Time
	stage   func(age time.Duration) (int, error)
	log     func(age time.Duration) string
}

func (c *scriptedContainers) Run(context.Context, string, dump.Command) (int, error) {
	return c.stage(time.Since(c.started))
}

func (c *scriptedContainers) StartScratch(context.Context, Scratch) (string, error) {
	c.running, c.started = true, time.Now()
	return "scratch", nil
}

func (c *scriptedContainers) RemoveScratch(context.Context, string) error {
	c.running = false
	return nil
}

func (*scriptedContainers) Scratches(context.Context) (map[string]string, error) { return nil, nil }

func (c *scriptedContainers) ScratchLog(context.Context, string) (string, error) {
	return c.log(time.Since(c.started)), nil
}

// restoreFixture is a host with a database and one backup of it in two directories.
type restoreFixture struct {
	*shared
	t             *testing.T
	runner        *Runner
	live, scratch *scriptedDatabase
	containers    *scriptedContainers
	// options are those that each container's engine was created with.
	options map[string]dump.Options
	dirs    []string
	backup  string
}

func newRestoreFixture(t *testing.T) *restoreFixture {
	t.Helper()
	f := &restoreFixture{
		shared: &shared{c: state.New(), changed: make(chan struct{})}, t: t, dirs: []string{t.TempDir(), t.TempDir()}, options: map[string]dump.Options{},
		live: &scriptedDatabase{live: "backed up"}, scratch: &scriptedDatabase{},
		containers: &scriptedContainers{
			stage: func(time.Duration) (int, error) { return stageFinal, nil },
			log:   func(time.Duration) string { return "last words" },
		},
	}
	db := state.Service{
		Name: "db", Hash: "1", Stateful: true, Replicas: 1, Database: &state.Database{Name: "db", Engine: "postgres", Port: 5433},
		Backup: &state.Backup{Engine: "postgres", To: f.dirs}, Container: state.Container{Image: "db:1", Entrypoint: []string{"sh", "-c"}, Command: []string{"postgres"}},
	}
	f.commit(state.CreateCluster{ID: "c"}, state.RegisterHost{Name: "a", Format: state.Format})
	f.commit(state.SetSpec{Spec: state.Spec{Hash: "1", Services: map[string]state.Service{"db": db}}}, state.Place{Service: "db", Slot: 1, Host: "a", Revision: "1"})
	instance, _, _ := f.c.Instances.First()
	f.commit(state.Observe{ID: instance, Phase: state.Ready, Container: "live"})
	f.runner = NewRunner(Options{
		Host: "a", Cluster: f.shared, Containers: f.containers, Notes: t.TempDir(), Log: slog.New(slog.DiscardHandler),
		Signer: func(context.Context) (backup.Signer, error) { return backup.Signer{}, nil },
	})
	f.runner.newEngine = func(o dump.Options, at dump.Execer) (dump.Engine, error) {
		container := at.(execer).container
		f.options[container] = o
		return map[string]*scriptedDatabase{"live": f.live, "scratch": f.scratch}[container], nil
	}
	f.backup = f.takeBackup().ID
	f.live.live, f.live.steps = "current", nil
	return f
}

func (f *restoreFixture) commit(cmds ...state.Command) {
	f.t.Helper()
	if err := f.Propose(f.t.Context(), cmds...); err != nil {
		f.t.Fatal(err)
	}
}

func (f *restoreFixture) begin(kind state.TaskKind, to string) *work {
	f.t.Helper()
	f.commit(state.BeginTask{Kind: kind, Service: "db", Host: "a", Backup: f.backup, To: to})
	task, _ := f.c.Tasks.Get("db")
	return &work{task: task, progress: &backup.Progress{}}
}

func (f *restoreFixture) finish(w *work) state.FinishTask {
	f.t.Helper()
	cmd, _ := f.runner.do(f.t.Context(), f.c, w)
	f.commit(cmd)
	if f.containers.running {
		f.t.Error("the scratch container was not removed")
	}
	return cmd
}

func (f *restoreFixture) run(kind state.TaskKind, to string) state.FinishTask {
	f.t.Helper()
	return f.finish(f.begin(kind, to))
}

func (f *restoreFixture) takeBackup() state.BackupRecord {
	f.t.Helper()
	cmd := f.run(state.TaskBackup, "")
	if cmd.Error != "" {
		f.t.Fatal(cmd.Error)
	}
	r, _ := f.c.FindBackup(cmd.Record.ID)
	return r
}

// damage overwrites the archive in one of the directories.
func (f *restoreFixture) damage(dir int) {
	f.t.Helper()
	if err := os.WriteFile(filepath.Join(f.dirs[dir], "c", "db", f.backup+".sql.zst"), []byte("noise"), 0o600); err != nil {
		f.t.Fatal(err)
	}
}

// A restore test passes exactly if a restore does, and blames the backup only if the
// backup is at fault.
func TestRestoreAndRestoreTestTakeTheSamePath(t *testing.T) {
	tool := &dump.ToolError{Code: 1, Words: "syntax error"}
	for name, c := range map[string]struct {
		step    string
		err     error
		steps   string
		passes  bool
		damaged bool
	}{
		"success":         {steps: "account load check swap drop", passes: true},
		"limited account": {step: "account", err: dump.ErrCannotRestore, steps: "account"},
		"name is taken":   {step: "load", err: fmt.Errorf("%w: %w", dump.ErrNotMade, tool), steps: "account load"},
		"bad dump":        {step: "load", err: tool, steps: "account load drop", damaged: true},
		"stall":           {step: "load", err: dump.ErrStalled, steps: "account load drop"},
		"full disk":       {step: "load", err: &dump.ToolError{Code: 1, Words: "No space left on device"}, steps: "account load drop"},
		"missing rows":    {step: "check", err: dump.ErrMismatch, steps: "account load check drop", damaged: true},
		"no key count":    {step: "check", err: dump.ErrUncounted, steps: "account load check swap drop", passes: true},
		"swap fails":      {step: "swap", err: tool, steps: "account load check swap drop"},
		"cleanup fails":   {step: "drop", err: tool, steps: "account load check swap drop", passes: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newRestoreFixture(t)
			f.live.fail = map[string]error{c.step: c.err}
			f.scratch.fail = f.live.fail
			test := f.run(state.TaskRestoreTest, "")
			if r, _ := f.c.FindBackup(f.backup); r.Restorable() != c.passes || test.Damaged != c.damaged || len(f.live.steps) > 0 {
				t.Errorf("restore test: %+v; steps on the live server: %q", test, f.live.steps)
			}
			restore := f.run(state.TaskRestore, "")
			if want := map[bool]string{true: "backed up", false: "current"}[c.passes]; f.live.live != want || (restore.Error == "") != c.passes {
				t.Errorf("live data %q, want %q; error %q", f.live.live, want, restore.Error)
			}
			for _, cmd := range []state.FinishTask{test, restore} {
				if c.err != nil && !strings.Contains(cmd.Error+cmd.Detail, c.err.Error()) {
					t.Errorf("%+v does not report %q", cmd, c.err)
				}
			}
			for _, db := range []*scriptedDatabase{f.scratch, f.live} {
				if got := strings.Join(db.steps, " "); got != c.steps {
					t.Errorf("steps %q, want %q", got, c.steps)
				}
			}
			if live, scratch := f.options["live"], f.options["scratch"]; fmt.Sprint(live) != fmt.Sprint(scratch) || live.Port != 5433 || len(live.Command) != 3 {
				t.Errorf("options of the restore %+v\nand of the restore test %+v", live, scratch)
			}
		})
	}
}

func TestRestoreUsesAnIntactCopy(t *testing.T) {
	f := newRestoreFixture(t)
	f.damage(0)
	if cmd := f.run(state.TaskRestore, ""); cmd.Error != "" || f.live.live != "backed up" {
		t.Errorf("live data %q, error %q", f.live.live, cmd.Error)
	}
	if cmd := f.run(state.TaskRestoreTest, ""); cmd.Error != "" || len(cmd.Bad) != 1 || cmd.Bad[f.dirs[0]] == "" {
		t.Errorf("restore test with one damaged copy: %+v", cmd)
	}
	f.damage(1)
	f.live.live, f.live.steps = "current", nil
	if cmd := f.run(state.TaskRestore, ""); cmd.Error == "" || slices.Contains(f.live.steps, "load") {
		t.Errorf("a damaged archive reached the database: %q, error %q", f.live.steps, cmd.Error)
	}
	if cmd := f.run(state.TaskRestoreTest, ""); !cmd.Damaged {
		t.Errorf("restore test without an intact copy: %+v", cmd)
	}
}

func TestRestoreElsewhereLeavesTheLiveData(t *testing.T) {
	f := newRestoreFixture(t)
	if cmd := f.run(state.TaskRestore, "database:copy"); cmd.Detail != "3 rows restored to database copy" {
		t.Errorf("to a database: %+v", cmd)
	}
	file := filepath.Join(t.TempDir(), "dump")
	first, second := f.run(state.TaskRestore, "file:"+file), f.run(state.TaskRestore, "file:"+file)
	if data, err := os.ReadFile(file); string(data) != "backed up" || first.Error != "" || !strings.Contains(second.Error, "already exists") {
		t.Errorf("file %q, %v; errors %q and %q", data, err, first.Error, second.Error)
	}
	if got := strings.Join(f.live.steps, " "); got != "load check" || f.live.live != "current" {
		t.Errorf("steps %q, live data %q", got, f.live.live)
	}
}

func TestFailedRestoreDropsNoExistingDatabase(t *testing.T) {
	f := newRestoreFixture(t)
	f.live.fail = map[string]error{"load": dump.ErrNotMade}
	f.damage(0)
	if cmd := f.run(state.TaskRestore, "database:shop"); cmd.Error == "" || !slices.Equal(f.live.steps, []string{"load"}) {
		t.Errorf("with a damaged first copy: error %q, steps %q", cmd.Error, f.live.steps)
	}
	f.damage(1)
	f.live.steps = nil
	if cmd := f.run(state.TaskRestore, "database:shop"); cmd.Error == "" || len(f.live.steps) > 0 {
		t.Errorf("without an intact copy: error %q, steps %q", cmd.Error, f.live.steps)
	}
}

func TestRestoreToAReplica(t *testing.T) {
	f := newRestoreFixture(t)
	f.live.fail = map[string]error{"account": dump.ErrReplica}
	f.scratch.fail = f.live.fail
	if cmd := f.run(state.TaskRestore, ""); !strings.Contains(cmd.Error, "replica") || len(f.live.steps) != 1 {
		t.Errorf("error %q, steps %q", cmd.Error, f.live.steps)
	}
	if cmd := f.run(state.TaskRestoreTest, ""); !strings.Contains(cmd.Detail, "was not tested") || f.scratch.loaded != "backed up" {
		t.Errorf("restore test: %+v", cmd)
	}
}

func TestCrashDuringARestoreTestDoesNotCondemnTheBackup(t *testing.T) {
	f := newRestoreFixture(t)
	f.scratch.fail, f.scratch.crashAt = map[string]error{"load": &dump.ToolError{Code: 137}}, "load"
	if cmd := f.run(state.TaskRestoreTest, ""); cmd.Damaged || !strings.Contains(cmd.Error, "last words") {
		t.Errorf("%+v", cmd)
	}
}

func TestRestoreTestWaitsForTheFinalServer(t *testing.T) {
	const socketOnly = 4
	until := func(limit time.Duration, stage int) func(time.Duration) (int, error) {
		return func(age time.Duration) (int, error) {
			if age < limit {
				return stage, nil
			}
			return stageFinal, nil
		}
	}
	for name, c := range map[string]struct {
		stage   func(time.Duration) (int, error)
		logging bool
		ready   error
		after   time.Duration
		err     string
	}{
		"slow init script":      {stage: until(4*time.Minute, socketOnly), after: 4 * time.Minute},
		"init script that logs": {stage: until(30*time.Minute, socketOnly), logging: true, after: 30 * time.Minute},
		"loopback during init":  {stage: until(30*time.Second, stageLoopback), after: 30 * time.Second},
		"loopback permanently":  {stage: until(time.Hour, stageLoopback), after: steadyFor},
		"hung init script":      {stage: until(time.Hour, socketOnly), after: scratchReady, err: "last words»): the image is still initializing"},
		"rejected login":        {stage: until(0, 0), logging: true, ready: errors.New("access denied"), after: scratchReady, err: "access denied"},
		"exit":                  {stage: func(time.Duration) (int, error) { return 0, ErrNotRunning }, err: "ready (see its log: «last words»)"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newRestoreFixture(t)
				f.containers.stage, f.scratch.fail = c.stage, map[string]error{"ready": c.ready}
				if c.logging {
					f.containers.log = time.Duration.String
				}
				start := time.Now()
				cmd := f.run(state.TaskRestoreTest, "")
				if took := time.Since(start); took < c.after || took > c.after+2*logEach {
					t.Errorf("took %s, want %s", took, c.after)
				}
				if (cmd.Error == "") != (c.err == "") || !strings.Contains(cmd.Error, c.err) || cmd.Damaged {
					t.Errorf("%+v, want an error with %q", cmd, c.err)
				}
			})
		})
	}
}

func TestBackupRecordsThatItCannotBeRestored(t *testing.T) {
	f := newRestoreFixture(t)
	for _, c := range []struct {
		err  error
		want string
	}{
		{fmt.Errorf("%w: no privileges", dump.ErrCannotRestore), "cannot restore in place: no privileges"},
		{dump.ErrReplica, ""},
		{nil, ""},
	} {
		f.live.fail = map[string]error{"account": c.err}
		if r := f.takeBackup(); r.Unrestorable != c.want {
			t.Errorf("with %v: Unrestorable = %q, want %q", c.err, r.Unrestorable, c.want)
		}
	}
}
