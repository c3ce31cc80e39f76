package pitr

import (
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

func TestRenewal(t *testing.T) {
	c := state.New()
	c.Hosts = c.Hosts.Put("a", state.Host{Name: "a"}).Put("b", state.Host{Name: "b"}).Put("lost", state.Host{Name: "lost", Lost: hour(2)})
	// chain has a base backup at one hour and WAL until another, with 10 bytes for each hour.
	chain := func(id, receiver string, base, until int) state.Chain {
		return state.Chain{
			ID: id, Receiver: receiver, Store: "store", Copies: []state.ChainCopy{{Target: "s3://b", End: state.LSN(10 * until), Until: hour(until)}},
			Bases: []state.BaseBackup{{End: state.LSN(10 * base), Ended: hour(base)}},
		}
	}
	silent, second := chain("old", "lost", 1, 2), chain("new", "a", 3, 4)
	for name, tc := range map[string]struct {
		open    []state.Chain
		keys    []string
		now     time.Time
		closing string
		begin   bool
	}{
		"first chain":                 {begin: true},
		"nothing has changed":         {open: []state.Chain{second}},
		"other keys":                  {open: []state.Chain{second}, keys: []string{"age1"}, begin: true},
		"reboot of the receiver":      {open: []state.Chain{silent}, now: hour(2).Add(time.Minute)},
		"receiver stays away":         {open: []state.Chain{silent}, now: hour(3), begin: true},
		"slot holds the missing WAL":  {open: []state.Chain{silent, second}, now: hour(4)},
		"receiver is catching up":     {open: []state.Chain{chain("old", "b", 1, 2), second}, now: hour(4)},
		"receiver has caught up":      {open: []state.Chain{chain("old", "b", 1, 4), second}, now: hour(4), closing: "old"},
		"missing WAL is outside keep": {open: []state.Chain{silent, second}, now: hour(28), closing: "old"},
		"both receivers are lost":     {open: []state.Chain{silent, chain("new", "lost", 3, 4)}, now: hour(4), closing: "old"},
		"second chain does not fit":   {open: []state.Chain{silent, chain("new", "b", 3, 2)}, now: hour(4), closing: "new"},
	} {
		next := state.Chain{Receiver: "a", Recipients: tc.keys, Copies: []state.ChainCopy{{Target: "s3://b"}}}
		if closing, begin := renewal(c, tc.open, next, 24*time.Hour, tc.now); closing != tc.closing || begin != tc.begin {
			t.Errorf("%s: closes %q and begins: %v, want %q and %v", name, closing, begin, tc.closing, tc.begin)
		}
	}
}

func TestMissingFiles(t *testing.T) {
	h := state.Chain{Copies: []state.ChainCopy{{Target: "s3://b", End: 40}}, Bases: []state.BaseBackup{{ID: "base", Start: 10, End: 15}}}
	whole := []piece{{from: 10, to: 20}, {from: 20, to: 30}, {from: 30, to: 40}}
	holed, stored := []piece{whole[0], whole[2]}, map[string]bool{"base": true}
	if cmd, changed := missingFiles(h, stored, whole, false); changed {
		t.Errorf("a complete archive is reported: %+v", cmd)
	}
	gap := state.WALGap{From: 20, To: 30}
	if cmd, changed := missingFiles(h, nil, holed, false); !changed || len(cmd.Missing) != 1 || !slices.Equal(cmd.Gaps, []state.WALGap{gap}) {
		t.Errorf("missing files are reported as %+v", cmd)
	}
	h.Gaps = []state.WALGap{gap}
	for _, h.Gaps[0].Absent = range []bool{false, true} {
		if cmd, changed := missingFiles(h, stored, holed, false); changed {
			t.Errorf("a known gap is reported again: %+v", cmd)
		}
	}
	if cmd, changed := missingFiles(h, stored, whole, false); !changed || len(cmd.Gaps) > 0 {
		t.Errorf("WAL that has returned is reported as %+v", cmd)
	}
	h.Bases[0].Absent = true
	if cmd, changed := missingFiles(h, nil, nil, true); changed {
		t.Errorf("a chain in a former store is reported: %+v", cmd)
	}
	if cmd, changed := missingFiles(h, stored, whole, true); !changed || len(cmd.Missing) > 0 {
		t.Errorf("a chain that was copied from a former store is reported as %+v", cmd)
	}
}

func TestChainWaitsForLostReceiver(t *testing.T) {
	s := newSite(t)
	s.primary.sql("CREATE TABLE t (n int)")
	s.base()
	s.archive()
	must(t, s.Propose(t.Context(), state.LoseHost{Name: "a"}))
	s.primary.sql("INSERT INTO t VALUES (1)")
	during := time.Now()
	s.primary.sql("INSERT INTO t VALUES (2); SELECT pg_switch_wal()")
	s.primary.sql("CHECKPOINT")
	check := func(limit int64) []state.Chain {
		f, keeper := s.primary.facts(), &slotKeeper{Archiver: s.archiver, service: "db"}
		open, err := keeper.retire(t.Context(), s.cluster, s.primary.server(), f, func(h state.Chain) string { return BrokenBy(s.cluster, h, f.Status, limit) })
		must(t, err)
		return open
	}
	if len(check(1<<30)) != 1 {
		t.Fatal("the chain has ended, although its slot holds the WAL")
	}
	must(t, s.Propose(t.Context(), state.HostReturned{Name: "a"}))
	s.archive()
	s.restores(during, state.Task{}, "SELECT n FROM t", "1")

	// The second outage lasts until the buffer is full.
	must(t, s.Propose(t.Context(), state.LoseHost{Name: "a"}))
	s.primary.sql("INSERT INTO t SELECT generate_series(1, 50000)")
	if len(check(1<<20)) != 0 || s.chain().Open() || len(s.primary.facts().Slots) > 0 {
		t.Errorf("with a full buffer, the chain is %+v and the slots are %+v", s.chain(), s.primary.facts().Slots)
	}
}
