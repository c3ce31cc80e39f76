package tasks

import (
	"context"
	"errors"
	"fmt"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/base/tempname"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// needsNewStorage reports whether the live server cannot load a task's dump, and a new one can.
func (k dumpKind) needsNewStorage(ctx context.Context, c state.Cluster, t state.Task) bool {
	service := restoredService(t)
	now := k.current(service)
	// A rollback may be the repair of the server, whose active definition must then not write the new files.
	isBroken := !t.ForRollback && plan.CannotServe(now, service, k.Cluster.Now())
	lacksRoot := plan.HasUnknownRoot(now.Spec.Services[service])
	if t.Only != "" || (!isBroken && !lacksRoot) || len(plan.ReplaceableStorage(c, service)) == 0 {
		return false
	}
	db, err := k.liveDatabase(c, service, dump.Options{})
	if err != nil || db.Ready(ctx) != nil {
		return isBroken
	}
	return lacksRoot && errors.Is(db.CheckRestore(ctx, backup.Content{}), dump.ErrCannotRestore)
}

// restoreNewStorage has a temporary server load a dump into new storage, and swaps that in.
func (k dumpKind) restoreNewStorage(ctx context.Context, c state.Cluster, w *work) (string, error) {
	s := c.Spec.Services[restoredService(w.task)]
	all, record, _, err := k.archives(ctx, c, w)
	if err != nil {
		return "", err
	}
	if err := checkEngine(record, *s.Backup, s.Name); err != nil {
		return "", err
	}
	fill := func(ctx context.Context, staged []state.Mount) (detail string, err error) {
		scratch := Scratch{Task: w.task.ID, Name: tempname.New("restore"), Spec: s.Container, Storage: staged}
		err = k.onNewServer(ctx, w, s, scratch, restoreOptions(c, s.Name, all[0].manifest.Service), func(db dump.Engine) error {
			got, err := k.replace(ctx, db, all, w)
			detail = fmt.Sprintf("%s in new storage%s", quantity(got.content.Rows(), "row"), noted(got.notes))
			return err
		})
		if err == nil && k.current(s.Name).Spec.Services[s.Name].Hash != s.Hash {
			err = fmt.Errorf("the definition of %s has changed during the restore; try again", s.Name)
		}
		return detail, err
	}
	return swapper(k).swapPlaces(ctx, w, s.Name, plan.ReplaceableStorage(c, s.Name), fill, true)
}
