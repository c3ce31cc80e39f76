package tasks

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/supervisor/plan"
	"github.com/supervisord/supervisord/supervisor/state"
)

// fallbackSince is the format that can record which backup a recovery fell back to.
const fallbackSince = 6

// newestFirst returns the backup that a recovery on a host tries first, and the
// older ones to fall back to. The host must be able to read at least one.
func newestFirst(c state.Cluster, service, host string) (first string, older []string) {
	all := c.RecoveryBackups(service, host)
	if c.Supports(fallbackSince) {
		// A recovery never changes between dumps and a continuous backup on its own.
		for _, r := range all[1:] {
			if !replays(all[0].ID) && !replays(r.ID) {
				older = append(older, r.ID)
			}
		}
	}
	return all[0].ID, older
}

// recover restores a backup as the service's data on this host. Until the
// restore is complete, only a container without a network uses the data.
func (k *Runner) recover(ctx context.Context, w *work, cmd *state.FinishTask) error {
	t := w.task
	if t.Empty {
		return k.startEmpty(ctx, w, cmd)
	}
	if replays(t.Backup) {
		c, _ := k.Cluster.Current()
		return k.recoverReplay(ctx, c, w, cmd)
	}
	// Fail before any storage is created if this host cannot read backups at all.
	if _, err := k.copiesOf(ctx, w, t.Backup); err != nil && (len(t.Backups) == 0 || !errors.Is(err, backup.ErrDamaged)) {
		return err
	}
	spec, err := k.reserveEmpty(ctx, w)
	if err != nil {
		return err
	}
	if spec.Services[t.Service].Backup.SwapsStorage() {
		defer unix.Sync()
		return k.recoverStorage(ctx, w, spec, cmd)
	}
	got, err := k.fillData(ctx, w, spec.Services[t.Service])
	if err != nil {
		return err
	}
	// This data is authoritative from now on, so it must survive a power loss.
	unix.Sync()
	if got.id != t.Backup {
		cmd.Fallback = got.id
	}
	cmd.Detail = fmt.Sprintf("%s in %s%s", quantity(got.content.Rows(), "row"), quantity(int64(len(got.content.Tables)), "table"), noted(got.notes))
	return nil
}

// reserveEmpty reserves empty storage for a recovery.
func (k *Runner) reserveEmpty(ctx context.Context, w *work) (state.Spec, error) {
	spec, again, err := k.reserveData(ctx, w)
	if err != nil || !again {
		return spec, err
	}
	// The daemon was interrupted at an unknown point of the restore.
	left, err := k.Data.Clear(ctx, spec, w.task.Service)
	if err == nil && len(left) > 0 {
		err = fmt.Errorf("the daemon stopped during the restore: empty %s on %s, then try again", strings.Join(left, ", "), k.Host)
	}
	return spec, err
}

// startEmpty creates empty storage for a service. It writes no note, because a
// failure leaves nothing to clear.
func (k *Runner) startEmpty(ctx context.Context, w *work, cmd *state.FinishTask) error {
	t := w.task
	w.progress.Enter("prepare")
	k.removeScratches(ctx, t.ID)
	c, _ := k.Cluster.Current()
	spec := serviceSpec(c.Spec, t.Service)
	s := spec.Services[t.Service]
	// Storage that another service has already brought to this host need not be empty.
	s.Container.Mounts = slices.DeleteFunc(slices.Clone(s.Container.Mounts), func(m state.Mount) bool {
		_, host := plan.SharedOn(c, t.Service, m)
		return host == k.Host
	})
	spec.Services[t.Service] = s
	if err := k.prepareEmpty(ctx, t, spec); err != nil {
		return err
	}
	if cmd.Detail = "empty storage"; len(spec.DataOf(t.Service)) == 0 && len(c.Spec.DataOf(t.Service)) > 0 {
		cmd.Detail = "the storage that it shares with other services"
	}
	return nil
}

// copiesOf returns the copies of a backup that this host can read.
func (k *Runner) copiesOf(ctx context.Context, w *work, id string) ([]archive, error) {
	c, _ := k.Cluster.Current()
	b := c.Spec.Services[w.task.Service].Backup
	if b == nil {
		return nil, notBacked(w.task.Service)
	}
	attempt := &work{task: w.task, progress: w.progress}
	attempt.task.Backup = id
	all, r, _, err := k.archives(ctx, c, attempt)
	if err != nil {
		return nil, err
	}
	return all, checkEngine(r, *b, w.task.Service)
}

// recovered describes the backup that a recovery has restored.
type recovered struct {
	id string
	replaced
}

// fillData restores a backup into a service's volumes, using a temporary
// container of the service.
func (k *Runner) fillData(ctx context.Context, w *work, s state.Service) (got recovered, err error) {
	w.progress.Enter("start")
	id, err := k.Containers.StartScratch(ctx, Scratch{Task: w.task.ID, Name: "svd-recover-" + strings.ToLower(rand.Text()[:10]), Spec: s.Container, Keep: true})
	if err != nil {
		return got, err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
		defer cancel()
		err = errors.Join(err, k.Containers.RemoveScratch(ctx, id))
	}()
	db, err := k.database(s, id, dump.Options{Fresh: true})
	if err != nil {
		return got, err
	}
	if err := k.awaitScratch(ctx, db, id); err != nil {
		return got, err
	}
	if got, err = k.restoreNewest(ctx, w, db); err != nil {
		return got, err
	}
	w.progress.Enter("stop")
	return got, k.Data.End(ctx, id)
}

// restoreNewest restores the first backup of the task that loads and passes its check.
// It falls back only if the backup is at fault. Otherwise an unreachable bucket or
// a full disk would discard rows that a second attempt could recover.
func (k *Runner) restoreNewest(ctx context.Context, w *work, db dump.Engine) (recovered, error) {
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
func (k *Runner) restoreBackup(ctx context.Context, w *work, db dump.Engine, id string) (got recovered, damaged bool, err error) {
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

// outOfSpace reports whether a database failed for lack of disk space or memory.
// Its tools report that only as text.
func outOfSpace(err error) bool {
	text := strings.ToLower(err.Error())
	return slices.ContainsFunc([]string{"no space left", "disk full", "quota exceeded", "is full", "out of memory"}, func(s string) bool {
		return strings.Contains(text, s)
	})
}
