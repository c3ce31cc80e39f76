package commands

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// recoveringBackend completes each recovery immediately, and fails those on host broken.
type recoveringBackend struct {
	*apitest.Backend
	broken string
	orders chan string
}

func (b recoveringBackend) BeginTask(ctx context.Context, o api.TaskOrder) (state.Task, error) {
	b.orders <- fmt.Sprintf("%s on %s empty=%v", o.Service, o.To, o.Empty)
	c, _ := b.Current()
	begin := state.BeginTask{Kind: o.Kind, Service: o.Service, Host: o.To, RestoreOptions: o.RestoreOptions}
	if !o.Empty {
		begin.Backup = c.RecoveryBackups(o.Service, o.To)[0].ID
	}
	b.Must(begin)
	c, _ = b.Current()
	task, _ := c.Tasks.Get(o.Service)
	if o.To == b.broken {
		return task, b.Propose(ctx, state.FinishTask{ID: task.ID, Service: o.Service, Error: "no space left"})
	}
	b.Must(state.FinishTask{ID: task.ID, Service: o.Service})
	startInstance(b.Backend, o.Service, o.To)
	return task, nil
}

func startInstance(b *apitest.Backend, service, host string) {
	b.Must(state.Place{Service: service, Slot: 1, Host: host, Revision: "1"})
	c, _ := b.Current()
	for i := range c.Of(service) {
		b.Must(state.Observe{ID: i.ID, Phase: state.Ready, Container: "c"})
	}
}

// serveLostHost serves a cluster whose host "old" is lost with db, which has a
// backup, and cache, which has none. It returns the socket.
func serveLostHost(t *testing.T, b recoveringBackend) string {
	for _, host := range []string{"old", "beta"} {
		b.Must(state.RegisterHost{Name: host, CPUs: 1, Memory: 1 << 30, Format: state.Format})
	}
	c, _ := b.Current()
	alpha, _ := c.Hosts.Get("alpha")
	b.Must(state.RegisterHost{Name: alpha.Name, Server: alpha.Server, CPUs: 64, Memory: 64 << 30, Format: state.Format})
	spec := state.Spec{Hash: "recover", Project: c.Spec.Project, Services: map[string]state.Service{
		"db":    {Name: "db", Hash: "1", Replicas: 1, Stateful: true, Backup: &state.Backup{Engine: "postgres", To: []string{"s3://bucket"}}},
		"cache": {Name: "cache", Hash: "1", Replicas: 1, Stateful: true},
	}}
	b.Must(state.SetSpec{Spec: spec, Base: c.Spec.Revision})
	startInstance(b.Backend, "db", "old")
	startInstance(b.Backend, "cache", "old")
	b.Must(state.BeginTask{Kind: state.TaskBackup, Service: "db", Host: "old"})
	c, _ = b.Current()
	task, _ := c.Tasks.Get("db")
	b.Must(state.FinishTask{ID: task.ID, Service: "db", Record: &state.BackupRecord{Copies: []string{"s3://bucket"}, Rows: 648, Began: b.Now()}})
	b.Must(state.LoseHost{Name: "old"})
	// The host has had the time to reboot.
	b.Advance(5 * time.Minute)
	return serveTasks(t, b.Backend, b)
}

// serveTasks serves a cluster with custom tasks, and returns the socket.
func serveTasks(t *testing.T, b *apitest.Backend, tasks server.TaskBackend) string {
	backend, log := b.API(), slog.New(slog.DiscardHandler)
	backend.TaskBackend = tasks
	socket := filepath.Join(t.TempDir(), "s")
	handler, err := server.Handler(backend, server.Options{Trusted: true, Log: log, Now: b.Now})
	l, listenErr := net.Listen("unix", socket)
	if err := errors.Join(err, listenErr); err != nil {
		t.Fatal(err)
	}
	var serving sync.WaitGroup
	serving.Go(func() { _ = server.Serve(t.Context(), l, handler, log) })
	t.Cleanup(serving.Wait)
	return socket
}

func TestDataRecover(t *testing.T) {
	const db, cache = "db on alpha empty=false", "cache on alpha empty=true"
	for n, tc := range []struct {
		args, input, broken string
		code                int
		orders, output      []string
	}{
		{args: "status", output: []string{"host old is lost with the data of cache, db", "\n    supervisord data recover --from old --empty\n", "  - db is down", "0/1", "lost"}},
		{args: "data recover --from old --empty", input: "yes\n", orders: []string{db, cache}, output: []string{"648 rows", "cache starts on alpha with NO DATA", "Power off old", "db is ready on alpha"}},
		{args: "data recover --from old --empty", input: "no\n", code: 1, output: []string{"not confirmed"}},
		{args: "data recover --from old -y", code: 4, orders: []string{db}, output: []string{"supervisord data recover cache --empty"}},
		{args: "data recover cache", code: 4, output: []string{"supervisord data recover cache --empty"}},
		{args: "data recover db --empty -y", orders: []string{"db on alpha empty=true"}},
		{args: "data recover db -y", broken: "alpha", orders: []string{db, "db on beta empty=false"}, output: []string{"trying beta", "db is ready on beta"}},
		{args: "data recover db --on alpha -y", broken: "alpha", code: 1, orders: []string{db}, output: []string{"no space left"}},
		{args: "data recover db --backup x", code: 5, output: []string{`db has no backup "x"`}},
		{args: "data recover cach", code: 5, output: []string{"did you mean cache?"}},
		{args: "data recover --from beta", code: 4, output: []string{"host beta is not lost"}},
		{args: "data recover", code: 2, output: []string{"either a SERVICE or --from HOST"}},
		{args: "hosts remove old", code: 4, output: []string{"supervisord data recover --from old --empty"}},
	} {
		// Short names keep the socket path within its limit.
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			t.Parallel()
			b := recoveringBackend{apitest.Example(), tc.broken, make(chan string, 10)}
			var out bytes.Buffer
			code := Program{
				Args: strings.Fields(tc.args), Environ: []string{"SUPERVISORD_SOCKET=" + serveLostHost(t, b)},
				Stdin: strings.NewReader(tc.input), Stdout: &out, Stderr: &out,
			}.Run(t.Context())
			var orders []string
			for len(b.orders) > 0 {
				orders = append(orders, <-b.orders)
			}
			missing := slices.DeleteFunc(tc.output, func(text string) bool { return strings.Contains(out.String(), text) })
			if code != tc.code || !slices.Equal(orders, tc.orders) || len(missing) > 0 {
				t.Errorf("%s: exit code %d and orders %q, want %d and %q; the output lacks %q:\n%s", tc.args, code, orders, tc.code, tc.orders, missing, &out)
			}
		})
	}
}

func TestDataRecoverStartsPreviewsEmptyAndNeverFailsForThem(t *testing.T) {
	for broken, want := range map[string]string{"": "pr-1.db starts on alpha with NO DATA", "alpha": "warning: pr-1.db was not recovered"} {
		b := recoveringBackend{apitest.Example(), broken, make(chan string, 10)}
		socket := serveLostHost(t, b)
		db := state.Service{Name: "pr-1.db", Project: "pr-1", Hash: "1", Replicas: 1, Stateful: true}
		spec := state.Spec{Project: "pr-1", Hash: "1", Services: map[string]state.Service{db.Name: db}}
		b.Must(state.InProject{Project: "pr-1", Command: state.SetSpec{Spec: spec, Options: state.ProjectOptions{Expire: new(time.Hour)}}})
		b.Must(state.RegisterHost{Name: "gone", CPUs: 1, Memory: 1 << 30, Format: state.Format})
		startInstance(b.Backend, db.Name, "gone")
		b.Must(state.LoseHost{Name: "gone"})
		var out bytes.Buffer
		code := Program{
			Args: strings.Fields("data recover --from gone --on alpha"), Environ: []string{"SUPERVISORD_SOCKET=" + socket},
			Stdin: strings.NewReader("yes\n"), Stdout: &out, Stderr: &out,
		}.Run(t.Context())
		if code != 0 || len(b.orders) != 1 || <-b.orders != "pr-1.db on alpha empty=true" || !strings.Contains(out.String(), want) {
			t.Errorf("exit code %d, want 0 after an empty recovery and %q:\n%s", code, want, &out)
		}
	}
}
