package standby

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/data/failover"
)

// slowDisk is a psql whose checkpoints take ten minutes.
type slowDisk struct{ checkpoints int }

func (d *slowDisk) Run(ctx context.Context, _ string, c dump.Command) (int, error) {
	for lines := bufio.NewScanner(c.Stdin); lines.Scan(); {
		if text, echo := strings.CutPrefix(lines.Text(), `\echo `); echo {
			fmt.Fprintln(c.Stdout, text)
		} else if text == "CHECKPOINT;" {
			d.checkpoints++
			select {
			case <-time.After(10 * time.Minute):
			case <-ctx.Done():
				return 0, ctx.Err()
			}
		}
	}
	return 0, nil
}

func TestLongCheckpointRunsOnceInTheBackground(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, start := &slowDisk{}, time.Now()
		w := &worker{log: slog.New(slog.DiscardHandler), checkpointer: startCheckpointer(t.Context(), disk, "db", 5432)}
		polls := 0
		for ; w.checkpointer != nil; polls++ {
			w.checkpointer.request(failover.Action{Kind: failover.Checkpoint})
			time.Sleep(pollEvery)
			w.collectCheckpoint(t.Context(), false)
		}
		if took := time.Since(start); disk.checkpoints != 1 || polls < 600 || took > 11*time.Minute {
			t.Errorf("%d checkpoints and %d polls in %s", disk.checkpoints, polls, took)
		}

		w.checkpointer, start = startCheckpointer(t.Context(), disk, "db", 5432), time.Now()
		w.checkpointer.request(failover.Action{Kind: failover.Checkpoint})
		synctest.Wait()
		if w.stopCheckpointer(); time.Since(start) > 0 {
			t.Error("stopping waited for the checkpoint")
		}
	})
}
