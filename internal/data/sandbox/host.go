// Package sandbox runs rehearsals. A copy of the database runs without a network, and the jobs join its
// network namespace, in which the database's names resolve to the loopback address.
//
// Nothing is committed. A rehearsal lasts as long as its request, and a daemon that starts removes
// the containers of earlier rehearsals along with those of restore tests.
package sandbox

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/base/diskspace"
	"github.com/supervisord/supervisord/internal/base/tempname"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/decide/rehearsal"
	"github.com/supervisord/supervisord/internal/state"
)

// Containers runs the temporary containers of a rehearsal.
type Containers interface {
	// WithCopy restores the order's backup into a container without a network, and calls use with its ID.
	// It cancels use at the disk's reserve, and finally removes all containers of the task.
	WithCopy(ctx context.Context, task string, o rehearsal.Order, p *backup.Progress, use func(ctx context.Context, id string) error) error
	// StartJob starts a container in the network namespace of the copy.
	StartJob(ctx context.Context, task, copyID string, spec state.Container) (id string, err error)
	Wait(ctx context.Context, id string) (exitCode int, err error)
	// Output copies a container's output until the container exits.
	Output(ctx context.Context, id string, to io.Writer) error
	RemoveScratch(ctx context.Context, id string) error
}

// Server measures the copy of a database.
type Server interface {
	// Settle completes the background work that follows a restore.
	Settle(ctx context.Context) error
	// Catalog describes the databases in known, or all if known is nil.
	Catalog(ctx context.Context, known rehearsal.Catalog) (rehearsal.Catalog, error)
	Sample(ctx context.Context) (rehearsal.Sample, error)
	Close()
}

// Options configures a Host.
type Options struct {
	Containers Containers
	// Connect returns the server in a container. It is used until ctx is canceled or Close is called.
	Connect func(ctx context.Context, container string, s state.Service) Server
	// Prepare provides an order's files and notes its images. It returns a function that releases the files.
	Prepare func(ctx context.Context, o rehearsal.Order) (release func())
	Log     *slog.Logger
}

// Host runs the orders for this host, one at a time.
type Host struct {
	Options
	turn chan struct{}
}

// NewHost returns a Host.
func NewHost(o Options) *Host { return &Host{Options: o, turn: make(chan struct{}, 1)} }

// progressEvery is the interval between updates, which also show the caller that this host is alive.
const progressEvery = time.Second

// run is one order in progress.
type run struct {
	*Host
	order rehearsal.Order
	task  string
	// progress has the current phase.
	progress backup.Progress

	mu      sync.Mutex
	service string
	send    func(rehearsal.Update)
}

// Run carries out an order. It does not call send concurrently.
func (h *Host) Run(ctx context.Context, o rehearsal.Order, send func(rehearsal.Update)) (rehearsal.Database, error) {
	r := &run{Host: h, order: o, task: tempname.New("rehearsal"), service: o.Database.Name, send: send}
	r.progress.Enter(rehearsal.PhaseQueued)
	var ticker sync.WaitGroup
	defer ticker.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ticker.Go(func() {
		for tick := time.Tick(progressEvery); ; {
			select {
			case <-ctx.Done():
				return
			case <-tick:
				r.update("")
			}
		}
	})
	select {
	case h.turn <- struct{}{}:
		defer func() { <-h.turn }()
	case <-ctx.Done():
		return rehearsal.Database{}, context.Cause(ctx)
	}
	defer h.Prepare(ctx, o)()
	return r.carryOut(ctx)
}

func (r *run) carryOut(ctx context.Context) (rehearsal.Database, error) {
	o := r.order
	db := rehearsal.Database{
		Service: o.Database.Name, Result: rehearsal.Passed, Host: o.Host, Image: o.Database.Container.Image,
		Backup: o.Backup.ID, BackupAt: o.Backup.Began, BackupVersion: o.Backup.Version, Jobs: []rehearsal.Job{},
	}
	if named := o.Database.Container.Named; named != "" {
		db.Image = named
	}
	r.Log.InfoContext(ctx, "rehearsal started", "service", db.Service, "backup", db.Backup)
	began := time.Now()
	err := r.Containers.WithCopy(ctx, r.task, o, &r.progress, func(ctx context.Context, id string) error {
		db.Restored = true
		db.RestoreSeconds = rehearsal.Seconds(time.Since(began))
		server := r.Connect(ctx, id, o.Database)
		defer server.Close()
		return r.runJobs(ctx, id, server, &db)
	})
	full, isFull := errors.AsType[*diskspace.Error](err)
	_, rejected := errors.AsType[rehearsal.NotRestoredError](err)
	notStarted, isNotStarted := errors.AsType[notStartedError](err)
	switch {
	case err == nil:
		r.Log.InfoContext(ctx, "rehearsal completed", "service", db.Service, "result", db.Result)
		return db, nil
	case ctx.Err() != nil:
		r.Log.InfoContext(ctx, "rehearsal was interrupted", "service", db.Service)
		return db, context.Cause(ctx)
	case isFull:
		return db, full
	case rejected && o.NewImage:
		r.update(text.Error(err, maxLine))
		db.Result = rehearsal.Failed
		return db, nil
	case o.Private && isNotStarted:
		return db, notStarted
	case o.Private:
		// The errors of a restore or a query may quote rows.
		r.Log.WarnContext(ctx, "rehearsal failed", "service", db.Service, "err", err)
		return db, fmt.Errorf("phase %s failed; the daemon's log on %s has the cause", r.progress.Phase(), o.Host)
	}
	return db, err
}

// runJobs runs the controls and the new jobs, and adds their outcomes to db.
func (r *run) runJobs(ctx context.Context, copyID string, server Server, db *rehearsal.Database) error {
	r.enter(rehearsal.PhaseVacuum, db.Service)
	if err := server.Settle(ctx); err != nil {
		return err
	}
	for _, control := range r.order.Controls {
		r.enter(rehearsal.PhaseControl, control.Service)
		seen, err := r.observe(ctx, copyID, server, control, nil, max(control.Timeout(), rehearsal.DefaultTimeout))
		if err != nil {
			return err
		}
		if seen.ExitCode != 0 {
			db.ActiveFailed = append(db.ActiveFailed, control.Service)
		}
	}
	base, err := server.Catalog(ctx, nil)
	if err != nil {
		return err
	}
	if db.Size = base.Size(); len(base) > 0 {
		db.Version = base[0].Version
	}
	before := base
	for _, job := range r.order.Jobs {
		r.enter(rehearsal.PhaseMigrate, job.Service)
		seen, err := r.observe(ctx, copyID, server, job, base, job.Timeout())
		if err != nil {
			return err
		}
		// The last statement of a stopped job may still be running, and a failed job may have crashed the server.
		if seen.Before, seen.After = before, before; seen.Stopped == "" {
			if after, err := server.Catalog(ctx, base); err == nil {
				seen.After = after
			} else if seen.ExitCode == 0 {
				return err
			} else {
				r.update("cannot read the catalog after the job: " + text.Error(err, maxLine))
			}
		}
		outcome := r.order.Judge(job, seen, db.ActiveFailed)
		db.Jobs, db.Result, before = append(db.Jobs, outcome), rehearsal.Worse(db.Result, outcome.Result), seen.After
		if seen.ExitCode != 0 {
			break
		}
	}
	return ctx.Err()
}

func (r *run) enter(phase, service string) {
	r.mu.Lock()
	r.service = service
	r.progress.Enter(phase)
	r.mu.Unlock()
	r.update("")
}

// update sends the current phase, and a line of output unless the order is private.
func (r *run) update(output string) {
	if output != "" && r.order.Private {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	u := rehearsal.Update{Phase: r.progress.Phase(), Service: r.service, Host: r.order.Host, Output: output}
	if size := r.order.Backup.DumpSize; u.Phase == "restore" && size > 0 {
		u.Fraction = min(1, float64(r.progress.Dumped.Load())/float64(size))
	}
	r.send(u)
}
