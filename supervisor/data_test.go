package supervisor

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/data/tasks"
	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/host/docker"
	"github.com/supervisord/supervisord/internal/host/docker/enginetest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// ledger is the cluster state without a Raft log.
type ledger struct {
	mu      sync.Mutex
	c       state.Cluster
	changed chan struct{}
}

func (l *ledger) Current() (state.Cluster, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.c, l.changed
}

func (l *ledger) Now() time.Time { return time.Now() }
func (l *ledger) Settled() bool  { return true }

func (l *ledger) Propose(_ context.Context, cmds ...state.Command) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var errs []error
	l.c, errs = state.Apply(l.c, l.c.Index+1, state.Proposal{At: time.Now(), Commands: cmds})
	close(l.changed)
	l.changed = make(chan struct{})
	return errors.Join(errs...)
}

// TestLostDatabaseIsRecoveredFromBackup backs up a real database, loses its data, and
// restarts it from the backup.
func TestLostDatabaseIsRecoveredFromBackup(t *testing.T) {
	t.Parallel()
	testenv.CI(t)
	l := &ledger{c: state.New(), changed: make(chan struct{})}
	cluster, volume := enginetest.Name("cluster"), enginetest.Name("data")
	e, err := docker.Dial(t.Context(), docker.Options{Cluster: cluster, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	db := state.Service{Name: "db", Hash: "1", Replicas: 1, Stateful: true, Backup: &state.Backup{Engine: "postgres", To: []string{t.TempDir()}}}
	db.Container = state.Container{
		Image: dbtest.Image(t), Command: []string{"postgres"}, Environment: []string{"POSTGRES_PASSWORD=secret", "POSTGRES_DB=shop"},
		Mounts: []state.Mount{{Type: "volume", Source: volume, Target: "/data"}}, StopSignal: "SIGINT",
	}
	spec := state.Spec{Hash: "1", Services: map[string]state.Service{"db": db}, Volumes: map[string]state.Volume{"data": {Name: volume}}}
	must := func(cmds ...state.Command) {
		t.Helper()
		if err := l.Propose(t.Context(), cmds...); err != nil {
			t.Fatal(err)
		}
	}
	launch := func() (id string, query func(text string) string) {
		t.Helper()
		c, err := e.Launch(t.Context(), agent.Launch{Cluster: cluster, Instance: "db-1.1", Name: enginetest.Name("db"), Service: "db", Revision: "1", Spec: db.Container})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = e.Remove(context.WithoutCancel(t.Context()), c.ID) })
		query = func(text string) string {
			var out bytes.Buffer
			cmd := docker.Command{Argv: []string{"psql", "-h", "127.0.0.1", "-U", "postgres", "-d", "shop", "-tAc", text}, Env: []string{"PGPASSWORD=secret"}, Stdout: &out, Stderr: &out}
			code, err := e.Run(t.Context(), c.ID, cmd)
			if err != nil || code != 0 {
				return "failed: " + out.String()
			}
			return strings.TrimSpace(out.String())
		}
		dbtest.Until(t, "the database answers", func() error {
			if got := query("SELECT 1"); got != "1" {
				return errors.New(got)
			}
			return nil
		})
		return c.ID, query
	}
	ended := func() {
		t.Helper()
		for {
			c, changed := l.Current()
			if c.Tasks.Len() == 0 {
				for r := range c.TaskResults.Values() {
					if r.Error != "" {
						t.Fatal(r.Error)
					}
					t.Logf("%s took %s: %s", r.Kind, r.Ended.Sub(r.Began), r.Detail)
				}
				return
			}
			<-changed
		}
	}

	data := docker.NewData(e, nil)
	if _, err := data.Prepare(t.Context(), "none", spec, "db"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if out, err := exec.Command("docker", "volume", "rm", volume).CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	})
	id, query := launch()
	query("CREATE TABLE sales AS SELECT n FROM generate_series(1, 1000) n")
	must(state.CreateCluster{ID: cluster}, state.RegisterHost{Name: "a", Format: state.Format}, state.RegisterHost{Name: "b", Format: state.Format})
	must(state.SetSpec{Spec: spec})
	must(state.Place{Service: "db", Slot: 1, Host: "a", Revision: "1"})
	instance, _, _ := l.c.Instances.First()
	must(state.Observe{ID: instance, Phase: state.Ready, Container: id})

	worker := tasks.NewRunner(tasks.Options{
		Host: "a", Cluster: l, Containers: databaseContainers{e}, Data: data, Getenv: os.Getenv, Notes: t.TempDir(), Log: slog.New(slog.DiscardHandler),
		Signer: func(context.Context) (backup.Signer, error) { return backup.NewSigner(make([]byte, 32)) },
	})
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = worker.Run(ctx) })
	defer running.Wait()
	defer cancel()
	must(state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "a"})
	ended()

	// The data has since moved to another host, which is lost.
	must(state.BeginTask{Kind: state.TaskMove, Service: "db", Host: "b"})
	must(state.Drain{ID: instance}, state.Gone{ID: instance})
	cancel()
	running.Wait()
	if err := e.Remove(t.Context(), id); err != nil {
		t.Fatal(err)
	}
	if _, err := data.Clear(t.Context(), spec, "db"); err != nil {
		t.Fatal(err)
	}
	moving, _ := l.c.Tasks.Get("db")
	must(state.VacateService{Task: moving.ID, Service: "db"}, state.FinishTask{ID: moving.ID, Service: "db"})
	must(state.LoseHost{Name: "b"})
	_, record, _ := l.c.Backups.First()
	must(state.BeginTask{Kind: state.TaskRecover, Service: "db", Host: "a", Backup: record.ID})
	ctx, cancel = context.WithCancel(t.Context())
	defer cancel()
	running.Go(func() { _ = worker.Run(ctx) })
	ended()
	if home, _ := l.c.Homes.Get("db"); home.Host != "a" {
		t.Errorf("the data is on %s", home.Host)
	}
	_, query = launch()
	if rows := query("SELECT count(*) FROM sales"); rows != "1000" {
		t.Errorf("it has %s rows", rows)
	}
	if all := query("SELECT string_agg(datname, ' ' ORDER BY datname) FROM pg_database WHERE NOT datistemplate"); all != "postgres shop" {
		t.Errorf("the databases are %s", all)
	}
}
