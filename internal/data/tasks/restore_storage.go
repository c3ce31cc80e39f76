package tasks

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/base/tempname"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/helper/volumetool"
	"github.com/supervisord/supervisord/internal/state"
)

// Restores, restore tests and recoveries of the files, restic and command engines all fill
// empty storage with restoration.fill. They differ only in what becomes of that storage.

// restoration is the assignment of a backup's content to the mounts of a service.
type restoration struct {
	service state.Service
	content backup.Content
	// places are the mounts to restore. For files, tables has the index of each in content.
	places []state.Mount
	tables []int
	notes  []string
}

// restorationOf assigns the selected volumes of a backup to the service's mounts: by source if
// the service mounts it, and otherwise by target. If orphans is set, it includes the volumes
// that the service no longer backs up.
func restorationOf(spec state.Spec, service string, content backup.Content, only string, orphans bool) (r restoration, err error) {
	r = restoration{service: spec.Services[service], content: content}
	places, err := backedUpStorage(spec, service)
	if !state.IsFilesEngine(content.Engine) {
		if only != "" {
			return r, errors.New("--only does not apply to the output of a dump command")
		}
		r.places = places
		return r, err
	}
	if err != nil && !orphans {
		return r, err
	}
	var known []string
	for n, t := range content.Tables {
		if known = append(known, t.Name); only != "" && path.Clean(only) != path.Clean(t.Name) && only != t.Database && spec.Project+"_"+only != t.Database {
			continue
		}
		switch m, ok := placeOf(t, places, content.Tables); {
		case ok && !slices.Contains(r.places, m):
			r.places, r.tables = append(r.places, m), append(r.tables, n)
		case orphans:
			r.places, r.tables = append(r.places, state.Mount{Target: t.Name}), append(r.tables, n)
		default:
			r.notes = append(r.notes, fmt.Sprintf("%s was not restored, because %s no longer backs it up", t.Name, service))
		}
	}
	if len(r.places) == 0 {
		return r, fmt.Errorf("nothing to restore: the backup contains %s, and none of that is both selected and in the x-backup key of %s", strings.Join(known, ", "), service)
	}
	return r, nil
}

func placeOf(t backup.Table, places []state.Mount, all []backup.Table) (state.Mount, bool) {
	at := slices.IndexFunc(places, func(m state.Mount) bool { return m.Source == t.Database })
	if at < 0 {
		at = slices.IndexFunc(places, func(m state.Mount) bool {
			return path.Clean(m.Target) == path.Clean(t.Name) && !slices.ContainsFunc(all, func(o backup.Table) bool { return o.Database == m.Source })
		})
	}
	if at < 0 {
		return state.Mount{}, false
	}
	return places[at], true
}

// String describes what is restored.
func (r restoration) String() string {
	if r.content.Engine == state.EngineRestic && len(r.tables) < len(r.content.Tables) {
		return quantity(int64(len(r.tables)), "volume") + noted(r.notes)
	}
	restored := backup.Content{Engine: r.content.Engine}
	for _, n := range r.tables {
		restored.Tables = append(restored.Tables, r.content.Tables[n])
	}
	return describeContent(restored) + noted(r.notes)
}

// byTable maps the index of each selected table to its mount in storage.
func (r restoration) byTable(storage []state.Mount) map[int]state.Mount {
	into := map[int]state.Mount{}
	for n, table := range r.tables {
		into[table] = storage[n]
	}
	return into
}

// take runs a backup job.
func (k storageKind) take(ctx context.Context, w *work, job backup.Job, cmd *state.FinishTask) error {
	// The state in which the task was seen may be stale.
	c := k.current(w.task.Service)
	s := c.Spec.Services[w.task.Service]
	// A dump that has nowhere to be restored to is no backup either.
	places, err := backedUpStorage(c.Spec, s.Name)
	if existing := c.StorageBefore(s.Name, w.task.Before, places); w.task.Before != 0 && len(existing) > 0 {
		places = existing
	} else if err != nil {
		return err
	}
	if swap, vacated := state.Vacated(c, s.Name); vacated {
		return fmt.Errorf("task %s is replacing the storage of %s", swap.ID, s.Name)
	}
	w.progress.Enter("prepare")
	if s.Backup.OfFiles() {
		if err := k.checkPresent(ctx, c, w.task, places); err != nil {
			return err
		}
	}
	m, copies, remark, err := k.format(s.Backup.Engine).store(ctx, c, w, job, places)
	if err != nil {
		return err
	}
	return describeBackup(c, m, job.Signer, copies, remark, cmd)
}

// fill restores an archive into empty storage, which has one mount for each of r.places.
func (k storageKind) fill(ctx context.Context, w *work, r restoration, a archive, storage []state.Mount) error {
	err := k.withinSpace(ctx, w, storage, func(ctx context.Context) error {
		return k.format(r.content.Engine).extract(ctx, w, r, a, storage)
	})
	if err != nil || w.task.Kind != state.TaskRestoreTest || !state.IsFilesEngine(r.content.Engine) || !r.service.Backup.OfFiles() {
		return err
	}
	return k.checkFiles(ctx, w, r.service, storage)
}

// fillFromAny restores the first intact copy of a backup. The storage must have been empty, because
// it is emptied after each failure.
func (k storageKind) fillFromAny(ctx context.Context, w *work, r restoration, all []archive, storage []state.Mount) error {
	var errs []error
	for _, a := range all {
		err := k.fill(ctx, w, r, a, storage)
		if err == nil || ctx.Err() != nil || errors.Is(err, volumetool.ErrNotEmpty) {
			return err
		}
		errs = append(errs, err)
		if _, failed := k.onTrees(ctx, w.task.ID, volumetool.OpEmpty, storage); failed != nil {
			return serverError{errors.Join(err, failed)}
		}
		if !gone(err) {
			// A damaged copy must not make this failure look like damage.
			return err
		}
	}
	return damage{errors.Join(errs...)}
}

// damage marks the errors of a backup all of whose copies are damaged or missing.
type damage struct{ error }

func (d damage) Unwrap() []error { return []error{d.error, backup.ErrDamaged} }

// onTrees runs an operation on volumes and directories.
func (h *hostTools) onTrees(ctx context.Context, task string, op volumetool.Op, storage []state.Mount) (volumetool.Result, error) {
	r := volumetool.Request{Op: op}
	var mounts []state.Mount
	for n, m := range storage {
		r.Roots = append(r.Roots, volumetool.Root{Name: m.Target, Dir: helperDir(n)})
		mounts = append(mounts, helperMount(m, helperDir(n), false))
	}
	return h.tool(ctx, task, mounts, r)
}

// restoresStorage reports whether a task uses a backup of the files, restic or command engine.
func restoresStorage(c state.Cluster, t state.Task) bool {
	if r, ok := c.FindBackup(t.Backup); ok && t.From == "" {
		return state.IsStorageEngine(r.Engine)
	}
	return c.Spec.BackupOf(t.Service).SwapsStorage()
}

func (k storageKind) test(ctx context.Context, c state.Cluster, w *work, cmd *state.FinishTask) error {
	return k.testCopies(ctx, c, w, cmd, k.tryRestore)
}

func (k storageKind) restore(ctx context.Context, c state.Cluster, w *work, cmd *state.FinishTask) error {
	detail, err := k.restoreStorage(ctx, c, w, restoredService(w.task))
	if err == nil {
		cmd.Detail = detail
	}
	return err
}

// restoreStorage restores a backup in place of a service's storage, or into new volumes.
func (k storageKind) restoreStorage(ctx context.Context, c state.Cluster, w *work, service string) (detail string, err error) {
	// A swap that has started must complete even if the backup has become unreadable.
	if detail, resumed, err := k.resumeSwap(ctx, w); resumed {
		return detail, err
	}
	all, record, _, err := k.archives(ctx, c, w)
	if err != nil {
		return "", err
	}
	name, beside := strings.CutPrefix(w.task.To, "volume:")
	if b := c.Spec.BackupOf(service); b != nil {
		err = checkEngine(record, *b, service)
	} else {
		err = notBacked(service)
	}
	if err != nil && !(beside && state.IsFilesEngine(record.Engine)) {
		return "", err
	}
	r, err := restorationOf(c.Spec, service, all[0].manifest.Content, w.task.Only, beside)
	if err != nil {
		return "", err
	}
	fill := func(ctx context.Context, staged []state.Mount) (string, error) {
		return r.String(), k.fillFromAny(ctx, w, r, all, staged)
	}
	switch {
	case beside:
		return k.restoreBeside(ctx, w, r.places, name, fill)
	case record.Engine == state.EngineCommand:
		return k.swapPlaces(ctx, w, service, r.places, fill, true)
	}
	return k.swapIn(ctx, w, service, r.places, fill)
}

// restoreBeside restores into a new volume, or into one for each place. Until they are complete,
// a swap note lists them for removal.
func (k storageKind) restoreBeside(ctx context.Context, w *work, places []state.Mount, name string, fill fillFunc) (string, error) {
	if k.storage == nil {
		return "", errNoStorage
	}
	note := swapNote{Places: make([]swapPlace, 0, len(places))}
	var staged []state.Mount
	var names []string
	for n, m := range places {
		note.Places = append(note.Places, swapPlace{Live: m})
		s := stager{swapper: k.swapper, service: w.task.Service, place: &note.Places[n], save: func() error { return k.saveSwapNote(w.task.ID, note) }}
		volume := name
		if len(places) > 1 {
			volume += "_" + treeName(n, m.Target)
		}
		if _, err := s.newVolume(ctx, volume); err != nil {
			return "", err
		}
		staged, names = append(staged, s.place.Staged), append(names, s.place.Staged.Place())
	}
	detail, err := fill(ctx, staged)
	if err != nil {
		return "", err
	}
	detail = fmt.Sprintf("restored to %s on host %s: %s", strings.Join(names, ", "), k.Host, detail)
	return detail, k.saveSwapNote(w.task.ID, swapNote{Filled: true, Detail: detail})
}

// tryRestore restores an archive into temporary volumes and then removes the volumes.
func (k storageKind) tryRestore(ctx context.Context, s state.Service, w *work, a archive) (detail string, err error) {
	if k.storage == nil {
		return "", errNoStorage
	}
	defer k.removeScratches(context.WithoutCancel(ctx), w.task.ID)
	c := k.current(w.task.Service)
	if a.manifest.Content.Engine == state.EngineCommand && (s.Backup == nil || s.Backup.Engine != state.EngineCommand) {
		return "", fmt.Errorf("%s no longer has a restore command", s.Name)
	}
	r, err := restorationOf(c.Spec, s.Name, a.manifest.Content, "", true)
	if err != nil {
		return "", err
	}
	var storage []state.Mount
	for _, m := range r.places {
		v := state.Volume{Name: tempname.New("drill")}
		if err := k.storage.CreateVolume(ctx, v, w.task.ID); err != nil {
			return "", serverError{err}
		}
		storage = append(storage, state.Mount{Type: "volume", Source: v.Name, Target: m.Target})
	}
	begun := k.Cluster.Now()
	if err := k.fill(ctx, w, r, a, storage); err != nil {
		return "", err
	}
	if r.content.Engine == state.EngineCommand {
		if err := k.checkWritten(ctx, w, storage); err != nil {
			return "", err
		}
	}
	return fmt.Sprintf("%s, in %s", r, k.Cluster.Now().Sub(begun).Round(100*time.Millisecond)), nil
}

// checkWritten fails if a restore command has left all of its storage empty.
func (k storageKind) checkWritten(ctx context.Context, w *work, storage []state.Mount) error {
	result, err := k.onTrees(ctx, w.task.ID, volumetool.OpCount, storage)
	if err == nil && !slices.ContainsFunc(result.Trees, func(t volumetool.Tree) bool { return t.Files > 0 }) {
		err = errors.New("the restore command wrote nothing to the service's volumes; mount a volume where the server stores its data")
	}
	return err
}

// recoverySpec returns serviceSpec without the storage that a recovery leaves alone, because
// another service has brought it to this host.
func (m mover) recoverySpec(c state.Cluster, t state.Task) state.Spec {
	spec := serviceSpec(c.Spec, t.Service)
	s := spec.Services[t.Service]
	if t.Kind != state.TaskRecover {
		return transferSpec(c.Spec, t, t.CopyOf)
	}
	data := c.Spec.DataOf(t.Service)
	filled := plan.RecoveredStorage(c, t.Service, m.Host)
	s.Container.Mounts = slices.DeleteFunc(slices.Clone(s.Container.Mounts), func(mount state.Mount) bool {
		return hasSource(data, mount) && !hasSource(filled, mount)
	})
	spec.Services[t.Service] = s
	return spec
}

func hasSource(all []state.Mount, m state.Mount) bool {
	return slices.ContainsFunc(all, func(other state.Mount) bool { return other.Source == m.Source })
}

// recover restores the newest backup that is not damaged into the service's empty storage.
func (k storageKind) recover(ctx context.Context, _ state.Cluster, w *work, cmd *state.FinishTask) error {
	reserved, err := mover{k.hostTools}.reserveForBackup(ctx, w)
	if err != nil {
		return err
	}
	defer unix.Sync()
	c := k.current(w.task.Service)
	t := w.task
	var skipped []string
	for _, id := range slices.Concat([]string{t.Backup}, t.Backups) {
		r, err := k.recoverFrom(ctx, w, c.Spec, reserved.DataOf(t.Service), id)
		if err == nil {
			if cmd.Detail = r.String() + noted(skipped); id != t.Backup {
				cmd.Fallback = id
			}
			return nil
		}
		if !isBackupFault(err) || len(t.Backups) == 0 {
			return err
		}
		k.Log.WarnContext(ctx, "skipping a backup that does not restore", "backup", id, "err", err)
		skipped = append(skipped, fmt.Sprintf("skipped %s: %s", id, errorSummary(err)))
	}
	return fmt.Errorf("none of the %d backups of %s restores (--empty starts it without data): %s", len(skipped), t.Service, strings.Join(skipped, "; "))
}

func (k storageKind) recoverFrom(ctx context.Context, w *work, spec state.Spec, reserved []state.Mount, id string) (r restoration, err error) {
	all, err := k.copiesOf(ctx, w, id)
	if err != nil {
		return r, err
	}
	if r, err = restorationOf(spec, w.task.Service, all[0].manifest.Content, "", false); err != nil {
		return r, err
	}
	// Network file systems and the storage of services that were recovered first are intact.
	for n, v := range slices.Backward(r.places) {
		if !hasSource(reserved, v) {
			if r.places = slices.Delete(r.places, n, n+1); r.tables != nil {
				r.tables = slices.Delete(r.tables, n, n+1)
			}
		}
	}
	dumped := r.content.Engine == state.EngineCommand
	if dumped {
		if err := checkReserved(spec, w.task.Service, spec.DatabaseStorage(w.task.Service), reserved); err != nil {
			return r, err
		}
	}
	switch err := k.fillFromAny(ctx, w, r, all, r.places); {
	case err != nil || len(r.places) == 0:
		return r, err
	case dumped:
		return r, k.checkWritten(ctx, w, r.places)
	}
	left, err := k.leaveToDatabases(ctx, w, r.places)
	r.notes = append(r.notes, left...)
	return r, err
}

// leaveToDatabases removes the copies of databases from storage that a recovery has just filled.
// Those databases are recovered next, from their own backups. It returns a note for each copy.
func (k storageKind) leaveToDatabases(ctx context.Context, w *work, filled []state.Mount) (notes []string, err error) {
	c := k.current(w.task.Service)
	request := volumetool.Request{Op: volumetool.OpOmit}
	var mounts []state.Mount
	for n, outer := range filled {
		mounts = append(mounts, helperMount(outer, helperDir(n), false))
		for _, m := range plan.LeftToDatabases(c, w.task.Service, k.Host) {
			if outer.Contains(m) {
				// Docker would follow a restored symbolic link if m itself were mounted.
				dir := path.Join(helperDir(n), strings.TrimPrefix(path.Clean(m.Source), path.Clean(outer.Source)))
				request.Roots = append(request.Roots, volumetool.Root{Name: m.Target, Dir: dir})
				notes = append(notes, m.Place()+" is left to the recovery of its database")
			}
		}
	}
	if len(notes) > 0 {
		_, err = k.tool(ctx, w.task.ID, mounts, request)
	}
	return notes, err
}
