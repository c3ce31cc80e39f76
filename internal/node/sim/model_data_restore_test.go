package sim

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/data/tasks"
	"github.com/supervisord/supervisord/internal/state"
)

// restoreDump mirrors dumpKind.restore in package tasks.
func (r backupRunner) restoreDump(ctx context.Context, c state.Cluster, t state.Task, note *taskNote, again bool) error {
	if note.swapped {
		return nil
	}
	if note.dump == nil {
		if err := r.loadCopy(ctx, c, t, note, again); err != nil {
			return err
		}
	}
	t.InServer = true
	if err := tasks.AwaitSwapCommit(ctx, r.cluster, t); err != nil {
		return err
	}
	defer r.model.lockTables(t)()
	if err := ctxtime.Sleep(ctx, r.sim.dice.Between("swap/"+t.Service, 0, time.Second)); err != nil {
		return err
	}
	defer r.model.checkOneMoment()
	return r.onDestination(ctx, t, func(db *dataContainer) {
		r.model.beginSwap(t)
		r.model.endSwap(t)
		r.model.loadDump(db, note.dump.contents())
		note.swapped = true
		r.model.backups.loaded[t.ID] = true
		r.model.checkFailedRestore(t.ID)
	})
}

func (r backupRunner) loadCopy(ctx context.Context, c state.Cluster, t state.Task, note *taskNote, again bool) error {
	var patience time.Duration
	if again || r.cluster.Now().Sub(t.Began) > 10*time.Second {
		patience = 5 * time.Minute
	}
	starting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	var db *dataContainer
	if err := r.onDestination(starting, t, func(k *dataContainer) { db = k }); err != nil {
		return err
	}
	defer r.model.lockTables(t)()
	b, err := r.readFor(ctx, c, t, c.Spec)
	if err != nil {
		return err
	}
	defer r.model.lock()()
	if !db.running {
		return errors.New("the container is not running")
	}
	note.dump = &b
	return nil
}

// onDestination waits for the task's database, and calls use with the model's lock held.
func (r backupRunner) onDestination(ctx context.Context, t state.Task, use func(*dataContainer)) error {
	for {
		c, _ := r.cluster.Current()
		unlock := r.model.lock()
		db, err := r.serving(c, t.Service)
		if err == nil {
			use(db)
		}
		unlock()
		if err == nil {
			return nil
		}
		s, defined := c.Service(t.Service)
		if home := c.HomeOf(s); !defined || (home != "" && home != r.name) {
			return fmt.Errorf("%s has left %s", t.Service, r.name)
		}
		if ctxtime.Sleep(ctx, time.Second) != nil {
			return err
		}
	}
}
