package tasks

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/data/witness"
	"github.com/supervisord/supervisord/internal/state"
)

// backup takes a task's backup. If the daemon restarted after completing the
// backup but before reporting it, backup reports the existing one. Otherwise it
// first removes the leftovers of interrupted backups.
func (r *Runner) backup(ctx context.Context, c state.Cluster, w *work, cmd *state.FinishTask) error {
	b := c.Spec.BackupOf(w.task.Service)
	if b == nil {
		return notBacked(w.task.Service)
	}
	// The task may have been ordered from a host that had not applied the revision yet.
	if why := w.task.Overtaken(c); why != "" {
		return errors.New(why)
	}
	if err := AwaitDatabases(ctx, r.Cluster, w.task); err != nil {
		return err
	}
	if err := r.awaitWake(ctx, w, w.task.Service); err != nil {
		return err
	}
	targets := r.stores().uploadTargets(c, w.task.Service, b.To)
	p := place(c, w.task.Service)
	signer, err := r.Signer(ctx)
	if err != nil {
		// The backup's checksums are still recorded in the state.
		r.Log.WarnContext(ctx, "the backup is not signed", "backup", w.task.Backup, "err", err)
	}
	if m, copies, ok := taken(ctx, targets, p, w.task.Backup); ok {
		cmd.Record, err = record(c, m, signer, copies)
		return err
	}
	if err := r.witness().Claim(ctx, w.task.Service, w.task.Backup); err != nil {
		return err
	}
	r.sweep(ctx, c, w.task.Service, targets)
	// The claim and the sweep may have found another copy of the state.
	latest, _ := r.Cluster.Current()
	job := backup.Job{
		Place: p, ID: w.task.Backup, Recipients: b.EncryptTo, Targets: targets,
		Signer: signer, LowPriority: b.LowPriority, Hold: true, Now: r.Cluster.Now, Progress: w.progress,
		Stall: c.Spec.Backup.StallTimeout, Labels: backupLabels(latest, w.task),
	}
	if b.SwapsStorage() {
		return storageKind{swapper{r.hostTools}}.take(ctx, w, job, cmd)
	}
	return dumpKind{r.hostTools}.take(ctx, c, w, job, cmd)
}

// describeBackup sets the record and the detail of a completed backup.
func describeBackup(c state.Cluster, m backup.Manifest, signer backup.Signer, copies []backup.Copy, remark string, cmd *state.FinishTask) (err error) {
	if cmd.Record, err = record(c, m, signer, copies); err != nil {
		return err
	}
	cmd.Detail = fmt.Sprintf("%s: %d bytes, %s%s", m.ID, m.Size, describeContent(m.Content), remark)
	if drop := cmd.Record.Drop; drop != nil {
		cmd.Detail += fmt.Sprintf("; much smaller than %s (%d bytes, %s), so pruning is paused", drop.Previous, drop.Size, quantity(drop.Rows, cmd.Record.Unit()))
	}
	if left := truncateList(m.Content.Left); len(left) > 0 {
		cmd.Detail += "; not in the backup: " + strings.Join(left, "; ")
	}
	for _, c := range copies {
		if c.Err != nil {
			cmd.Detail += fmt.Sprintf("; not written to %s: %s", c.Target, errorSummary(c.Err))
		}
	}
	return nil
}

func (r *Runner) witness() witness.Witness {
	return witness.Witness{Host: r.Host, Machine: r.Machine, Cluster: r.Cluster, Target: r.Target, Signer: r.Signer, Log: r.Log}
}

// sweep removes the incomplete backups of a service from the targets.
func (r *Runner) sweep(ctx context.Context, c state.Cluster, service string, targets []backup.Target) {
	for _, t := range targets {
		// The state that contains this task also has all earlier backups.
		swept, err := r.witness().Sweep(ctx, service, t, place(c, service), func(id string) bool {
			// A stalled target may have completed its copy after it was abandoned.
			stored, known := c.Backups.Get(state.BackupKey(service, id))
			return known && stored.Missing[t.String()] == ""
		})
		if err != nil {
			// The backup itself will report any problem with the target.
			r.Log.WarnContext(ctx, "cannot remove incomplete backups", "err", err)
		}
		if len(swept) > 0 {
			r.Log.InfoContext(ctx, "removed incomplete backups", "target", t.String(), "backups", swept)
		}
	}
}

// taken reports whether the backup already exists.
func taken(ctx context.Context, targets []backup.Target, p backup.Place, id string) (found backup.Manifest, copies []backup.Copy, ok bool) {
	for _, t := range targets {
		m, err := backup.ReadManifest(ctx, t, p, id)
		switch {
		case err == nil:
			found = m
			ok = true
		case errors.Is(err, fs.ErrNotExist):
			err = errors.New("the daemon stopped before this copy was complete")
		}
		copies = append(copies, backup.Copy{Target: t.String(), Err: err})
	}
	return found, copies, ok
}

// truncateList truncates a list for storage in the state.
func truncateList(all []string) []string {
	const most = 20
	if n := len(all); n > most {
		return append(slices.Clone(all[:most]), fmt.Sprintf("and %d more", n-most))
	}
	return all
}

func record(c state.Cluster, m backup.Manifest, signer backup.Signer, copies []backup.Copy) (*state.BackupRecord, error) {
	r := &state.BackupRecord{
		ID: m.ID, Service: m.Service, Engine: m.Content.Engine, Version: m.Content.Version, Began: m.Began, Ended: m.Ended,
		Size: m.Size, DumpSize: m.DumpSize, Tables: len(m.Content.Tables), Rows: m.Content.Rows(),
		Encrypted: len(m.Recipients) > 0, Copies: []string{},
	}
	var err error
	if r.Proof, err = m.Proof(); err != nil {
		return nil, err
	}
	for _, d := range m.Content.Databases {
		r.Databases = append(r.Databases, d.Name)
	}
	r.Signer = signer.String()
	r.Databases = truncateList(r.Databases)
	r.Left = truncateList(m.Content.Left)
	r.Drop = c.DropIn(*r, !slices.ContainsFunc(m.Content.Tables, func(t backup.Table) bool { return t.Uncounted }))
	if c.Spec.BackupOf(m.Service).HasRemoteTarget() {
		r.Store = c.Spec.Backup.Store()
	}
	for _, c := range copies {
		if c.Err == nil {
			r.Copies = append(r.Copies, c.Target)
			continue
		}
		if r.Missing == nil {
			r.Missing = map[string]string{}
		}
		r.Missing[c.Target] = errorSummary(c.Err)
	}
	return r, nil
}

// prune removes backups from all targets that have them.
func (r *Runner) prune(ctx context.Context, c state.Cluster, w *work, cmd *state.FinishTask) error {
	unchecked, err := r.witness().Check(ctx, w.task.Service, r.stores().targets(c, w.task.Service, r.prunedTargets(c, w.task)))
	if errors.Is(err, witness.ErrUnreconciled) {
		cmd.Detail = "nothing was removed: " + err.Error()
		return nil
	}
	if err != nil {
		return err
	}
	if err := (resticFormat{r.hostTools}).prune(ctx, c, w.task, unchecked); err != nil {
		return err
	}
	var errs []error
	for _, id := range w.task.Backups {
		stored, ok := c.Backups.Get(state.BackupKey(w.task.Service, id))
		if !ok {
			cmd.Removed = append(cmd.Removed, id)
			continue
		}
		gone, err := r.removeOne(ctx, c, stored, unchecked)
		if err != nil {
			errs = append(errs, err)
			if len(gone) > 0 {
				if cmd.Gone == nil {
					cmd.Gone = map[string][]string{}
				}
				cmd.Gone[id] = gone
			}
			continue
		}
		cmd.Removed = append(cmd.Removed, id)
		w.progress.Stored.Add(stored.Size)
	}
	return errors.Join(errs...)
}

// prunedTargets returns the names of the targets that a prune removes backups from, and of the
// service's other targets.
func (r *Runner) prunedTargets(c state.Cluster, t state.Task) (names []string) {
	if b := c.Spec.BackupOf(t.Service); b != nil {
		names = slices.Clone(b.To)
	}
	for _, id := range t.Backups {
		stored, _ := c.Backups.Get(state.BackupKey(t.Service, id))
		names = append(names, stored.Copies...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// removeOne removes a backup and returns the targets that it was removed from.
func (r *Runner) removeOne(ctx context.Context, c state.Cluster, stored state.BackupRecord, unchecked map[string]error) (gone []string, err error) {
	for _, t := range r.stores().reachable(c, stored) {
		failed := unchecked[t.String()]
		if failed == nil {
			failed = backup.Remove(ctx, t, place(c, stored.Service), stored.ID)
		}
		if errors.Is(failed, backup.ErrDamaged) {
			// The backup can no longer be identified as ours, so leave it.
			r.Log.WarnContext(ctx, "a damaged backup was removed from the list but its files were not deleted", "backup", stored.ID, "target", t.String(), "err", failed)
			failed = nil
		}
		if failed == nil {
			gone = append(gone, t.String())
		}
		err = errors.Join(err, failed)
	}
	return gone, err
}

// gone reports whether err means that a copy is damaged or missing, rather than
// that its store is unreachable.
func gone(err error) bool {
	return errors.Is(err, backup.ErrDamaged) || errors.Is(err, fs.ErrNotExist)
}
