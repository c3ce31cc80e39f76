package tasks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/base/tempname"
	"github.com/supervisord/supervisord/internal/data/pitr"
	"github.com/supervisord/supervisord/internal/state"
)

// Target opens a backup target on this host, with its stall limit. expectedSize is the size
// of the next archive, or 0 if it is unknown. If the target cannot be opened, its methods fail.
func (r *Runner) Target(s state.BackupSettings, name string, expectedSize int64) backup.Target {
	return storesOf(r.Options).limited(s, name, expectedSize)
}

func (s stores) limited(settings state.BackupSettings, name string, expectedSize int64) backup.Target {
	return backup.WithStallLimit(s.open(settings, name, expectedSize), settings.StallTimeout)
}

// replays reports whether a backup ID names a point of a continuous backup.
func replays(id string) bool {
	_, ok := state.ParsePoint(id)
	return ok
}

// resolve finds the files for the task's point.
func (k walKind) resolve(ctx context.Context, c state.Cluster, w *work) (*pitr.Replay, error) {
	if k.Data == nil {
		return nil, errors.New("this host cannot replay continuous backups")
	}
	r := &pitr.Replay{
		Task: w.task, Cluster: k.Cluster, Containers: k.Containers, Progress: w.progress,
		Target: func(name string) backup.Target {
			return k.stores().limited(c.BackupSettingsOf(w.task.Service), name, 0)
		},
	}
	return r, r.Resolve(ctx)
}

// test runs a restore test of a continuous backup.
func (k walKind) test(ctx context.Context, c state.Cluster, w *work, cmd *state.FinishTask) error {
	r, err := k.resolve(ctx, c, w)
	if err == nil {
		err = r.Audit(ctx)
	}
	if err == nil {
		cmd.Detail, err = k.replay(ctx, c, w, r, c.Spec.Services[w.task.Service], Scratch{})
	}
	cmd.Damaged = errors.Is(err, backup.ErrDamaged)
	return err
}

// restore replaces the data directory of a service with a point of a continuous backup.
func (k walKind) restore(ctx context.Context, c state.Cluster, w *work, cmd *state.FinishTask) (err error) {
	detail, resumed, err := k.resumeSwap(ctx, w)
	if resumed {
		cmd.Detail = detail
		return err
	}
	if w.task.Only != "" {
		return errors.New("a point in time is restored as a whole server, so --only does not apply")
	}
	service := restoredService(w.task)
	r, err := k.resolve(ctx, c, w)
	if err != nil {
		return err
	}
	place, err := r.Storage(c.Spec, service)
	if err != nil {
		return err
	}
	cmd.Detail, err = k.swapIn(ctx, w, service, []state.Mount{place}, func(ctx context.Context, staged []state.Mount) (string, error) {
		return k.replay(ctx, c, w, r, c.Spec.Services[service], Scratch{Storage: staged})
	})
	return err
}

// recover restores a point of a continuous backup as the service's data on this host.
func (k walKind) recover(ctx context.Context, c state.Cluster, w *work, cmd *state.FinishTask) error {
	r, err := k.resolve(ctx, c, w)
	if err != nil {
		return err
	}
	place, err := r.Storage(c.Spec, w.task.Service)
	if err != nil {
		return err
	}
	m := mover{k.hostTools}
	spec, err := m.reserveEmpty(ctx, w)
	if err != nil {
		return err
	}
	if err := checkReserved(c.Spec, w.task.Service, []state.Mount{place}, spec.DataOf(w.task.Service)); err != nil {
		return err
	}
	return m.fillDatabase(ctx, w, spec, func(s state.Service) (err error) {
		cmd.Detail, err = k.replay(ctx, c, w, r, s, Scratch{Keep: true})
		return err
	})
}

// replay runs a replay in a temporary container of a service, with the storage that s
// selects, and shuts the server down cleanly.
func (k walKind) replay(ctx context.Context, c state.Cluster, w *work, r *pitr.Replay, service state.Service, s Scratch) (detail string, err error) {
	s.Task = w.task.ID
	s.Name = tempname.New("replay")
	s.Spec = service.Container
	container := &replayContainer{tools: k.hostTools, scratch: s}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		if container.id != "" {
			err = errors.Join(err, k.Containers.RemoveScratch(ctx, container.id))
		}
	}()
	if err := k.withinDatabaseSpace(ctx, w, func(ctx context.Context) (err error) {
		detail, err = r.Run(ctx, service, c.Spec.Backup.Identity, container)
		return err
	}); err != nil {
		return "", err
	}
	w.progress.Enter("stop")
	return detail, k.Data.End(ctx, container.id)
}

// replayContainer implements pitr.Scratch.
type replayContainer struct {
	tools   *hostTools
	scratch Scratch
	id      string
}

// Start implements pitr.Scratch.
func (c *replayContainer) Start(ctx context.Context, dir string, files io.Reader) (_ string, err error) {
	c.scratch.SeedDir = dir
	c.scratch.Seed = files
	c.id, err = c.tools.Containers.StartScratch(ctx, c.scratch)
	return c.id, err
}

// Exited implements pitr.Scratch.
func (c *replayContainer) Exited(ctx context.Context, err error) error {
	if !errors.Is(err, ErrNotRunning) {
		return nil
	}
	return fmt.Errorf("the temporary database exited during the replay%s", c.tools.scratchLog(ctx, c.id))
}

// probe checks that this host can open and decrypt the base backup for a point.
func (k walKind) probe(ctx context.Context, c state.Cluster, point state.BackupRecord) error {
	w := &work{task: state.Task{Kind: state.TaskRestoreTest, Service: point.Service, Backup: point.ID}, progress: &backup.Progress{}}
	keys, err := keysOf(c, point)
	if err != nil {
		return err
	}
	r, err := k.resolve(ctx, c, w)
	if err != nil {
		return err
	}
	return r.Probe(ctx, keys)
}
