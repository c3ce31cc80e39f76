package tasks

import (
	"context"
	"sync"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/state"
)

// kind uses the backups of one kind. Each method runs a task and adds its result to cmd.
type kind interface {
	// test restores the backup into temporary storage.
	test(ctx context.Context, c state.Cluster, w *work, cmd *state.FinishTask) error
	// restore restores the backup to the task's destination.
	restore(ctx context.Context, c state.Cluster, w *work, cmd *state.FinishTask) error
	// recover restores the backup into empty storage, which becomes the service's data.
	recover(ctx context.Context, c state.Cluster, w *work, cmd *state.FinishTask) error
}

// dumpKind handles the dumps of a database, which are loaded into a running server.
type dumpKind struct{ *hostTools }

// walKind handles continuous backups. Package pitr takes them, outside of any task.
type walKind struct{ swapper }

// storageKind handles the backups that are restored into empty storage. A storageFormat reads
// and writes their content.
type storageKind struct{ swapper }

// kindOf returns the kind of the backup that a task uses.
func (h *hostTools) kindOf(c state.Cluster, t state.Task) kind {
	switch {
	case replays(t.Backup):
		return walKind{swapper{h}}
	case restoresStorage(c, t):
		return storageKind{swapper{h}}
	}
	return dumpKind{h}
}

// storageFormat is one engine of storageKind.
type storageFormat interface {
	// store runs a backup job for the places. remark describes how the data was read.
	store(ctx context.Context, c state.Cluster, w *work, job backup.Job, places []state.Mount) (m backup.Manifest, copies []backup.Copy, remark string, err error)
	// extract restores an archive into empty storage, which has one mount for each of r.places.
	extract(ctx context.Context, w *work, r restoration, a archive, storage []state.Mount) error
}

type (
	filesFormat   struct{ *hostTools }
	resticFormat  struct{ *hostTools }
	commandFormat struct{ *hostTools }
)

func (k storageKind) format(engine string) storageFormat {
	switch engine {
	case state.EngineCommand:
		return commandFormat{k.hostTools}
	case state.EngineRestic:
		return resticFormat{k.hostTools}
	}
	return filesFormat{k.hostTools}
}

// hostTools provides what all kinds of task need on this host: the backup targets, temporary
// containers and database tools.
type hostTools struct {
	*Options
	// storage is nil unless Data implements it.
	storage storage
	// pausing is held while a backup pauses containers.
	pausing sync.Mutex
	// discarding holds a token while the copy of a failed restore is being dropped.
	discarding chan struct{}
	// newEngine is dump.New, except in tests.
	newEngine func(dump.Options, dump.Execer) (dump.Engine, error)
}

// current returns the current state in the view of a service's project.
func (h *hostTools) current(service string) state.Cluster {
	c, _ := h.Cluster.Current()
	return c.For(service)
}

func (h *hostTools) stores() stores { return storesOf(*h.Options) }
