package tasks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/base/durable"
	"github.com/supervisord/supervisord/internal/state"
)

// loadNote records the progress of a dump's restore on this host's disk.
type loadNote struct {
	// Attempts counts the loads that have started.
	Attempts int `json:"attempts"`
	// Loaded is set once the copy has passed its check. The next three fields describe the copy.
	Loaded  bool           `json:"loaded,omitempty"`
	Source  string         `json:"source,omitempty"`
	Content backup.Content `json:"content,omitzero"`
	Remarks []string       `json:"remarks,omitempty"`
	// Result describes the completed swap.
	Result string `json:"result,omitempty"`
}

// maxLoadAttempts ends a restore whose load keeps taking the daemon or the host down.
const maxLoadAttempts = 5

// lateStart is the age at which a task may have been assigned before this host rebooted.
const lateStart = 10 * time.Second

var errInterrupted = errors.New("the daemon stopped during the restore; check which data is in use, and repeat the restore if it is the old data")

// doubtful marks the error of a restore that may have replaced the live data.
type doubtful struct{ error }

func (e doubtful) Unwrap() error { return e.error }

// copyName returns the name under which a task loads its copy.
func copyName(t state.Task) string { return dump.RestorePrefix + serial(t) }

func (k dumpKind) readLoadNote(t state.Task) (note loadNote, err error) {
	text, err := os.ReadFile(filepath.Join(k.Notes, t.ID))
	switch {
	case errors.Is(err, os.ErrNotExist):
		return note, nil
	case err == nil && len(text) == 0:
		// Earlier versions record only that the restore has started.
		return note, errInterrupted
	case err == nil:
		err = json.Unmarshal(text, &note)
	}
	if err != nil {
		return note, fmt.Errorf("read the record of a restore: %w", err)
	}
	return note, nil
}

func (k dumpKind) saveLoadNote(t state.Task, note loadNote) error {
	text, err := json.Marshal(note)
	if err == nil {
		err = durable.WriteFile(filepath.Join(k.Notes, t.ID), text, 0o600)
	}
	if err != nil {
		return fmt.Errorf("record the progress of the restore: %w", err)
	}
	return nil
}

// restore loads a dump, waits for the commit, and swaps. After a restart of the daemon, it repeats the
// step that was interrupted. discardCopies removes whatever a failure leaves.
func (k dumpKind) restore(ctx context.Context, c state.Cluster, w *work, cmd *state.FinishTask) error {
	note, err := k.readLoadNote(w.task)
	if err != nil {
		return doubtful{err}
	}
	if name, beside := strings.CutPrefix(w.task.To, "database:"); beside {
		cmd.Detail, err = k.restoreAs(ctx, c, w, note, name)
		return err
	}
	detail, resumed, err := swapper(k).resumeSwap(ctx, w)
	if resumed {
		cmd.Detail = detail
		return err
	}
	if !note.Loaded && w.task.Committed {
		return doubtful{errors.New("this host has lost its record of the restore")}
	}
	if note.Attempts == 0 && k.needsNewStorage(ctx, c, w.task) {
		cmd.Detail, err = k.restoreNewStorage(ctx, c, w)
		return err
	}
	if !note.Loaded {
		if note, err = k.loadCopy(ctx, c, w, note); err != nil {
			return err
		}
	}
	if note.Result != "" {
		cmd.Detail = note.Result
		return nil
	}
	w.progress.Enter("commit")
	loaded := w.task
	loaded.InServer = true
	if err := AwaitSwapCommit(ctx, k.Cluster, loaded); err != nil {
		return err
	}
	cmd.Detail, err = k.swapCopy(ctx, c, w, note)
	return err
}

// beginLoad records an attempt, and returns the copies of a backup that fits the destination.
func (k dumpKind) beginLoad(ctx context.Context, c state.Cluster, w *work, note *loadNote) ([]archive, error) {
	service := restoredService(w.task)
	b := c.Spec.BackupOf(service)
	if b == nil {
		return nil, notBacked(service)
	}
	if err := k.awaitWake(ctx, w, service); err != nil {
		return nil, err
	}
	note.Attempts++
	if err := k.saveLoadNote(w.task, *note); err != nil {
		return nil, err
	}
	all, r, _, err := k.archives(ctx, c, w)
	if err != nil {
		return nil, err
	}
	return all, checkEngine(r, *b, service)
}

// restoreAs loads a dump into a new database. The load is never repeated, because a database of that
// name may belong to the operator.
func (k dumpKind) restoreAs(ctx context.Context, c state.Cluster, w *work, note loadNote, name string) (detail string, err error) {
	if note.Attempts > 0 {
		return "", fmt.Errorf("the daemon stopped during the restore, so database %s may be incomplete; drop it and repeat the restore", name)
	}
	all, err := k.beginLoad(ctx, c, w, &note)
	if err != nil {
		return "", err
	}
	db, err := k.liveDatabase(c, w.task.Service, dump.Options{})
	if err != nil {
		return "", err
	}
	content, notes, err := k.load(ctx, db, all, name, w)
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("%s restored to database %s%s", quantity(content.Rows(), "row"), name, noted(notes)), nil
}

// loadCopy loads and checks the copy, and returns the note that records it.
func (k dumpKind) loadCopy(ctx context.Context, c state.Cluster, w *work, note loadNote) (loadNote, error) {
	if note.Attempts >= maxLoadAttempts {
		return note, fmt.Errorf("the daemon stopped during each of %d attempts to load the backup", note.Attempts)
	}
	all, err := k.beginLoad(ctx, c, w, &note)
	if err != nil {
		return note, err
	}
	note.Source = all[0].manifest.Service
	if note.Attempts > 1 || w.begun.Sub(w.task.Began) > lateStart {
		if err := k.dropInterrupted(ctx, c, w, note); err != nil {
			return note, fmt.Errorf("continue after an interruption: %w", err)
		}
	}
	db, err := k.destination(c, w.task, note)
	if err != nil {
		return note, err
	}
	k.discardEarlier(ctx, db, restoredService(w.task))
	if note.Content, note.Remarks, err = k.loadChecked(ctx, db, all, w); err != nil {
		return note, err
	}
	note.Loaded = true
	return note, k.saveLoadNote(w.task, note)
}

// dropInterrupted removes what an earlier attempt has loaded. The host may have rebooted since.
func (k dumpKind) dropInterrupted(ctx context.Context, c state.Cluster, w *work, note loadNote) error {
	s := c.Spec.Services[restoredService(w.task)]
	starting, cancel := context.WithTimeout(ctx, wakeAllowance+s.StartTimeout())
	defer cancel()
	db, err := k.awaitDestination(starting, c, w, note)
	if err != nil {
		return err
	}
	return db.Drop(ctx, copyName(w.task))
}

// destination returns the tools for the server that a task restores into.
func (k dumpKind) destination(c state.Cluster, t state.Task, note loadNote) (dump.Engine, error) {
	service := restoredService(t)
	return k.restoredDatabase(c, service, restoreOptions(c, service, note.Source))
}

// restoreOptions returns the options for a restore of the backup of source into a service.
func restoreOptions(c state.Cluster, service, source string) dump.Options {
	// If the backup's service is gone, the destination is its successor.
	_, sourceExists := c.Service(source)
	fromSibling := sourceExists && source != service
	fromOtherProject := !c.Owns(source)
	return dump.Options{Strict: true, Copy: fromSibling || fromOtherProject, NoPasswords: fromOtherProject}
}

// awaitDestination waits until the destination accepts commands, or has left this host.
func (k dumpKind) awaitDestination(ctx context.Context, c state.Cluster, w *work, note loadNote) (dump.Engine, error) {
	service := restoredService(w.task)
	for {
		db, err := k.destination(c, w.task, note)
		if err == nil {
			err = db.Ready(ctx)
		}
		if err == nil {
			return db, nil
		}
		now := k.current(service)
		if _, defined := now.Spec.Services[service]; !defined && now.Spec.BackupOf(service) == nil {
			return nil, fmt.Errorf("%s has been removed", service)
		}
		if err := swapper(k).checkMounted(service, nil); err != nil {
			return nil, err
		}
		w.progress.Enter("start")
		if ctxtime.Sleep(ctx, time.Second) != nil {
			return nil, err
		}
	}
}

// swapPatience is how long a swap is repeated. The task must end eventually, because it keeps other
// restores from repairing a server that does not return.
const swapPatience = 30 * time.Minute

// swapCopy repeats the swap until its outcome is known.
func (k dumpKind) swapCopy(ctx context.Context, c state.Cluster, w *work, note loadNote) (detail string, err error) {
	patient, cancel := context.WithTimeout(ctx, swapPatience)
	defer cancel()
	for delay := time.Second; ; delay = min(2*delay, swapCleanupRetry) {
		db, err := k.awaitDestination(patient, c, w, note)
		if err != nil {
			return "", doubtful{err}
		}
		w.progress.Enter("swap")
		previous, err := db.Swap(ctx, copyName(w.task), note.Content)
		switch {
		case err == nil, errors.Is(err, dump.ErrIncomplete):
			// The restored data is in use, and the report describes any fault.
			note.Result = fmt.Sprintf("%s; %s%s", quantity(note.Content.Rows(), "row"), previous, noted(note.Remarks))
			return k.tidyUp(ctx, db, w.task, note), nil
		case ctx.Err() != nil:
			return "", doubtful{err}
		case !errors.Is(err, dump.ErrSwapUnfinished):
			return "", errors.Join(err, db.Drop(ctx, copyName(w.task)))
		}
		k.Log.WarnContext(ctx, "cannot complete the switch to the restored data, retrying", "task", w.task.ID, "err", err)
		if ctxtime.Sleep(patient, delay) != nil {
			return "", doubtful{err}
		}
	}
}

// tidyUp removes what a completed swap has left, and describes the restore. A repeated swap needs
// those remains, so they stay unless the result is recorded.
func (k dumpKind) tidyUp(ctx context.Context, db dump.Engine, t state.Task, note loadNote) string {
	err := k.saveLoadNote(t, note)
	if err == nil {
		err = db.Drop(ctx, copyName(t))
	}
	if err != nil {
		// The restored data is in use, so the restore must not be reported as failed.
		return fmt.Sprintf("%s; cannot remove the temporary copy %s: %s", note.Result, copyName(t), errorSummary(err))
	}
	return note.Result
}
