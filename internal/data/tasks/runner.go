package tasks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/base/diskspace"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/state"
)

// Cluster provides this host's view of the cluster.
type Cluster interface {
	follow.Writable
	follow.Timed
	// Settled reports whether the state is at least as recent as the daemon's
	// start.
	Settled() bool
}

// Containers provides the operations on this host's containers that database
// tasks and restore tests need.
type Containers interface {
	// Run runs a command in a container and returns its exit code. The error
	// wraps ErrNotRunning if the container is not running.
	Run(ctx context.Context, id string, c dump.Command) (exitCode int, err error)
	StartScratch(ctx context.Context, s Scratch) (id string, err error)
	RemoveScratch(ctx context.Context, id string) error
	// Scratches returns a map from scratch container ID to task ID.
	Scratches(ctx context.Context) (map[string]string, error)
	// ScratchLog returns the end of a scratch container's log.
	ScratchLog(ctx context.Context, id string) (string, error)
}

// ErrNotRunning means that the container has exited.
var ErrNotRunning = errors.New("the container is not running")

// Scratch describes a temporary container for a restore test.
type Scratch struct {
	// Task is the ID of the owning task. Name is the container name.
	Task, Name string
	Spec       state.Container
	// Keep makes the container write to the volumes in Spec, rather than to
	// empty volumes that are removed with it.
	Keep bool
	// Seed is a tar archive to extract into the directory SeedDir before the container
	// starts. It may be nil.
	Seed    io.Reader
	SeedDir string
	// Storage replaces the mounts in Spec that have the same targets.
	Storage []state.Mount
	// Names resolve to the loopback address. Joins is the ID of a scratch container whose
	// network namespace and names this container shares, or "".
	Names []string
	Joins string
}

// Options configures a Runner.
type Options struct {
	Host string
	// Machine is a value that differs between a virtual machine and its clone. It may be empty.
	Machine    string
	Cluster    Cluster
	Containers Containers
	// Data and Peers are nil if no data can be moved from other hosts.
	Data  Data
	Peers Peers
	// Links blocks until connections to services whose data is moving will
	// reach them on their new host. It is nil if no connections are forwarded.
	Links  func(ctx context.Context)
	Getenv func(string) string
	// FetchImage ensures that this host has an image. Nil disables the checks that
	// RecoveryFailures reports.
	FetchImage func(ctx context.Context, image string) error
	// HasProject reports whether this host has written the files of a revision, such as its keys.
	// It may be nil.
	HasProject func(revision uint64) bool
	// Signer returns the signer for backup manifests.
	Signer func(context.Context) (backup.Signer, error)
	// Secret returns a secret that all hosts derive from the cluster key. It may be nil.
	Secret func(ctx context.Context, purpose string) ([]byte, error)
	// Notes is a local directory that records the progress of restores and moves.
	Notes string
	// Cache is the directory of restic's cache for buckets. If it is "", each run starts without a cache.
	Cache string
	// Directories returns the directories that have some storage, or that have new volumes if there is none.
	// Nil disables the checks of free space.
	Directories func(ctx context.Context, storage []state.Mount) []string
	// Spare maps host name to the bytes that its volumes may grow. It may be nil.
	Spare func() map[string]int64
	Log   *slog.Logger
}

// Runner runs the tasks that the state assigns to this host.
type Runner struct {
	Options
	*hostTools

	mu      sync.Mutex
	working map[string]*work
	// reported holds the tasks whose result is committed but that may still
	// appear in this host's copy of the state.
	reported  map[string]bool
	frugal    frugal
	readiness readiness
	// swept is set once the containers of the previous daemon's tasks are gone.
	swept atomic.Bool
	// leftovers lists the rehearsals whose containers could not be removed.
	leftovers []string
}

// NewRunner returns a Runner. Call Run to start it.
func NewRunner(o Options) *Runner {
	k := &Runner{Options: o, working: map[string]*work{}, reported: map[string]bool{}}
	k.hostTools = &hostTools{Options: &k.Options, storage: storageOf(o.Data), discarding: make(chan struct{}, 1), newEngine: dump.New}
	return k
}

// work is a running task.
type work struct {
	task     state.Task
	progress *backup.Progress
	begun    time.Time
	cancel   context.CancelFunc
	// away is the service's expected downtime.
	away atomic.Int64
}

const (
	// lookInterval is the Runner's polling interval while the state is
	// unchanged.
	lookInterval = 2 * time.Second
	// reportRetryDelay is the pause before retrying a result that could not be
	// committed.
	reportRetryDelay = time.Second
)

// Run runs tasks until ctx is canceled, and then waits for all of them to
// return. It does nothing until the state has settled.
func (r *Runner) Run(ctx context.Context) error {
	// The daemon calls Run on a settled state, but other callers may not.
	for !r.Cluster.Settled() {
		_, changed := r.Cluster.Current()
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-ctxtime.NextTick(lookInterval):
		}
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	if r.FetchImage != nil {
		wg.Go(func() { r.watchReadiness(ctx) })
	}
	if r.Signer != nil {
		wg.Go(func() { r.witness().Watch(ctx) })
	}
	wg.Go(func() { r.discardCopies(ctx) })
	if r.storage != nil {
		wg.Go(func() { r.settleSwaps(ctx) })
	}
	for {
		c, changed := r.Cluster.Current()
		if !r.swept.Load() {
			// This host's tasks are restarted below, with new containers.
			r.swept.Store(r.removeScratches(ctx, ""))
		}
		r.discardLeftovers(ctx)
		if r.Data != nil {
			r.settleMoves(ctx, c)
		}
		r.begin(ctx, c, &wg)
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-ctxtime.NextTick(lookInterval):
		}
	}
}

func storesOf(o Options) stores { return stores{o.Host, o.Getenv} }

// begin starts this host's tasks that are not running yet, and cancels running
// tasks that are no longer assigned to it.
func (r *Runner) begin(ctx context.Context, c state.Cluster, wg *sync.WaitGroup) {
	r.mu.Lock()
	defer r.mu.Unlock()
	wanted := map[string]bool{}
	for t := range c.Tasks.Values() {
		if t.Host != r.Host {
			continue
		}
		wanted[t.ID] = true
		if r.working[t.ID] != nil || r.reported[t.ID] {
			continue
		}
		whileWanted, cancel := context.WithCancel(ctx)
		w := &work{task: t, progress: &backup.Progress{}, begun: r.Cluster.Now(), cancel: cancel}
		r.working[t.ID] = w
		wg.Go(func() {
			defer cancel()
			defer r.frugal.begin()()
			cmd, ended := r.do(whileWanted, c, w)
			if !ended && ctx.Err() == nil && t.Kind == state.TaskRestoreTest {
				// The engine may finish starting a container after the task was canceled.
				r.removeScratches(ctx, t.ID)
			}
			// Committing the result removes the task from the state, and this
			// host may see the removal before the proposal returns.
			reported := ended && r.report(ctx, c, w, cmd)
			if reported && t.Kind == state.TaskMove {
				wg.Go(func() { mover{r.hostTools}.moveReturned(ctx, t) })
			}
			r.mu.Lock()
			defer r.mu.Unlock()
			delete(r.working, t.ID)
			if reported {
				r.reported[t.ID] = true
			}
		})
	}
	for id, w := range r.working {
		if !wanted[id] {
			w.cancel()
		}
	}
	for id := range r.reported {
		if !wanted[id] {
			delete(r.reported, id)
		}
	}
}

// started reports whether this host has begun to work on a task.
func (r *Runner) started(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.working[id] != nil || r.reported[id]
}

// Progress returns the progress of this host's tasks.
func (r *Runner) Progress() []exchange.TaskProgress {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := []exchange.TaskProgress{}
	for _, w := range r.working {
		out = append(out, exchange.TaskProgress{
			ID: w.task.ID, Kind: string(w.task.Kind), Service: w.task.Service, Host: r.Host, Backup: w.task.Backup,
			Phase: w.progress.Phase(), Dumped: w.progress.Dumped.Load(),
			Stored: w.progress.Stored.Load(), Seconds: r.Cluster.Now().Sub(w.begun).Seconds(),
			AwaySeconds: time.Duration(w.away.Load()).Seconds(),
		})
	}
	return out
}

// do runs a task and returns its result. If ctx is canceled, there is no result
// to report: either the task is no longer wanted, or the daemon runs it again
// after a restart.
func (r *Runner) do(ctx context.Context, c state.Cluster, w *work) (cmd state.FinishTask, ended bool) {
	t := w.task
	var err error
	if t.AfterMigration {
		w.progress.Enter("wait")
		if c, err = r.awaitMigration(ctx, t); err != nil {
			return state.FinishTask{ID: t.ID, Service: t.Service, Error: errorSummary(err)}, ctx.Err() == nil
		}
	}
	c = c.For(t.Service)
	log := r.Log.With("task", t.ID, "kind", t.Kind, "service", t.Service)
	log.InfoContext(ctx, "task started", "backup", t.Backup)
	cmd = state.FinishTask{ID: t.ID, Service: t.Service}
	switch t.Kind {
	case state.TaskBackup:
		err = r.backup(ctx, c, w, &cmd)
	case state.TaskRestoreTest:
		err = r.kindOf(c, t).test(ctx, c, w, &cmd)
	case state.TaskRestore:
		err = r.restore(ctx, c, w, &cmd)
	case state.TaskPrune:
		err = r.prune(ctx, c, w, &cmd)
	case state.TaskMove:
		err = mover{r.hostTools}.move(ctx, w, &cmd)
	case state.TaskRecover:
		err = r.recover(ctx, c, w, &cmd)
	default:
		err = fmt.Errorf("this version does not support tasks of kind %q", t.Kind)
	}
	if ctx.Err() != nil {
		log.InfoContext(ctx, "task was interrupted", "err", err)
		return cmd, false
	}
	if err != nil {
		cmd.Error = errorSummary(err)
		if full, ok := errors.AsType[*diskspace.Error](err); ok && t.Kind == state.TaskRestoreTest {
			cmd.Needs = full.Needs
		}
		_, inDoubt := errors.AsType[doubtful](err)
		latest, _ := r.current(t.Service).Tasks.Get(t.Service)
		cmd.Unchanged = latest.Committed && !inDoubt
		log.WarnContext(ctx, "task failed", "err", err)
	} else {
		log.InfoContext(ctx, "task completed", "detail", cmd.Detail)
	}
	return cmd, true
}

// awaitMigration returns the state once a task waits for no migration.
func (r *Runner) awaitMigration(ctx context.Context, t state.Task) (state.Cluster, error) {
	for {
		c, changed := r.Cluster.Current()
		if waits, err := c.AwaitsMigration(t, r.Cluster.Now()); !waits {
			return c, err
		}
		select {
		case <-ctx.Done():
			return c, ctx.Err()
		case <-changed:
		case <-ctxtime.NextTick(lookInterval):
		}
	}
}

// errorSummary formats an error for storage in the state: on one line and limited in
// length.
func errorSummary(err error) string { return text.Error(err, 800) }

// report commits a task's result, retrying as long as necessary.
func (r *Runner) report(ctx context.Context, c state.Cluster, w *work, cmd state.FinishTask) (done bool) {
	for {
		refused := r.Cluster.Propose(ctx, cmd)
		err := refused
		if errors.Is(err, state.ErrRefused) {
			err = nil
		}
		if err == nil && w.task.Kind == state.TaskRestore {
			if err := os.Remove(filepath.Join(r.Notes, w.task.ID)); err != nil && !errors.Is(err, os.ErrNotExist) {
				r.Log.WarnContext(ctx, "cannot remove a restore record", "err", err)
			}
		}
		if refused == nil {
			r.release(ctx, c, cmd.Record)
			return true
		}
		if err == nil {
			// An earlier attempt may have been committed, even if this host's state does not show it
			// yet. If none was, the backup is still held, and the next sweep removes it.
			now, _ := r.Cluster.Current()
			if _, known := now.FindBackup(w.task.Backup); known {
				r.release(ctx, c, cmd.Record)
			}
			return true
		}
		r.Log.WarnContext(ctx, "cannot report a task's result, retrying", "task", w.task.ID, "err", err)
		select {
		case <-ctx.Done():
			return false
		case <-time.After(reportRetryDelay):
		}
	}
}

// release removes the hold on a backup that is now recorded in the state. While
// the hold exists, the next backup removes the held backup, which would
// otherwise remain forever if this host stopped before reporting it and was
// then lost.
func (r *Runner) release(ctx context.Context, c state.Cluster, stored *state.BackupRecord) {
	if stored == nil {
		return
	}
	for _, t := range r.stores().targets(c, stored.Service, stored.Copies) {
		if err := backup.Release(ctx, t, place(c, stored.Service), stored.ID); err != nil {
			r.Log.WarnContext(ctx, "a backup record remains until the next backup", "backup", stored.ID, "target", t.String(), "err", err)
		}
	}
}

// removeScratches removes the scratch containers and temporary volumes of a task, or
// of all tasks if task is "".
func (h *hostTools) removeScratches(ctx context.Context, task string) bool {
	all, err := h.Containers.Scratches(ctx)
	if err == nil {
		for id, of := range all {
			if task == "" || of == task {
				err = errors.Join(err, h.Containers.RemoveScratch(ctx, id))
			}
		}
	}
	if err == nil && h.storage != nil {
		err = h.storage.RemoveTemporary(ctx, task)
	}
	if err != nil && ctx.Err() == nil {
		h.Log.WarnContext(ctx, "cannot remove the containers of interrupted restore tests, retrying", "err", err)
	}
	return err == nil
}

func place(c state.Cluster, service string) backup.Place {
	return backup.Place{Cluster: c.ID, Service: service}
}

// execer runs database tools in a container.
type execer struct {
	containers Containers
	container  string
}

func (e execer) Exec(ctx context.Context, c dump.Command) (int, error) {
	return e.containers.Run(ctx, e.container, c)
}

// database returns the dump engine for a service's database in a container. o
// specifies whether the database is new.
func (h *hostTools) database(s state.Service, container string, o dump.Options) (dump.Engine, error) {
	if s.Backup == nil {
		return nil, notBacked(s.Name)
	}
	o.Engine = s.Backup.Engine
	o.Database = s.Backup.Database
	o.LowPriority = s.Backup.LowPriority
	o.Cores = runtime.NumCPU()
	o.Command = slices.Concat(s.Container.Entrypoint, s.Container.Command)
	if s.Database != nil {
		o.Port = s.Database.Port
	}
	return h.newEngine(o, execer{h.Containers, container})
}

// serving returns the container of a service's ready instance on a host.
func serving(c state.Cluster, host, service string) (string, error) {
	for i := range c.Of(service) {
		if i.Phase == state.Ready && i.Host == host && i.Container != "" {
			return i.Container, nil
		}
	}
	return "", fmt.Errorf("no instance of %s is ready on %s", service, host)
}
