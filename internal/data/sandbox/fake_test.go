package sandbox

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/decide/rehearsal"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// row stands for a value in production's data.
	row     = "jane@row.test"
	forever = 1000 * time.Hour
)

// fakeJob is the behavior of an image.
type fakeJob struct {
	takes    time.Duration
	exitCode int
	output   string
	// connected is how long the job has a session, and locks is how long it locks the table.
	connected, locks time.Duration
	// leaves replaces the catalog.
	leaves rehearsal.Catalog
	// outputHangs keeps the output open after the exit.
	outputHangs                  bool
	startErr, waitErr, outputErr error
}

// rig is a host with fake containers and a fake server.
type rig struct {
	*Host
	jobs map[string]fakeJob
	// restoreErr fails the restore, and wrap changes the error that the use of a copy returns.
	restoreErr error
	wrap       func(error) error
	// fails returns the error of a method of Server. image is the last job's image, and age is the time since its start.
	fails func(method, image string, age time.Duration) error

	mu      sync.Mutex
	catalog rehearsal.Catalog
	image   string
	began   time.Time
	calls   []string
	updates []rehearsal.Update
	log     strings.Builder
}

func notes(size int64, columns map[string]int) rehearsal.Catalog {
	return rehearsal.Catalog{{
		OID: 1, Name: "app", Version: "16.4", Size: size,
		Relations: []rehearsal.Relation{{OID: 7, Name: "notes", File: 7, Columns: columns}},
	}}
}

func newRig(jobs map[string]fakeJob) *rig {
	r := &rig{
		jobs: jobs, catalog: notes(1000, map[string]int{"id": 1, "title": 2}),
		wrap: func(err error) error { return err }, fails: func(string, string, time.Duration) error { return nil },
	}
	r.Host = NewHost(Options{
		Containers: r, Log: slog.New(slog.NewTextHandler(&r.log, nil)),
		Connect: func(context.Context, string, state.Service) Server { return r },
		Prepare: func(context.Context, rehearsal.Order) func() {
			r.called("prepare")
			return func() { r.called("release") }
		},
	})
	return r
}

// inBubble runs a subtest in virtual time.
func inBubble(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

// runs returns a run for each image, whose name up to the colon is the service's.
func runs(images ...string) (all []rehearsal.Run) {
	for _, image := range images {
		service, _, _ := strings.Cut(image, ":")
		all = append(all, rehearsal.Run{Service: service, Container: state.Container{Image: image}})
	}
	return all
}

func orderOf(images ...string) rehearsal.Order {
	return rehearsal.Order{
		Host: "b", Backup: state.BackupRecord{ID: "db-9", DumpSize: 100, Version: "15.8"}, Jobs: runs(images...),
		Database: state.Service{Name: "db", Container: state.Container{Image: "sha256:1", Named: "postgres:16"}},
	}
}

func (r *rig) run(ctx context.Context, o rehearsal.Order) (rehearsal.Database, error) {
	return r.Run(ctx, o, r.send)
}

// send has no lock, so that the race detector reports concurrent calls.
func (r *rig) send(u rehearsal.Update) { r.updates = append(r.updates, u) }

func (r *rig) output() (lines []string) {
	for _, u := range r.updates {
		if u.Output != "" {
			lines = append(lines, u.Output)
		}
	}
	return lines
}

func (r *rig) called(what string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls = append(r.calls, what)
}

func (r *rig) wantCalls(t *testing.T, want string) {
	t.Helper()
	r.mu.Lock()
	defer r.mu.Unlock()
	if got := strings.Join(r.calls, ", "); got != want {
		t.Errorf("the calls are\n%s, want\n%s", got, want)
	}
}

// onlyJob runs an order, and returns the outcome of its only job.
func (r *rig) onlyJob(t *testing.T, o rehearsal.Order) rehearsal.Job {
	t.Helper()
	db, err := r.run(t.Context(), o)
	if err != nil || len(db.Jobs) != 1 || db.Result != db.Jobs[0].Result {
		t.Fatalf("got %+v, %v, want one job with the result of the database", db, err)
	}
	return db.Jobs[0]
}

// restoreTime is how long the fake restore takes. It has read half of the dump during that time.
const restoreTime = 2500 * time.Millisecond

func (r *rig) WithCopy(
	ctx context.Context, _ string, _ rehearsal.Order, p *backup.Progress, use func(context.Context, string) error,
) error {
	r.called("restore")
	defer r.called("discard")
	p.Dumped.Store(50)
	p.Enter("restore")
	if err := ctxtime.Sleep(ctx, restoreTime); err != nil {
		return err
	}
	if r.restoreErr != nil {
		return r.restoreErr
	}
	return r.wrap(use(ctx, "copy"))
}

func (r *rig) StartJob(_ context.Context, _, copyID string, spec state.Container) (string, error) {
	r.called(fmt.Sprintf("start %s in %s", spec.Image, copyID))
	r.mu.Lock()
	defer r.mu.Unlock()
	r.image, r.began = spec.Image, time.Now()
	if leaves := r.jobs[spec.Image].leaves; leaves != nil {
		r.catalog = leaves
	}
	return spec.Image, r.jobs[spec.Image].startErr
}

func (r *rig) Wait(ctx context.Context, id string) (int, error) {
	if err := ctxtime.Sleep(ctx, r.jobs[id].takes); err != nil {
		return 0, err
	}
	return r.jobs[id].exitCode, r.jobs[id].waitErr
}

func (r *rig) Output(ctx context.Context, id string, to io.Writer) error {
	job := r.jobs[id]
	for part := range slices.Chunk([]byte(job.output), 5) {
		if _, err := to.Write(part); err != nil {
			return err
		}
	}
	if job.outputHangs {
		return ctxtime.Sleep(ctx, forever)
	}
	return job.outputErr
}

func (r *rig) RemoveScratch(_ context.Context, id string) error {
	r.called("remove " + id)
	return nil
}

func (r *rig) failure(method string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.fails(method, r.image, time.Since(r.began))
}

func (r *rig) Settle(context.Context) error {
	r.called("settle")
	return r.failure("settle")
}

func (r *rig) Catalog(context.Context, rehearsal.Catalog) (rehearsal.Catalog, error) {
	if err := r.failure("catalog"); err != nil {
		return nil, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.catalog, nil
}

func (r *rig) Sample(context.Context) (s rehearsal.Sample, err error) {
	if err := r.failure("sample"); err != nil {
		return s, err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	job, age := r.jobs[r.image], time.Since(r.began)
	if age < job.connected {
		s.Sessions = 1
	}
	if age < job.locks {
		s.Locks = []rehearsal.Lock{{Database: 1, Relation: 7, Transaction: "3/1", Mode: "AccessExclusiveLock"}}
	}
	return s, nil
}

func (r *rig) Close() { r.called("close") }

// failing returns a rig.fails that fails one method, once an image has run for a time. The empty image selects the time before any job.
func failing(method, image string, after time.Duration) func(string, string, time.Duration) error {
	return func(m, i string, age time.Duration) error {
		if m == method && i == image && age >= after {
			return fmt.Errorf("%s has met %s", method, row)
		}
		return nil
	}
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Errorf("the error is %v, want %q", err, text)
	}
}
