package databases

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/state"
)

// staleServer is a PostgreSQL container that has a stale collation until it is repaired. One of its
// databases always rejects the check.
type staleServer struct {
	repaired atomic.Bool
	checks   atomic.Int32
	// cost is the duration of a check.
	cost time.Duration
}

func (s *staleServer) Run(_ context.Context, _ string, c dump.Command) (int, error) {
	polls := bufio.NewScanner(c.Stdin)
	for polls.Scan() {
		switch what, mark, ok := strings.Cut(polls.Text(), " "); {
		case what == "collations":
			time.Sleep(s.cost)
			if s.checks.Add(1); !s.repaired.Load() {
				fmt.Fprintln(c.Stdout, `{"database": "shop", "recorded": "2.36", "actual": "2.41"}`)
			}
			fmt.Fprintf(c.Stdout, "%[1]s 2 connection rejected\n%[1]s\n", mark)
		case ok:
			fmt.Fprintf(c.Stdout, "{\"version\": \"15\"}\n%s\n", mark)
		}
	}
	return 0, polls.Err()
}

func (*staleServer) Current() (state.Cluster, <-chan struct{}) { return state.New(), nil }
func (*staleServer) Now() time.Time                            { return time.Now() }

func TestSamplesHaveAStaleCollationUntilItIsRepaired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &staleServer{}
		w := NewWatcher(Options{
			Cluster: db, Containers: db, Addresses: func() map[string]string { return nil }, Log: slog.New(slog.DiscardHandler),
		})
		go w.watch(t.Context(), "db-1", server{container: "db", options: dump.Options{Engine: "postgres"}})
		wantAfter := func(wait time.Duration, stale int) {
			t.Helper()
			time.Sleep(wait)
			if d := w.Looks()[0]; d.Error != "" || len(d.StaleCollations) != stale {
				t.Fatalf("got %+v, want %d stale collations", d, stale)
			}
		}
		wantAfter(time.Second, 1)
		wantAfter(2*interval, 1)
		db.repaired.Store(true)
		wantAfter(repairInterval, 0)
		wantAfter(collationInterval/2, 0)
		if n := db.checks.Load(); n != 2 {
			t.Errorf("got %d checks, want 2", n)
		}
	})
}

func TestCostlyCheckIsRepeatedLessOften(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &staleServer{cost: 5 * time.Second}
		w := NewWatcher(Options{
			Cluster: db, Containers: db, Addresses: func() map[string]string { return nil }, Log: slog.New(slog.DiscardHandler),
		})
		go w.watch(t.Context(), "db-1", server{container: "db", options: dump.Options{Engine: "postgres"}})
		time.Sleep(9 * time.Minute)
		if n := db.checks.Load(); n != 2 {
			t.Errorf("got %d checks, want 2", n)
		}
	})
}
