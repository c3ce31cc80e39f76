package tasks

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/state"
)

// newestFirst returns the backup that a recovery on a host tries first, and the
// older ones to fall back to. The host must be able to read at least one.
func newestFirst(c state.Cluster, service, host string) (first string, older []string) {
	all := c.RecoveryBackups(service, host)
	// A recovery never changes between dumps and a continuous backup on its own.
	for _, r := range all[1:] {
		if !replays(all[0].ID) && !replays(r.ID) {
			older = append(older, r.ID)
		}
	}
	return all[0].ID, older
}

// recover restores a backup as the service's data on this host. Until the
// restore is complete, only a container without a network uses the data.
func (r *Runner) recover(ctx context.Context, c state.Cluster, w *work, cmd *state.FinishTask) error {
	if w.task.Empty {
		return mover{r.hostTools}.startEmpty(ctx, w, cmd)
	}
	if w.task.From != "" {
		return r.rebuild(ctx, c, w, cmd)
	}
	return r.kindOf(c, w.task).recover(ctx, c, w, cmd)
}

// reserveForBackup is reserveEmpty, but fails before any storage is created if this host
// cannot read backups at all.
func (m mover) reserveForBackup(ctx context.Context, w *work) (state.Spec, error) {
	t := w.task
	if _, err := m.copiesOf(ctx, w, t.Backup); err != nil && (len(t.Backups) == 0 || !errors.Is(err, backup.ErrDamaged)) {
		return state.Spec{}, err
	}
	return m.reserveEmpty(ctx, w)
}

// reserveEmpty reserves empty storage for a recovery.
func (m mover) reserveEmpty(ctx context.Context, w *work) (state.Spec, error) {
	spec, again, err := m.reserveData(ctx, w)
	if err != nil || !again {
		return spec, err
	}
	// The daemon was interrupted at an unknown point of the restore.
	left, err := m.Data.Clear(ctx, spec, w.task.Service)
	if err == nil && len(left) > 0 {
		err = fmt.Errorf("the daemon stopped during the restore: empty %s on %s, then try again", strings.Join(left, ", "), m.Host)
	}
	return spec, err
}

// checkReserved returns an error if a restore needs empty storage that a recovery could not
// reserve, because it holds files of another service too.
func checkReserved(spec state.Spec, service string, needed, reserved []state.Mount) error {
	for _, m := range needed {
		if hasSource(spec.DataOf(service), m) && !hasSource(reserved, m) {
			return fmt.Errorf("%[1]s shares %[2]s with another service, so its backup cannot be restored there: "+
				"run supervisord data recover %[1]s --empty to start it on the files that are there", service, m.Place())
		}
	}
	return nil
}

// fillDatabase runs the part of a recovery that writes to the reserved storage. fill gets the
// service with all of its mounts, and must stop its server before it returns.
func (m mover) fillDatabase(ctx context.Context, w *work, reserved state.Spec, fill func(state.Service) error) error {
	name := w.task.Service
	c := m.current(name)
	s := c.Spec.Services[name]
	if s.Hash != reserved.Services[name].Hash {
		return fmt.Errorf("the definition of %s has changed during the recovery; try again", name)
	}
	if err := fill(s); err != nil {
		return err
	}
	// This data is authoritative from now on, so it must survive a power loss.
	unix.Sync()
	w.progress.Enter("check")
	c = m.current(name)
	data := c.Spec.DatabaseStorage(name)
	if at := slices.IndexFunc(data, func(mount state.Mount) bool { return !hasSource(s.Container.Mounts, mount) }); at >= 0 {
		return fmt.Errorf("a deploy has given %s %s during the recovery; try again", name, data[at].Place())
	} else if len(data) == 0 {
		return nil
	}
	// The server has counted the rows, but it may have written them to a disposable volume.
	own := serviceSpec(c.Spec, name)
	s.Container.Mounts = slices.Concat(data, reserved.DataOf(name))
	own.Services[name] = s
	used, err := m.Data.Prepare(ctx, w.task.ID, own, name)
	if err == nil && used == "" {
		err = fmt.Errorf("the restored database is not in %s: mount a volume where the server stores its data", places(own, name))
	}
	return err
}

// startEmpty creates empty storage for a service. It writes no note, because a
// failure leaves nothing to clear.
func (m mover) startEmpty(ctx context.Context, w *work, cmd *state.FinishTask) error {
	t := w.task
	w.progress.Enter("prepare")
	m.removeScratches(ctx, t.ID)
	c := m.current(t.Service)
	spec := serviceSpec(c.Spec, t.Service)
	s := spec.Services[t.Service]
	// Storage that another service has already brought to this host need not be empty.
	s.Container.Mounts = slices.DeleteFunc(slices.Clone(s.Container.Mounts), func(mount state.Mount) bool {
		return c.SharerOf(t.Service, mount, m.Host) != "" || slices.Contains(s.SharedMounts, mount.Source)
	})
	spec.Services[t.Service] = s
	if err := m.prepareEmpty(ctx, t, spec); err != nil {
		return err
	}
	if cmd.Detail = "empty storage"; len(spec.DataOf(t.Service)) == 0 && len(c.Spec.DataOf(t.Service)) > 0 {
		cmd.Detail = "the storage that it shares with other services"
	}
	return nil
}

// copiesOf returns the copies of a backup that this host can read.
func (h *hostTools) copiesOf(ctx context.Context, w *work, id string) ([]archive, error) {
	c := h.current(w.task.Service)
	b := c.Spec.Services[w.task.Service].Backup
	if b == nil {
		return nil, notBacked(w.task.Service)
	}
	attempt := &work{task: w.task, progress: w.progress}
	attempt.task.Backup = id
	all, r, _, err := h.archives(ctx, c, attempt)
	if err != nil {
		return nil, err
	}
	return all, checkEngine(r, *b, w.task.Service)
}

// outOfSpace reports whether a database failed for lack of disk space or memory.
// Its tools report that only as text.
func outOfSpace(err error) bool {
	text := strings.ToLower(err.Error())
	return slices.ContainsFunc([]string{"no space left", "disk full", "quota exceeded", "is full", "out of memory"}, func(s string) bool {
		return strings.Contains(text, s)
	})
}
