package tasks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

// textDatabase is a database whose dump is the text on its disk.
type textDatabase struct {
	dump.Engine
	disk   *disk
	loaded string
	// beforeLoad can fail the load of a dump.
	beforeLoad func(text string) error
	crashed    bool
	// unmounted makes the database write outside its disk.
	unmounted bool
}

func (*textDatabase) Extension() string { return ".sql" }

func (d *textDatabase) Ready(context.Context) error {
	if d.crashed {
		return errors.New("connection refused")
	}
	return nil
}

func (d *textDatabase) Dump(_ context.Context, to io.Writer) (backup.Content, error) {
	n, err := io.WriteString(to, d.disk.has())
	return backup.Content{Engine: "postgres", Tables: []backup.Table{{Name: "t", Rows: int64(n)}}}, err
}

func (d *textDatabase) Load(_ context.Context, from io.Reader, _ backup.Content, _ string) ([]string, error) {
	text, err := io.ReadAll(from)
	if d.loaded != "" {
		return nil, fmt.Errorf("%w: an earlier load was not dropped", dump.ErrNotMade)
	}
	d.loaded = string(text)
	if err == nil && d.beforeLoad != nil {
		err = d.beforeLoad(d.loaded)
	}
	return nil, err
}

func (d *textDatabase) Check(_ context.Context, c backup.Content, _ string) error {
	if c.Rows() != int64(len(d.loaded)) {
		return dump.ErrMismatch
	}
	return nil
}

func (*textDatabase) CheckRestore(context.Context, backup.Content) error { return nil }

func (d *textDatabase) Swap(ctx context.Context, _ string, _ backup.Content) (string, error) {
	if d.unmounted {
		return "", nil
	}
	return "", d.disk.Load(ctx, "", state.Spec{}, "", strings.NewReader(d.loaded))
}

func (d *textDatabase) Drop(context.Context, string) error {
	d.loaded = ""
	return nil
}

func (*disk) End(context.Context, string) error { return nil }

// idleContainers are containers in which every command succeeds.
type idleContainers struct{ noScratches }

func (idleContainers) Run(context.Context, string, dump.Command) (int, error) { return 0, nil }
func (idleContainers) StartScratch(context.Context, Scratch) (string, error)  { return "scratch", nil }
func (idleContainers) RemoveScratch(context.Context, string) error            { return nil }

// outage is a database on host a with three encrypted backups in a bucket, "oldest",
// "older" and "newest", and host b, which is to recover it.
type outage struct {
	*testing.T
	*shared
	objects gofakes3.Backend
	// denied makes the bucket reject requests for archives of this backup.
	denied           atomic.Value
	s3File, identity string
	backups          map[string]string
	b                *Runner
	db               *textDatabase
}

func newOutage(t *testing.T) *outage {
	t.Helper()
	o := &outage{T: t, shared: &shared{c: state.New(), changed: make(chan struct{})}, objects: s3mem.New(), backups: map[string]string{}}
	o.check(o.objects.CreateBucket("bucket"))
	s3 := gofakes3.New(o.objects, gofakes3.WithLogger(gofakes3.DiscardLog())).Server()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if id, ok := o.denied.Load().(string); ok && strings.Contains(r.URL.Path, id+".sql") {
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
			return
		}
		s3.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	o.s3File, o.identity = filepath.Join(t.TempDir(), "s3"), filepath.Join(t.TempDir(), "age.key")
	o.check(os.WriteFile(o.s3File, []byte("aws_access_key_id = k\naws_secret_access_key = s\n"), 0o600))
	db := state.Service{Name: "db", Hash: "1", Stateful: true, Replicas: 1, Backup: &state.Backup{Engine: "postgres", To: []string{"s3://bucket"}, EncryptTo: []string{o.newKey()}}}
	db.Container = state.Container{Image: "db:1", Mounts: []state.Mount{{Type: "volume", Source: "db", Target: "/data"}}}
	spec := state.Spec{Hash: "1", Services: map[string]state.Service{"db": db}}
	spec.Backup = state.BackupSettings{S3Endpoint: server.URL, S3Credentials: o.s3File, Identity: o.identity}
	o.commit(state.CreateCluster{ID: "c"}, state.RegisterHost{Name: "a", Format: state.Format}, state.RegisterHost{Name: "b", Format: state.Format})
	o.commit(state.SetSpec{Spec: spec}, state.Place{Service: "db", Slot: 1, Host: "a", Revision: "1"})
	instance, _, _ := o.c.Instances.First()
	o.commit(state.Observe{ID: instance, Phase: state.Ready, Container: "db"})

	a, source := o.newHost("a")
	for _, text := range []string{"oldest", "older", "newest"} {
		source.disk.text = text
		result := o.order(a, exchange.TaskOrder{Kind: state.TaskBackup, Service: "db"})
		if o.backups[text] = result.Backup; result.Error != "" {
			t.Fatal(result.Error)
		}
	}
	o.b, o.db = o.newHost("b")
	return o
}

func (o *outage) check(err error) {
	o.Helper()
	if err != nil {
		o.Fatal(err)
	}
}

func (o *outage) commit(cmds ...state.Command) {
	o.Helper()
	o.check(o.Propose(o.Context(), cmds...))
}

// newKey replaces the identity file and returns the new public key.
func (o *outage) newKey() string {
	key, err := age.GenerateHybridIdentity()
	o.check(err)
	o.check(os.WriteFile(o.identity, []byte(key.String()), 0o600))
	return key.Recipient().String()
}

func (o *outage) newHost(name string) (*Runner, *textDatabase) {
	db := &textDatabase{disk: &disk{}}
	k := NewRunner(Options{
		Host: name, Cluster: o.shared, Containers: idleContainers{}, Data: db.disk, Notes: o.TempDir(),
		Getenv: func(string) string { return "" }, Log: slog.New(slog.DiscardHandler),
		Signer: func(context.Context) (backup.Signer, error) { return backup.NewSigner(make([]byte, 32)) },
	})
	k.newEngine = func(dump.Options, dump.Execer) (dump.Engine, error) { return db, nil }
	return k, db
}

// order runs a host's Runner until the ordered task has a result.
func (o *outage) order(runner *Runner, order exchange.TaskOrder) state.TaskResult {
	o.Helper()
	task, err := Orders{Runner: runner}.BeginTask(o.Context(), order)
	o.check(err)
	return o.finish(runner, task.ID)
}

func (o *outage) finish(runner *Runner, task string) (result state.TaskResult) {
	ctx, cancel := context.WithCancel(o.Context())
	var daemon sync.WaitGroup
	daemon.Go(func() { _ = runner.Run(ctx) })
	c := o.until(o.T, func(c state.Cluster) (done bool) {
		result, done = c.TaskResultOf(task)
		return done
	})
	cancel()
	daemon.Wait()
	runner.settleMoves(o.Context(), c)
	return result
}

// damage overwrites the archives of backups, which are named by their text.
func (o *outage) damage(texts ...string) {
	all, err := o.objects.ListBucket("bucket", nil, gofakes3.ListBucketPage{})
	o.check(err)
	for _, text := range texts {
		for _, object := range all.Contents {
			if strings.Contains(object.Key, o.backups[text]+".sql") {
				_, err := o.objects.PutObject("bucket", object.Key, map[string]string{}, strings.NewReader("noise"), 5, nil)
				o.check(err)
			}
		}
	}
}

// failLoad makes the load of the newest backup fail with a tool's message.
func (o *outage) failLoad(message string, crash bool) {
	o.db.beforeLoad = func(text string) error {
		if text != "newest" {
			return nil
		}
		o.db.crashed = crash
		return &dump.ToolError{Code: 1, Words: message}
	}
}

func TestRecover(t *testing.T) {
	for _, tc := range []struct {
		name    string
		prepare func(*outage)
		// backup is the one that the operator names.
		backup string
		empty  bool
		// has is the data on host b afterward, and failure part of the task's error.
		has, failure string
	}{
		{name: "uses the newest backup although none is verified", has: "newest"},
		{name: "uses a named backup", backup: "oldest", has: "oldest"},
		{name: "starts empty", empty: true, prepare: func(o *outage) { o.check(os.Remove(o.s3File)) }},
		{name: "falls back from a damaged archive", prepare: func(o *outage) { o.damage("newest") }, has: "older"},
		{name: "falls back twice", prepare: func(o *outage) { o.damage("older"); o.failLoad("syntax error", false) }, has: "oldest"},
		{name: "fails if all are damaged", prepare: func(o *outage) { o.damage("newest", "older", "oldest") }, failure: "none of the 3 backups"},
		{name: "does not replace a named backup", backup: "newest", prepare: func(o *outage) { o.damage("newest") }, failure: "damaged"},
		{name: "does not fall back on a full disk", prepare: func(o *outage) { o.failLoad("No space left on device", false) }, failure: "No space left"},
		{name: "does not fall back after a crash", prepare: func(o *outage) { o.failLoad("connection lost", true) }, failure: "connection lost"},
		{name: "does not fall back if the bucket fails", prepare: func(o *outage) { o.denied.Store(o.backups["newest"]) }, failure: "AccessDenied"},
		{name: "names a missing S3 key file", prepare: func(o *outage) { o.check(os.Remove(o.s3File)) }, failure: "s3: no such file"},
		{name: "names a missing identity file", prepare: func(o *outage) { o.check(os.Remove(o.identity)) }, failure: "age.key: no such file"},
		{name: "fails if the rows are not in the volume", prepare: func(o *outage) { o.db.unmounted = true }, failure: "is not in volume db"},
		{name: "keeps other data", prepare: func(o *outage) { o.db.disk.text = "other" }, has: "other", failure: "has data in volume db"},
		{name: "keeps other data when starting empty", empty: true, prepare: func(o *outage) { o.db.disk.text = "other" }, has: "other", failure: "has data in volume db"},
		{name: "yields to the returning host", failure: "host a is there", prepare: func(o *outage) {
			o.db.beforeLoad = func(string) error { return o.Propose(o.Context(), state.HostReturned{Name: "a"}) }
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			o := newOutage(t)
			o.commit(state.LoseHost{Name: "a"})
			if tc.prepare != nil {
				tc.prepare(o)
			}
			result := o.order(o.b, exchange.TaskOrder{Kind: state.TaskRecover, Service: "db", To: "b", Backup: o.backups[tc.backup], Empty: tc.empty})
			c, _ := o.Current()
			home, _ := c.Homes.Get("db")
			if (home.Host == "b") != (tc.failure == "") || !strings.Contains(result.Error, tc.failure) || o.db.disk.has() != tc.has {
				t.Fatalf("db is on %s, b has %q, and the error is %q; want %q and %q", home.Host, o.db.disk.has(), result.Error, tc.has, tc.failure)
			}
			if strings.Contains(tc.failure, "no such file") && strings.Contains(result.Error, "damaged") {
				t.Errorf("a missing file is reported as damage: %s", result.Error)
			}
			if tc.failure == "" && result.Backup != o.backups[tc.has] {
				t.Errorf("the result names backup %q, want %q", result.Backup, o.backups[tc.has])
			}
			if fellBack := tc.failure == "" && tc.backup == "" && strings.HasPrefix(tc.has, "old"); fellBack != strings.Contains(result.Detail, "skipped "+o.backups["newest"]) {
				t.Errorf("the detail is %q", result.Detail)
			}
		})
	}
}

func TestRecoverStartsOverAfterDaemonRestart(t *testing.T) {
	o := newOutage(t)
	o.commit(state.LoseHost{Name: "a"})
	task, err := Orders{Runner: o.b}.BeginTask(t.Context(), exchange.TaskOrder{Kind: state.TaskRecover, Service: "db", To: "b"})
	o.check(err)
	ctx, kill := context.WithCancel(t.Context())
	o.db.beforeLoad = func(string) error {
		o.db.disk.text = "half"
		kill()
		return ctx.Err()
	}
	_ = o.b.Run(ctx)
	o.db.beforeLoad = func(string) error {
		if left := o.db.disk.has(); left != "" {
			t.Errorf("the second attempt starts on %q", left)
		}
		return nil
	}
	if result := o.finish(o.b, task.ID); result.Error != "" || o.db.disk.has() != "newest" {
		t.Errorf("b has %q, and the error is %q", o.db.disk.has(), result.Error)
	}
}

func TestReturningHostReportsSupersededData(t *testing.T) {
	o := newOutage(t)
	o.commit(state.LoseHost{Name: "a"})
	o.damage("newest")
	o.order(o.b, exchange.TaskOrder{Kind: state.TaskRecover, Service: "db", To: "b"})
	o.commit(state.HostReturned{Name: "a"}, state.LoseHost{Name: "a"}, state.HostReturned{Name: "a"})
	c, _ := o.Current()
	var got []string
	for e := range c.Events.Values() {
		if e.Kind == state.EventDataSuperseded {
			got = append(got, fmt.Sprint(e.Severity, " ", e.Service, " ", e.Host, " ", e.Names, " ", e.Object, " ", e.Target))
		}
	}
	if want := "warning db a [volume db] " + o.backups["older"] + " b"; len(got) != 1 || got[0] != want {
		t.Errorf("the events are %q, want one: %q", got, want)
	}
}

func TestRecoveryReadiness(t *testing.T) {
	for _, tc := range []struct {
		name    string
		prepare func(*outage)
		want    string
	}{
		{"ready", func(*outage) {}, ""},
		{"no S3 key file", func(o *outage) { o.check(os.Remove(o.s3File)) }, "s3: no such file"},
		{"no access", func(o *outage) { o.denied.Store(o.backups["newest"]) }, "AccessDenied"},
		{"no identity file", func(o *outage) { o.check(os.Remove(o.identity)) }, "age.key: no such file"},
		{"wrong identity", func(o *outage) { o.newKey() }, backup.ErrNoKey.Error()},
		{"no image", func(o *outage) {
			o.b.FetchImage = func(context.Context, string) error { return errors.New("not found") }
		}, "get image db:1: not found"},
		{"the service's own host", func(o *outage) { o.b.Host = "a"; o.newKey() }, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			o := newOutage(t)
			o.b.FetchImage = func(context.Context, string) error { return nil }
			tc.prepare(o)
			c, _ := o.Current()
			o.b.checkReadiness(t.Context(), c, nil)
			if got := o.b.RecoveryFailures()["db"]; (got == "") != (tc.want == "") || !strings.Contains(got, tc.want) {
				t.Errorf("the failure is %q, want %q", got, tc.want)
			}
		})
	}
}

func TestRecoveryReadinessIsCheckedDaily(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := databaseOnA(t)
		s.c.Rollout = state.Rollout{}
		var fetches atomic.Int64
		var missing atomic.Bool
		k := NewRunner(Options{Host: "b", Cluster: s, FetchImage: func(context.Context, string) error {
			if fetches.Add(1); missing.Load() {
				return errors.New("not found")
			}
			return nil
		}})
		go k.watchReadiness(t.Context())
		after := func(d time.Duration, wantFetches int64, wantFailures int) {
			t.Helper()
			synctest.Sleep(d)
			if got := k.RecoveryFailures(); fetches.Load() != wantFetches || len(got) != wantFailures {
				t.Errorf("%d fetches and failures %v, want %d and %d", fetches.Load(), got, wantFetches, wantFailures)
			}
		}
		after(23*time.Hour, 1, 0)
		missing.Store(true)
		after(time.Hour, 2, 1)
		missing.Store(false)
		after(readinessRetry, 3, 0)
	})
}
