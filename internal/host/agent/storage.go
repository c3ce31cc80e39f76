package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// MissingStorageError is returned by Launch if recorded storage has lost its data.
type MissingStorageError struct {
	Storage state.Storage
	Fault   state.StorageFault
}

func (e *MissingStorageError) Error() string {
	return fmt.Sprintf("%s, which held the data of %s, %s; restore it, or run supervisord volumes forget %s to start without that data",
		e.Storage.Mount().Place(), e.Storage.Service, e.Fault.Phrase(), e.Storage.Source)
}

// needsRecord reports whether the state lacks facts about a container's storage.
// They are recorded before any other work, which may remove the container.
func needsRecord(want state.Cluster, i state.Instance, c Container) bool {
	hasRun := i.Phase != state.Assigned && !c.StartedAt.IsZero()
	return hasRun && (want.NeedsRecord(i, c.Mounts) || want.NeedsIdentity(i, c.Mounts, c.Identity))
}

// recordStorage commits the storage of an instance's container.
func (a *Agent) recordStorage(ctx context.Context, c state.Cluster, op Op) error {
	cmd := state.RecordStorage{ID: op.Instance.ID, Mounts: op.Container.Mounts, Checked: c.ChecksFiles(op.Instance)}
	if c.Supports(stateformat.SafeDefaults) {
		cmd.Identity = op.Container.Identity
	}
	for _, m := range cmd.Mounts {
		if !cmd.Checked || a.HasFiles == nil {
			break
		}
		some, err := a.HasFiles(ctx, op.Container.ID, m.Target)
		if err != nil {
			// A retry would hold up all other work on the instance.
			a.Log.WarnContext(ctx, "cannot check whether storage contains files", "instance", op.Instance.Name, "target", m.Target, "err", err)
		}
		if some {
			cmd.Filled = append(cmd.Filled, m.Target)
		}
	}
	return a.commit(ctx, cmd)
}

// checkStillFilled returns an error if an exited database's container would no longer find its
// files. Its entrypoint would initialize an empty database.
func (a *Agent) checkStillFilled(ctx context.Context, c state.Cluster, op Op) error {
	for _, s := range c.ExpectedStorage(a.Host) {
		if !s.Filled || s.Service != op.Instance.Service || a.HasFiles == nil {
			continue
		}
		some, err := a.HasFiles(ctx, op.Container.ID, s.Target)
		if err != nil {
			return fmt.Errorf("check its storage: %w", err)
		}
		if !some {
			return &MissingStorageError{Storage: s, Fault: state.StorageEmpty}
		}
	}
	return nil
}

// storageBusy returns an error while another container of this host may still be
// writing to a stateful service's data: an instance of a service that was removed or
// renamed, or one whose storage is not recorded yet.
func (a *Agent) storageBusy(c state.Cluster, s state.Service) error {
	for _, other := range a.Containers() {
		i, known := c.Instances.Get(other.Instance)
		if known && other.Service == s.Name && needsRecord(c, i, other) {
			return fmt.Errorf("waiting until the storage of %s is recorded", other.Name)
		}
		if p, _ := c.Pairs.Get(s.Name); p.Switch.Canceled && !known && other.Running && other.Service == s.Name {
			// After a canceled failover, this host may still run the primary that was replaced.
			return fmt.Errorf("waiting for the earlier container %s to stop", other.Name)
		}
		if _, wanted := c.Service(other.Service); wanted || !other.Running || !s.Stateful {
			continue
		}
		if slices.ContainsFunc(other.Mounts, func(m state.Mount) bool { return c.Spec.Needs(s, m) }) {
			return fmt.Errorf("waiting for %s to stop, because it uses the same storage as %s", other.Name, s.Name)
		}
	}
	return nil
}

// reportMissing records the storage that a failed launch did not find, if any.
func (a *Agent) reportMissing(ctx context.Context, launchErr error) error {
	missing, ok := errors.AsType[*MissingStorageError](launchErr)
	if !ok || missing.Storage.Missing == missing.Fault {
		return nil
	}
	return a.report(ctx, state.ReportStorage{Key: missing.Storage.Key(), Missing: missing.Fault})
}

// pausedForBackup reports whether an instance may fail its health check only because a
// backup of files on this host has paused it.
func (a *Agent) pausedForBackup(i state.Instance) bool {
	if now, _ := a.view.get(i.ID); !now.Paused {
		return false
	}
	c, _ := a.Replica.Current()
	for t := range c.Tasks.Values() {
		if t.Kind == state.TaskBackup && t.Host == a.Host && c.For(i.Service).Spec.BackupOf(t.Service).OfFiles() {
			return true
		}
	}
	return false
}
