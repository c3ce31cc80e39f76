package tasks

import (
	"context"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/diskspace"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// disksOf returns the file systems that have some storage, or new volumes if there is none.
func (h *hostTools) disksOf(ctx context.Context, storage []state.Mount) []diskspace.Disk {
	if h.Directories == nil {
		return nil
	}
	return diskspace.Visible(h.Directories(ctx, storage)...)
}

// stopLag is how long it may take to stop a server that loads a backup. Its client may have all of the input already.
const stopLag = 5 * time.Second

// withinSpace calls write, which restores the task's backup into some storage, unless the backup cannot fit.
// It stops write at the disk's reserve. It must not be used for a step that replaces live data.
func (h *hostTools) withinSpace(ctx context.Context, w *work, storage []state.Mount, write func(context.Context) error) error {
	c := h.current(w.task.Service)
	var need int64
	if b, known := c.FindBackup(w.task.Backup); known && w.task.Only == "" {
		need = plan.LeastFootprint(c, b)
	}
	lag := stopLag
	if c.Spec.BackupOf(w.task.Service).OfFiles() || replays(w.task.Backup) {
		// Files are written only as they arrive.
		lag = 0
	}
	return diskspace.WithinLag(ctx, h.disksOf(ctx, storage), need, lag, write)
}

// withinDatabaseSpace is withinSpace for the storage of the server that a task loads its backup into.
func (h *hostTools) withinDatabaseSpace(ctx context.Context, w *work, write func(context.Context) error) error {
	if w.task.Kind == state.TaskRestoreTest {
		return h.withinSpace(ctx, w, nil, write)
	}
	service := restoredService(w.task)
	spec := h.current(service).Spec
	if _, external := spec.ExternalDatabase(service); external {
		return write(ctx)
	}
	return h.withinSpace(ctx, w, spec.DataOf(service), write)
}

// withinReserve calls write, and cancels it if a target that is a directory reaches its reserve. restic
// writes to the directory itself, so the target's own check does not apply.
func withinReserve(ctx context.Context, target string, write func(context.Context) error) error {
	return diskspace.Within(ctx, disksOfTarget(target), 0, write)
}

func disksOfTarget(target string) []diskspace.Disk {
	if strings.HasPrefix(target, "s3://") {
		return nil
	}
	return []diskspace.Disk{func() (diskspace.Usage, error) { return diskspace.MeasureNearest(target) }}
}

// roomyTestHost returns the host for an operator's restore test. If no host has the space that the test is
// expected to take, the usual host tries it.
func (h *hostTools) roomyTestHost(c state.Cluster, id, usual string) string {
	b, known := c.FindBackup(id)
	if !known || h.Spare == nil {
		return usual
	}
	spare := plan.SpareDisk(h.Spare()).AfterCopies(c)
	if host := spare.TestHost(c, b, usual, plan.TestFootprint(c, b)); host != "" {
		return host
	}
	return usual
}
