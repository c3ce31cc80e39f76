package databases

import (
	"bufio"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/state"
)

// pairedServer is a primary on host a, together with its cluster.
type pairedServer struct {
	unlogged atomic.Bool

	mu        sync.Mutex
	cluster   state.Cluster
	proposals int
}

func (s *pairedServer) Run(_ context.Context, _ string, c dump.Command) (int, error) {
	polls := bufio.NewScanner(c.Stdin)
	for polls.Scan() {
		switch what, mark, ok := strings.Cut(polls.Text(), " "); {
		case what == "losses" && s.unlogged.Load():
			fmt.Fprintf(c.Stdout, "{\"kind\": \"unlogged_table\", \"name\": \"shop.public.carts\"}\n%s\n", mark)
		case what == "losses", what == "collations":
			fmt.Fprintln(c.Stdout, mark)
		case ok:
			fmt.Fprintf(c.Stdout, "{\"version\": \"15\"}\n%s\n", mark)
		}
	}
	return 0, polls.Err()
}

func (s *pairedServer) Current() (state.Cluster, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cluster, nil
}

func (*pairedServer) Now() time.Time { return time.Now() }

func (s *pairedServer) propose(_ context.Context, cmds ...state.Command) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.proposals++
	var errs []error
	s.cluster, errs = state.Apply(s.cluster, s.cluster.Index+1, state.Proposal{At: time.Now(), Commands: cmds})
	return state.Refused(errs)
}

func TestDrainGetsACurrentCheckOfLosses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := &pairedServer{cluster: state.New()}
		db.cluster.Hosts = db.cluster.Hosts.Put("a", state.Host{Name: "a", Format: state.Format})
		db.cluster.Spec.Services = map[string]state.Service{"db": {Name: "db", Stateful: true, Database: &state.Database{Standby: true}}}
		db.cluster.Homes = db.cluster.Homes.Put("db", state.Home{Service: "db", Host: "a"})
		db.cluster.Pairs = db.cluster.Pairs.Put("db", state.Pair{Service: "db", Primary: "a"})
		w := NewWatcher(Options{
			Cluster: db, Containers: db, Addresses: func() map[string]string { return nil }, Log: slog.New(slog.DiscardHandler), Propose: db.propose,
		})
		primary := server{container: "db", options: dump.Options{Engine: "postgres"}, paired: true, role: state.RoleServing,
			Name: "db"}
		go w.watch(t.Context(), "db-1", primary)

		time.Sleep(10*lossInterval + time.Second)
		db.unlogged.Store(true)
		db.mu.Lock()
		if loss := db.cluster.SwitchLoss("db"); loss != "" || db.proposals != 1 {
			t.Errorf("after %d proposals, a switch would lose %q; want one proposal and no loss", db.proposals, loss)
		}
		db.cluster.Hosts = db.cluster.Hosts.Put("a", state.Host{Name: "a", Format: state.Format, Draining: true, DrainedAt: time.Now()})
		db.mu.Unlock()

		time.Sleep(surgeInterval)
		c, _ := db.Current()
		if p, _ := c.Pairs.Get("db"); c.SwitchLoss("db") != "its unlogged tables" || c.AwaitsInspection(p) {
			t.Errorf("the pair is %+v", p)
		}
	})
}
