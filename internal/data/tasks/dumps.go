package tasks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/base/tempname"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// take runs a backup job.
func (k dumpKind) take(ctx context.Context, c state.Cluster, w *work, job backup.Job, cmd *state.FinishTask) error {
	db, err := k.liveDatabase(c, w.task.Service, dump.Options{})
	if err != nil {
		return err
	}
	job.Dumper = db
	m, copies, err := job.Run(ctx)
	if err == nil {
		err = describeBackup(c, m, job.Signer, copies, "", cmd)
	}
	// Without root, a new server restores the backup.
	hasOtherWay := plan.HasUnknownRoot(c.Spec.Services[w.task.Service]) && len(plan.ReplaceableStorage(c, w.task.Service)) > 0
	if err == nil && !hasOtherWay {
		k.noteUnrestorable(ctx, db, m.Content, cmd)
	}
	return err
}

func (k dumpKind) test(ctx context.Context, c state.Cluster, w *work, cmd *state.FinishTask) error {
	return k.testCopies(ctx, c, w, cmd, k.tryRestore)
}

// tryRestore restores an archive into a scratch container and then removes the
// container.
func (k dumpKind) tryRestore(ctx context.Context, s state.Service, w *work, a archive) (detail string, err error) {
	w.progress.Enter("start")
	id, err := k.Containers.StartScratch(ctx, Scratch{Task: w.task.ID, Name: tempname.New("drill"), Spec: s.Container})
	if err != nil {
		return "", serverError{err}
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		err = errors.Join(err, k.Containers.RemoveScratch(ctx, id))
	}()
	db, err := k.database(s, id, dump.Options{Strict: true, Fresh: plan.HasUnknownRoot(s)})
	if err != nil {
		return "", err
	}
	if err := k.awaitScratch(ctx, db, id); err != nil {
		return "", err
	}
	begun := k.Cluster.Now()
	got, err := k.replace(ctx, db, []archive{a}, w)
	if errors.Is(err, dump.ErrReplica) {
		// A replica's backup is restored to its primary, whose definition is unknown here.
		got.content, got.notes, err = k.load(ctx, db, []archive{a}, copyName(w.task), w)
		got.notes = append(got.notes, "the service is a replica, so the switch to the restored data was not tested")
	}
	if err != nil && !gone(err) && !errors.Is(err, dump.ErrStalled) && db.Ready(ctx) != nil {
		// The server crashed or was killed, typically for lack of memory or disk space.
		err = serverError{fmt.Errorf("the temporary database stopped%s: %w", k.scratchLog(ctx, id), err)}
	}
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%s with %s in %s%s", quantity(int64(len(got.content.Tables)), "table"), quantity(got.content.Rows(), "row"),
		k.Cluster.Now().Sub(begun).Round(100*time.Millisecond), noted(got.notes)), nil
}

// replaced is the result of a restore in place.
type replaced struct {
	content backup.Content
	notes   []string
}

// loadChecked loads the copy that will replace a server's databases.
func (k dumpKind) loadChecked(ctx context.Context, db dump.Engine, all []archive, w *work) (backup.Content, []string, error) {
	content, err := selected(all[0].manifest.Content, w.task)
	if err != nil {
		return content, nil, err
	}
	if err := db.CheckRestore(ctx, content); err != nil {
		return content, nil, serverError{err}
	}
	return k.load(ctx, db, all, copyName(w.task), w)
}

// replace restores a backup in place of a temporary server's databases. It takes the same steps as a
// restore, so that a restore test proves each of them.
func (k dumpKind) replace(ctx context.Context, db dump.Engine, all []archive, w *work) (got replaced, err error) {
	into := copyName(w.task)
	if got.content, got.notes, err = k.loadChecked(ctx, db, all, w); err != nil {
		return got, err
	}
	w.progress.Enter("swap")
	_, err = db.Swap(ctx, into, got.content)
	// Whatever remains under the temporary name is no longer in use.
	dropped := db.Drop(context.WithoutCancel(ctx), into)
	switch {
	case errors.Is(err, dump.ErrIncomplete) && w.task.Kind == state.TaskRecover:
		// An older backup would lose more.
		got.notes = append(got.notes, errorSummary(err))
	case errors.Is(err, dump.ErrMismatch):
		return got, errors.Join(err, dropped)
	case err != nil:
		return got, serverError{errors.Join(err, dropped)}
	}
	if dropped != nil {
		// The restored data is in use, so the restore must not be reported as failed.
		got.notes = append(got.notes, fmt.Sprintf("cannot remove the temporary copy %s: %s", into, errorSummary(dropped)))
	}
	return got, nil
}

// noteUnrestorable adds to a backup's result why its server could not restore it. The
// backup itself is kept, because it can still be restored elsewhere.
func (k dumpKind) noteUnrestorable(ctx context.Context, db dump.Engine, content backup.Content, cmd *state.FinishTask) {
	switch err := db.CheckRestore(ctx, content); {
	case errors.Is(err, dump.ErrCannotRestore):
		cmd.Detail += "; " + errorSummary(err)
		cmd.Record.Unrestorable = errorSummary(err)
	case err != nil && !errors.Is(err, dump.ErrReplica):
		k.Log.WarnContext(ctx, "cannot check whether the backup can be restored", "backup", cmd.Record.ID, "err", err)
	}
}

// load restores the first good copy into new databases and checks that the
// content is complete.
func (k dumpKind) load(ctx context.Context, db dump.Restorer, all []archive, into string, w *work) (backup.Content, []string, error) {
	var errs []error
	for _, a := range all {
		content, err := selected(a.manifest.Content, w.task)
		if err != nil {
			return content, nil, err
		}
		w.progress.Enter("restore")
		var notes []string
		// A database that was there before must not be dropped. Only a temporary name is known to be ours.
		ours := strings.HasPrefix(into, dump.RestorePrefix)
		err = k.withinDatabaseSpace(ctx, w, func(ctx context.Context) error {
			return a.read(ctx, func(plain io.Reader) (err error) {
				notes, err = db.Load(ctx, plain, content, into)
				ours = !errors.Is(err, dump.ErrNotMade)
				return err
			})
		})
		if err == nil {
			w.progress.Enter("check")
			err = db.Check(ctx, content, into)
		}
		if errors.Is(err, dump.ErrUncounted) {
			notes = append(notes, err.Error())
			err = nil
		}
		if err == nil {
			return content, notes, nil
		}
		errs = append(errs, err)
		if errors.Is(err, dump.ErrNotMade) {
			break
		}
		if ours {
			errs = append(errs, dropPartial(ctx, db, into, err))
		}
		if !gone(err) {
			break
		}
	}
	return backup.Content{}, nil, errors.Join(errs...)
}

// dropPartial removes the databases of a load that has failed. A full disk may have crashed the server, so
// that case gets more attempts.
func dropPartial(ctx context.Context, db dump.Restorer, into string, failure error) error {
	const attempts, delay = 12, 5 * time.Second
	for n := 1; ; n++ {
		err := db.Drop(context.WithoutCancel(ctx), into)
		if err == nil || !errors.Is(failure, syscall.ENOSPC) || n == attempts || ctxtime.Sleep(ctx, delay) != nil {
			return err
		}
	}
}

// selected returns the part of a backup that the task restores.
func selected(c backup.Content, t state.Task) (backup.Content, error) {
	if t.Only != "" {
		return c.Select(t.Only)
	}
	if strings.HasPrefix(t.To, "database:") && len(c.Databases) > 1 {
		return c, fmt.Errorf("the backup contains %d databases; select one with --only", len(c.Databases))
	}
	return c, nil
}

func (k dumpKind) recover(ctx context.Context, _ state.Cluster, w *work, cmd *state.FinishTask) error {
	t := w.task
	spec, err := mover(k).reserveForBackup(ctx, w)
	if err != nil {
		return err
	}
	var got recovered
	err = mover(k).fillDatabase(ctx, w, spec, func(s state.Service) error {
		scratch := Scratch{Task: t.ID, Name: tempname.New("recover"), Spec: s.Container, Keep: true}
		return k.onNewServer(ctx, w, s, scratch, dump.Options{Strict: true}, func(db dump.Engine) (err error) {
			got, err = k.restoreNewest(ctx, w, db)
			return err
		})
	})
	if err != nil {
		return err
	}
	if got.id != t.Backup {
		cmd.Fallback = got.id
	}
	cmd.Detail = fmt.Sprintf("%s in %s%s", quantity(got.content.Rows(), "row"), quantity(int64(len(got.content.Tables)), "table"), noted(got.notes))
	return nil
}

// recovered describes the backup that a recovery has restored.
type recovered struct {
	id string
	replaced
}

// onNewServer starts a temporary server of a service on empty storage, calls fill, and shuts the server down cleanly.
func (k dumpKind) onNewServer(ctx context.Context, w *work, s state.Service, scratch Scratch, o dump.Options, fill func(dump.Engine) error) (err error) {
	w.progress.Enter("start")
	id, err := k.Containers.StartScratch(ctx, scratch)
	if err != nil {
		return err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		err = errors.Join(err, k.Containers.RemoveScratch(ctx, id))
	}()
	o.Fresh = true
	db, err := k.database(s, id, o)
	if err != nil {
		return err
	}
	if err := k.awaitScratch(ctx, db, id); err != nil {
		return err
	}
	if err := fill(db); err != nil {
		return err
	}
	w.progress.Enter("stop")
	return k.Data.End(ctx, id)
}

// restoreNewest restores the first backup of the task that loads and passes its check.
// It falls back only if the backup is at fault. Otherwise an unreachable bucket or
// a full disk would discard rows that a second attempt could recover.
func (k dumpKind) restoreNewest(ctx context.Context, w *work, db dump.Engine) (recovered, error) {
	var skipped []string
	for _, id := range slices.Concat([]string{w.task.Backup}, w.task.Backups) {
		got, damaged, err := k.restoreBackup(ctx, w, db, id)
		if err == nil {
			got.notes = append(skipped, got.notes...)
			return got, nil
		}
		if !damaged || len(w.task.Backups) == 0 {
			return got, err
		}
		k.Log.WarnContext(ctx, "skipping a backup that does not restore", "backup", id, "err", err)
		skipped = append(skipped, fmt.Sprintf("skipped %s: %s", id, errorSummary(err)))
	}
	return recovered{}, fmt.Errorf("none of the %d backups of %s restores (--empty starts it without data): %s", len(skipped), w.task.Service, strings.Join(skipped, "; "))
}

// restoreBackup restores the first intact copy of one backup. If it fails, damaged reports
// whether the backup itself is at fault.
func (k dumpKind) restoreBackup(ctx context.Context, w *work, db dump.Engine, id string) (got recovered, damaged bool, err error) {
	all, err := k.copiesOf(ctx, w, id)
	if err != nil {
		return got, errors.Is(err, backup.ErrDamaged), err
	}
	var errs []error
	for _, a := range all {
		restored, err := k.replace(ctx, db, []archive{a}, w)
		if err == nil {
			return recovered{id, restored}, false, nil
		}
		if errs = append(errs, err); !gone(err) {
			// The other copies contain the same dump and would fail in the same way.
			return got, isBackupFault(err) && db.Ready(ctx) == nil, errors.Join(errs...)
		}
	}
	return got, true, errors.Join(errs...)
}
