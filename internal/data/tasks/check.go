package tasks

import (
	"context"
	"errors"
	"fmt"

	"github.com/supervisord/supervisord/internal/state"
)

// checkRestore checks that a backup can be restored once a revision is active. It
// reads, decrypts and decompresses the backup the way a restore does, and changes
// nothing. One intact copy is enough.
func (r *Runner) checkRestore(ctx context.Context, c state.Cluster, w *work, revision uint64, cmd *state.FinishTask) error {
	release, ok := c.Releases.Get(state.ReleaseKey(revision))
	if !ok {
		return fmt.Errorf("revision %d does not exist", revision)
	}
	service := w.task.Service
	target := release.Spec.BackupOf(service)
	if target == nil {
		return fmt.Errorf("%s has no x-backup key in revision %d, so backups cannot be restored to it", service, revision)
	}
	if db, ok := release.Spec.ExternalDatabase(service); ok && db.Engine == "redis" {
		return fmt.Errorf("%s is an external Redis server, which cannot be restored in place", service)
	}
	all, record, _, err := r.archives(ctx, c, w)
	if err != nil {
		return err
	}
	if err := checkEngine(record, *target, service); err != nil {
		return err
	}
	w.progress.Enter("verify")
	var errs []error
	for _, a := range all {
		err := r.verify(ctx, w, a)
		if err == nil {
			cmd.Detail = fmt.Sprintf("%s is intact in %s", a.manifest.ID, a.target)
			return nil
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
