package tasks

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/internal/helper/volumetool"
	"github.com/supervisord/supervisord/internal/state"
)

// resticRun stores one backup in one repository. trees has the paths at which restic mounts the places.
type resticRun struct {
	*hostTools
	repository repository
	task       state.Task
	places     []state.Mount
	trees      []string
}

// backup takes a snapshot while the files are in use. If a database has changed meanwhile, it replaces that
// snapshot with one that it takes while the writers are paused, for which restic reads only the changed files.
func (r resticRun) backup(ctx context.Context, maxPause time.Duration) (s resticSummary, remark string, err error) {
	began := time.Now()
	live, err := r.repository.backup(ctx, r.task, r.trees)
	if err != nil {
		return live, "", err
	}
	database, err := r.writtenDatabase(ctx, began)
	if err != nil || database == "" {
		return live, "", err
	}
	s, paused, err := r.backupPaused(ctx, cmp.Or(maxPause, state.DefaultMaxPause))
	if err != nil {
		return s, "", fmt.Errorf("copy the database %.200q: %w", database, err)
	}
	s.Added += live.Added
	remark = fmt.Sprintf("; paused for %s because of the database %.200q", paused.Round(10*time.Millisecond), database)
	return s, remark, r.repository.run(ctx, nil, "forget", live.Snapshot)
}

func (r resticRun) backupPaused(ctx context.Context, limit time.Duration) (s resticSummary, paused time.Duration, err error) {
	if err := r.checkPausable(r.places); err != nil {
		return s, 0, err
	}
	r.pausing.Lock()
	defer r.pausing.Unlock()
	paused, err = r.storage.WhilePaused(ctx, r.task.ID, r.places, limit, func(limited context.Context) (err error) {
		began := time.Now()
		database := ""
		if s, err = r.repository.backup(limited, r.task, r.trees); err == nil {
			database, err = r.writtenDatabase(limited, began)
		}
		switch {
		case err != nil && limited.Err() != nil:
			return cmp.Or(ctx.Err(), errPauseEnded(limit))
		case database != "":
			return fmt.Errorf("%.200q changed during the pause: %s", database, foreignWriter)
		}
		return err
	})
	return s, paused, err
}

// writtenDatabase returns a database in the places that has changed since a time, or "".
func (r resticRun) writtenDatabase(ctx context.Context, since time.Time) (string, error) {
	request := volumetool.Request{Op: volumetool.OpFindWritten, Since: since}
	var mounts []state.Mount
	for n, place := range r.places {
		request.Roots = append(request.Roots, volumetool.Root{Name: treeName(n, place.Target), Dir: helperDir(n)})
		mounts = append(mounts, helperMount(place, helperDir(n), true))
	}
	found, err := r.tool(ctx, r.task.ID, mounts, request)
	if err != nil {
		return "", fmt.Errorf("look for a database that is in use: %w", err)
	}
	return found.Database, nil
}
