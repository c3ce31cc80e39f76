package tasks

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/backup/sink"
	"github.com/supervisord/supervisord/internal/base/diskspace"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// archive is a copy of a backup that this host can read.
type archive struct {
	target   backup.Source
	manifest backup.Manifest
	place    backup.Place
	keys     backup.Keys
	progress *backup.Progress
}

func (a archive) read(ctx context.Context, f func(io.Reader) error) error {
	return backup.Read(ctx, a.target, a.place, a.manifest, a.keys, a.progress, f)
}

// archives returns the usable copies of a task's backup. bad maps the target of
// each unusable copy to the reason. It returns an error if no copy is usable.
func (h *hostTools) archives(ctx context.Context, c state.Cluster, w *work) (all []archive, r state.BackupRecord, bad map[string]string, err error) {
	stores := h.stores()
	if w.task.From != "" {
		settings := c.BackupSettingsOf(w.task.Service)
		a, r, err := foreign(ctx, w, func(name string) backup.Source { return stores.target(settings, name) })
		if err == nil {
			a.keys, err = keysOf(c.For(w.task.Service), r)
		}
		return []archive{a}, r, nil, err
	}
	r, ok := c.FindBackup(w.task.Backup)
	if !ok {
		return nil, r, nil, fmt.Errorf("backup %s no longer exists", w.task.Backup)
	}
	if r.Unavailable() {
		return nil, r, nil, errors.New(r.Absence())
	}
	keys, err := keysOf(c.For(r.Service), r)
	if err != nil {
		return nil, r, nil, err
	}
	bad = map[string]string{}
	var errs []error
	away := false
	for _, t := range append(stores.reachable(c, r), h.remoteCopies(c, r, w.task)...) {
		m, err := backup.ReadManifest(ctx, t, place(c, r.Service), r.ID)
		if err == nil {
			err = checkManifest(r, m)
		}
		if err == nil && w.task.SignedBy != "" {
			err = m.SignedBy(w.task.SignedBy)
		}
		if err == nil {
			all = append(all, archive{t, m, place(c, r.Service), keys, w.progress})
			continue
		}
		if errs = append(errs, err); gone(err) {
			bad[t.String()] = errorSummary(err)
		} else {
			away = true
		}
	}
	switch {
	case len(all) > 0:
		return all, r, bad, nil
	case len(errs) == 0:
		return nil, r, bad, fmt.Errorf("backup %s is stored only on host %s and cannot be read from host %s", r.ID, r.Host, h.Host)
	case !away && !errors.Is(errors.Join(errs...), backup.ErrDamaged):
		return nil, r, bad, fmt.Errorf("%w: %w", backup.ErrDamaged, errors.Join(errs...))
	}
	return nil, r, bad, errors.Join(errs...)
}

// checkManifest returns an error if the manifest does not match the cluster's record
// of the backup.
func checkManifest(r state.BackupRecord, m backup.Manifest) error {
	if !r.Proof.IsZero() {
		return r.Proof.Check(m)
	}
	// A record without a proof has only these fields to compare.
	if m.Size != r.Size || m.DumpSize != r.DumpSize || (len(m.Recipients) > 0) != r.Encrypted {
		return fmt.Errorf("%w: its size or encryption differs from the record", backup.ErrReplaced)
	}
	return nil
}

// foreign opens a backup that the cluster has no record of and that an operator
// vouches for. Its location has the form TARGET/CLUSTER/SERVICE.
func foreign(ctx context.Context, w *work, open func(target string) backup.Source) (archive, state.BackupRecord, error) {
	rest, service := path.Split(strings.TrimRight(w.task.From, "/"))
	target, cluster := path.Split(strings.TrimSuffix(rest, "/"))
	if target = strings.TrimSuffix(target, "/"); target == "" {
		return archive{}, state.BackupRecord{}, fmt.Errorf("invalid backup location %s: expected TARGET/CLUSTER/SERVICE/ID", sink.Redact(w.task.From))
	}
	a := archive{target: open(target), place: backup.Place{Cluster: cluster, Service: service}, progress: w.progress}
	var err error
	if a.manifest, err = backup.ReadManifest(ctx, a.target, a.place, w.task.Backup); err != nil {
		return a, state.BackupRecord{}, err
	}
	if w.task.SignedBy != "" {
		if err := a.manifest.SignedBy(w.task.SignedBy); err != nil {
			return a, state.BackupRecord{}, err
		}
	}
	r := state.BackupRecord{ID: a.manifest.ID, Service: service, Engine: a.manifest.Content.Engine, Encrypted: len(a.manifest.Recipients) > 0}
	return a, r, nil
}

// isBackupFault reports whether a restore failed because of the backup's content
// rather than the restore environment.
func isBackupFault(err error) bool {
	if isServerError(err) || errors.Is(err, dump.ErrStalled) || outOfSpace(err) {
		return false
	}
	_, tool := errors.AsType[*dump.ToolError](err)
	toolRejected := tool && !errors.Is(err, dump.ErrNotMade)
	return toolRejected || errors.Is(err, dump.ErrMismatch) || errors.Is(err, backup.ErrDamaged) || rejectsData(err)
}

// serverError marks a failure of the server or its container. It is no evidence that
// the backup is damaged.
type serverError struct{ error }

func (e serverError) Unwrap() error { return e.error }

func isServerError(err error) bool {
	_, ok := errors.AsType[serverError](err)
	return ok
}

// quantity formats n with a noun that has a regular plural.
func quantity(n int64, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// noted formats the notes of a restore for appending to a sentence.
func noted(notes []string) string {
	if len(notes) == 0 {
		return ""
	}
	return "; " + strings.Join(truncateList(notes), "; ")
}

// serial returns the part of a task's ID that is never reused.
func serial(t state.Task) string { return t.ID[strings.LastIndex(t.ID, ".")+1:] }

// restore restores a backup to the task's destination.
func (r *Runner) restore(ctx context.Context, c state.Cluster, w *work, cmd *state.FinishTask) error {
	if !replays(w.task.Backup) {
		if revision, ok := state.ParseRestoreCheck(w.task.To); ok {
			return r.checkRestore(ctx, c, w, revision, cmd)
		}
		if path, ok := strings.CutPrefix(w.task.To, "file:"); ok {
			return r.restoreFile(ctx, c, w, path, cmd)
		}
	}
	if stored, recorded := c.FindBackup(w.task.Backup); recorded && w.task.From == "" {
		c = plan.RestoreView(c, stored, restoredService(w.task))
	}
	return r.kindOf(c, w.task).restore(ctx, c, w, cmd)
}

// restoredService returns the service whose data a restore task writes.
func restoredService(t state.Task) string {
	if other, ok := strings.CutPrefix(t.To, "service:"); ok {
		return other
	}
	return t.Service
}

// checkEngine returns nil if the backup's database engine is compatible with the
// service's.
func checkEngine(r state.BackupRecord, b state.Backup, service string) error {
	if state.IsFilesEngine(r.Engine) && b.OfFiles() {
		return nil
	}
	if strings.Replace(r.Engine, "mariadb", "mysql", 1) != strings.Replace(b.Engine, "mariadb", "mysql", 1) {
		return fmt.Errorf("%s is a %s backup, but %s runs %s", r.ID, r.Engine, service, b.Engine)
	}
	return nil
}

// restoreFile writes a backup's dump to a file on this host. The file must not
// exist yet.
func (r *Runner) restoreFile(ctx context.Context, c state.Cluster, w *work, path string, cmd *state.FinishTask) (err error) {
	all, _, _, err := r.archives(ctx, c, w)
	if err != nil {
		return err
	}
	if _, err := os.Lstat(path); err == nil {
		return fmt.Errorf("%s already exists; choose another path", path)
	} else if !errors.Is(err, os.ErrNotExist) {
		return err
	}
	partial := fmt.Sprintf("%s.%s.partial", path, serial(w.task))
	if err := os.Remove(partial); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	f, err := os.OpenFile(partial, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, f.Close(), os.Remove(partial))
		}
	}()
	w.progress.Enter("restore")
	if err := diskspace.Within(ctx, diskspace.Visible(filepath.Dir(path)), all[0].manifest.DumpSize, func(ctx context.Context) error {
		return r.readDump(ctx, w, all[0], f)
	}); err != nil {
		return err
	}
	if err := f.Sync(); err != nil {
		return err
	}
	// Unlike a rename, a link does not overwrite a file created in the
	// meantime.
	if err := os.Link(partial, path); err != nil {
		return err
	}
	size, err := f.Seek(0, io.SeekCurrent)
	cmd.Detail = fmt.Sprintf("%d bytes written to %s on host %s", size, path, r.Host)
	return errors.Join(err, f.Close(), os.Remove(partial))
}
