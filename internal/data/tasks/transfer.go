package tasks

import (
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// transferSpec returns a spec in which the service of a move has all storage that the move
// copies. place returns the name that the storage has on this host.
func transferSpec(spec state.Spec, t state.Task, place func(state.Mount) state.Mount) state.Spec {
	if len(t.Transfer.Storage) == 0 {
		return serviceSpec(spec, t.Service)
	}
	s := spec.Services[t.Service]
	s.Container.Mounts = nil
	for n, m := range t.Transfer.Storage {
		m = place(m)
		m.Target = path.Join(state.TransferDir, strconv.Itoa(n))
		s.Container.Mounts = append(s.Container.Mounts, m)
	}
	spec.Services = map[string]state.Service{t.Service: s}
	return serviceSpec(spec, t.Service)
}

// sourceSpec is transferSpec for the host that has the data.
func sourceSpec(spec state.Spec, t state.Task) state.Spec {
	return transferSpec(spec, t, func(m state.Mount) state.Mount { return m })
}

// settleMoves removes data that failed tasks brought to this host. It leaves
// the data of running tasks alone.
func (r *Runner) settleMoves(ctx context.Context, c state.Cluster) {
	notes, err := filepath.Glob(filepath.Join(r.Notes, "*"+noteSuffix))
	if err != nil {
		r.Log.WarnContext(ctx, "cannot list task records", "err", err)
	}
	for _, note := range notes {
		id := strings.TrimSuffix(filepath.Base(note), noteSuffix)
		service := strings.TrimSuffix(id, filepath.Ext(id))
		home, _ := c.Homes.Get(service)
		result, ended := c.TaskResultOf(id)
		// A later task that has started owns the storage, whatever an old note says.
		t, moving := c.MoveOf(service)
		if !moving {
			t, _ = c.Tasks.Get(service)
		}
		if t.ID == id || (t.Kind.Relocates() && r.started(t.ID)) {
			continue
		}
		switch failed := ended && result.Error != "" && home.Host != r.Host; {
		case !failed:
		case c.HoldOnCopy(result.Task) != "":
			// Without its note, the copy stays until an operator removes it.
			r.Log.WarnContext(ctx, "keeping a partial copy of data, because the original is not available", "task", id, "source", result.Source)
		default:
			if err := (mover{r.hostTools}).clearPartial(ctx, c, result.Task, note); err != nil {
				r.Log.WarnContext(ctx, "cannot remove a partial copy of data yet", "task", id, "err", err)
				continue
			}
		}
		if err := os.Remove(note); err != nil {
			r.Log.WarnContext(ctx, "cannot remove a task record", "task", id, "err", err)
		}
	}
}

// clearPartial empties the volumes that a failed task has filled.
func (m mover) clearPartial(ctx context.Context, c state.Cluster, t state.Task, note string) error {
	if source, _ := c.Hosts.Get(t.Source); t.Kind == state.TaskMove && m.Peers != nil {
		// A move fails sooner than the leader notices that its source is lost.
		short, cancel := context.WithTimeout(ctx, progressTimeout)
		defer cancel()
		if _, err := m.Peers.Tasks(short, source.Peer); err != nil {
			return fmt.Errorf("host %s, which has the original, does not respond: %w", t.Source, err)
		}
	}
	spec, err := readNote(note)
	if err != nil {
		return err
	}
	left, err := m.Data.Clear(ctx, spec, t.Service)
	if err == nil {
		m.Log.InfoContext(ctx, "removed a partial copy of data", "task", t.ID, "left", left)
	}
	return err
}
