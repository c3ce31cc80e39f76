package tasks

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/helper/volumetool"
	"github.com/supervisord/supervisord/internal/state"
)

// discardSwap removes the staged storage that holds no previous data, and then the note.
func (sw swapper) discardSwap(ctx context.Context, task string, note swapNote) error {
	if !sw.removeScratches(ctx, task) {
		return errors.New("cannot remove the containers of an interrupted restore")
	}
	for _, p := range note.Places {
		if err := sw.discardPlace(ctx, task, p); err != nil {
			return fmt.Errorf("remove the temporary copy in %s: %w", p.Staged.Place(), err)
		}
	}
	for _, name := range []string{sw.swapNotePath(task) + ".started", sw.swapNotePath(task)} {
		if err := os.Remove(name); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}

func (sw swapper) discardPlace(ctx context.Context, task string, p swapPlace) error {
	if len(p.Mounts) > 0 {
		h := &swapHelper{tools: sw.hostTools, task: task}
		result, err := h.run(ctx, volumetool.OpDiscard, p)
		h.close(ctx)
		// Docker reports a missing directory only as text. It took the staged data with it.
		vanished := isServerError(err) && strings.Contains(err.Error(), "does not exist") && (p.Swap.Inside || p.Swap.Create)
		if (err != nil && !vanished) || (err == nil && result.Swaps[0].Kept) {
			return err
		}
	}
	if p.Staged.Type != "volume" {
		return nil
	}
	return sw.storage.RemoveVolume(ctx, p.Staged.Source)
}

// swapCleanupRetry is the interval between attempts to clean up after a swap.
const swapCleanupRetry = time.Minute

// settleSwaps cleans up after the swaps whose tasks have ended, until ctx is canceled. It is
// separate from the Runner's loop because deleting a large tree takes long.
func (r *Runner) settleSwaps(ctx context.Context) {
	for ctx.Err() == nil {
		c, changed := r.Cluster.Current()
		var retry <-chan time.Time
		if !r.Cluster.Settled() || !r.swept.Load() {
			retry = time.After(lookInterval)
		} else if pending, failed := r.discardEnded(ctx, c); failed {
			changed = nil
			retry = time.After(swapCleanupRetry)
		} else if pending {
			retry = time.After(lookInterval)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-retry:
		}
	}
}

func (r *Runner) discardEnded(ctx context.Context, c state.Cluster) (pending, failed bool) {
	notes, _ := filepath.Glob(filepath.Join(r.Notes, "*"+swapSuffix)) // The pattern is valid.
	for _, name := range notes {
		id := strings.TrimSuffix(filepath.Base(name), swapSuffix)
		// A task that started after c was read has a later serial number than c.Index.
		t, _ := c.Tasks.Get(strings.TrimSuffix(id, path.Ext(id)))
		if t.ID == id || r.started(id) || (state.Task{ID: id}).Index() > c.Index {
			pending = true
			continue
		}
		note, err := readSwapNote(name)
		if err == nil {
			err = swapper{r.hostTools}.discardSwap(ctx, id, note)
		}
		if err != nil && ctx.Err() == nil {
			failed = true
			r.Log.WarnContext(ctx, "cannot clean up after a restore, retrying", "task", id, "err", err)
		}
	}
	return pending, failed
}
