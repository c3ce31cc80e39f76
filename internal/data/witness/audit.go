package witness

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/internal/state"
)

// Stored returns the IDs of the backups in a place that have both a manifest and an archive.
func Stored(ctx context.Context, t backup.Target, p backup.Place) (map[string]bool, error) {
	names, err := t.Names(ctx, path.Join(p.Cluster, p.Service), "")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("list the backups in %s: %w", t, err)
	}
	slices.Sort(names)
	complete := map[string]bool{}
	for _, name := range names {
		id, isManifest := strings.CutSuffix(name, ".json")
		if !isManifest {
			continue
		}
		for n, _ := slices.BinarySearch(names, id+"."); n < len(names) && strings.HasPrefix(names[n], id+"."); n++ {
			if names[n] != name && names[n] != id+".begun" {
				complete[id] = true
			}
		}
	}
	return complete, nil
}

// Audit reports the recorded backups that a target has lost or regained, and repairs rewritten times
// from the manifests. c must be from before the call, so that it has no backup that the listing lacks
// for being too new. If the target cannot be listed, the state does not change.
func (w Witness) Audit(ctx context.Context, c state.Cluster, service string, t backup.Target) error {
	place := backup.Place{Cluster: c.ID, Service: service}
	stored, err := Stored(ctx, t, place)
	if err != nil {
		return err
	}
	// An interrupted prune leaves records without files.
	pruned := map[string]bool{}
	for _, e := range c.ExpiredBackups(service, c.Time) {
		pruned[e.ID] = e.Hold == ""
	}
	cmd := state.ReportBackups{Service: service, Target: t.String(), Store: c.BackupSettingsOf(service).Store()}
	for r := range c.BackupsOf(service) {
		_, absent := r.Absent[cmd.Target]
		expected := slices.Contains(r.Copies, cmd.Target)
		switch {
		case r.Host != w.Host && !strings.HasPrefix(cmd.Target, "s3://"):
			// The directory is on another host.
		case expected && !stored[r.ID] && !pruned[r.ID]:
			cmd.Missing = append(cmd.Missing, r.ID)
		case stored[r.ID] && (absent || (expected && r.Redated())):
			m, failed := backup.ReadManifest(ctx, t, place, r.ID)
			if failed == nil && !r.Proof.IsZero() {
				failed = r.Proof.Check(m)
			}
			switch {
			case failed == nil && (absent || !m.Began.Equal(r.Began)):
				cmd.Found = append(cmd.Found, state.FoundBackup{ID: r.ID, Began: m.Began, Ended: m.Ended})
			case errors.Is(failed, backup.ErrDamaged):
				w.Log.WarnContext(ctx, "a manifest does not match its record", "backup", r.ID, "target", cmd.Target, "err", failed)
			default:
				err = errors.Join(err, failed)
			}
		}
	}
	if len(cmd.Missing)+len(cmd.Found) == 0 {
		return err
	}
	if failed := w.Cluster.Propose(ctx, cmd); failed != nil {
		return errors.Join(err, fmt.Errorf("report the backups in %s: %w", t, failed))
	}
	return err
}
