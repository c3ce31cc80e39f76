package pitr

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/state"
)

var epoch = time.Date(2026, 11, 26, 0, 0, 0, 0, time.UTC)

func hour(n int) time.Time { return epoch.Add(time.Duration(n) * time.Hour) }

func TestCover(t *testing.T) {
	for _, c := range []struct {
		name      string
		pieces    [][2]state.LSN
		from, end state.LSN
		want      string
	}{
		{"complete", [][2]state.LSN{{0, 10}, {10, 20}, {20, 30}}, 12, 30, "10-20 20-30"},
		{"uploaded twice", [][2]state.LSN{{0, 15}, {0, 10}, {10, 20}, {15, 30}}, 0, 30, "0-15 15-30"},
		{"ahead of the state", [][2]state.LSN{{0, 10}, {10, 20}}, 0, 10, "0-10 10-20"},
		{"gap", [][2]state.LSN{{0, 10}, {20, 30}}, 0, 30, "0-10 gap 10-20"},
		{"gap after the recorded end", [][2]state.LSN{{0, 10}, {20, 30}}, 0, 10, "0-10 gap 10-20"},
		{"no start", [][2]state.LSN{{10, 20}}, 0, 20, "gap 0-10"},
		{"no end", [][2]state.LSN{{0, 10}}, 0, 20, "0-10 gap 10-20"},
		{"nothing", nil, 0, 20, "gap 0-20"},
	} {
		var listed []piece
		for _, p := range c.pieces {
			listed = append(listed, piece{from: p[0], to: p[1]})
		}
		run, gap := cover(listed, c.from, c.end)
		var got []string
		for _, p := range run {
			got = append(got, fmt.Sprintf("%d-%d", uint64(p.from), uint64(p.to)))
		}
		if gap != nil {
			got = append(got, fmt.Sprintf("gap %d-%d", uint64(gap.From), uint64(gap.To)))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %v, want %s", c.name, got, c.want)
		}
	}
}

func TestPieceNames(t *testing.T) {
	for _, s := range []span{{from: 1 << 40, to: 1<<40 + 8, last: epoch.Add(time.Microsecond)}, {from: 8, to: 16}} {
		if got, ok := parsePiece(s.name()); !ok || got != s {
			t.Errorf("%s is parsed as %+v, %t", s.name(), got, ok)
		}
	}
	for _, name := range []string{"notes.txt", span{from: 8, to: 16}.name() + ".partial", span{from: 16, to: 8}.name(), span{to: 1 << 40}.name()} {
		if _, ok := parsePiece(name); ok {
			t.Errorf("%s is taken for a piece", name)
		}
	}
}

// randomArchive returns an archive with 10 bytes of WAL for each hour, and the current hour.
func randomArchive(r *rand.Rand) (a state.Archive, now int) {
	for n := 1 + r.IntN(3); n > 0; n-- {
		h := state.Chain{ID: fmt.Sprint(n), Source: state.ChainSource{SegmentSize: 16}}
		for k := r.IntN(5); k > 0; k-- {
			now += 2 + r.IntN(30)
			at := state.LSN(10 * now)
			h.Bases = append(h.Bases, state.BaseBackup{ID: fmt.Sprint(now), Start: at - 5, End: at, Ended: hour(now), Damaged: r.IntN(6) == 0, Verified: r.IntN(3) == 0})
			if r.IntN(6) == 0 {
				h.Gaps = append(h.Gaps, state.WALGap{From: at + 10, To: at + 12, After: hour(now + 1)})
			}
		}
		now += 2 + r.IntN(30)
		if h.Copies = []state.ChainCopy{{Target: "s3://b", End: state.LSN(10 * now), Until: hour(now)}}; n > 1 {
			h.Closed = hour(now)
		}
		a.Chains = append(a.Chains, h)
	}
	return a, now
}

// archiving returns a cluster in which db on host a has an archive and daily base backups.
func archiving(a state.Archive, keep time.Duration) state.Cluster {
	c, settings := state.New(), &state.Continuous{Keep: keep, BaseEvery: 24 * time.Hour}
	a.Service = "db"
	c.Spec.Services = map[string]state.Service{"db": {Name: "db", Stateful: true, Backup: &state.Backup{Continuous: settings}}}
	c.Hosts = c.Hosts.Put("a", state.Host{Name: "a", Format: state.Format})
	c.Homes = c.Homes.Put("db", state.Home{Service: "db", Host: "a"})
	c.Archives = c.Archives.Put("db", a)
	return c
}

func TestDropStopsPruningOfArchive(t *testing.T) {
	h := state.Chain{ID: "1", Copies: []state.ChainCopy{{Target: "s3://b", End: 1000, Until: hour(50)}}}
	for n := range 3 {
		h.Bases = append(h.Bases, state.BaseBackup{ID: fmt.Sprint(n), Ended: hour(24 * n), Expired: n == 0})
	}
	c := archiving(state.Archive{Chains: []state.Chain{h}}, time.Hour)
	a, _ := c.Archives.Get("db")
	if expire, chains := Prunable(c, a, "a", hour(50)); len(expire) != 1 || len(chains) != 1 {
		t.Fatalf("without a drop, %v expire and %v are pruned", expire, chains)
	}
	c.Backups = c.Backups.Put("db/small", state.BackupRecord{ID: "small", Service: "db", Drop: &state.BackupDrop{}})
	if expire, chains := Prunable(c, a, "a", hour(50)); len(expire)+len(chains) > 0 {
		t.Errorf("after a drop, %v expire and %v are pruned", expire, chains)
	}
}

// Retention must not change what can be restored within keep, must keep the end of the
// archive, and must leave all WAL that a remaining base backup needs.
func TestRetentionKeepsWhatRestoresNeed(t *testing.T) {
	removed := 0
	for seed := range uint64(2000) {
		r := rand.New(rand.NewPCG(seed, 0))
		before, now := randomArchive(r)
		keep := 1 + r.IntN(100)
		c, expired := archiving(before, time.Duration(keep)*time.Hour), map[string]bool{}
		for _, e := range c.ExpiredBases("db", hour(now)) {
			expired[e.ID] = true
		}
		removed += len(expired)
		after := before
		after.Chains = slices.Clone(before.Chains)
		for k := range after.Chains {
			h := &after.Chains[k]
			h.Bases = slices.Clone(h.Bases)
			for n, b := range h.Bases {
				h.Bases[n].Expired = expired[b.ID]
			}
			for _, b := range h.Bases {
				if !b.Expired && walFloor(*h) > h.Source.SegmentStart(b.Start) {
					t.Fatalf("seed %d: WAL before %s is removed, but %+v remains", seed, walFloor(*h), b)
				}
			}
		}
		times := []time.Time{{}}
		for n := now - keep; n <= now; n++ {
			times = append(times, hour(n))
		}
		for _, at := range times {
			_, was := before.Starts(at, hour(now))
			if _, is := after.Starts(at, hour(now)); len(was) > 0 && len(is) == 0 {
				t.Fatalf("seed %d: %s can no longer be restored without %v", seed, at, expired)
			}
		}
	}
	if removed < 1000 {
		t.Errorf("only %d base backups expired", removed)
	}
}

func TestBrokenBy(t *testing.T) {
	c := state.New()
	c.Hosts = c.Hosts.Put("a", state.Host{Name: "a"}).Put("lost", state.Host{Name: "lost", Lost: epoch})
	source := state.ChainSource{System: "1", Timeline: 1}
	for want, change := range map[string]func(*state.Chain, *facts){
		"":                  func(h *state.Chain, _ *facts) { h.Receiver = "lost" },
		"initialized again": func(_ *state.Chain, f *facts) { f.System = "2" },
		"timeline 2":        func(_ *state.Chain, f *facts) { f.Timeline = 2 },
		"earlier position":  func(_ *state.Chain, f *facts) { f.Position = 99 },
		"slot is gone":      func(_ *state.Chain, f *facts) { f.Slots[0].Name = SlotName("other") },
		"more WAL":          func(_ *state.Chain, f *facts) { f.Slots[0].Lost = true },
		"continuous.buffer": func(_ *state.Chain, f *facts) { f.Slots[0].Retained = 1001 },
		"was removed":       func(h *state.Chain, _ *facts) { h.Receiver = "removed" },
	} {
		h := state.Chain{ID: "c", Source: source, Receiver: "a", Copies: []state.ChainCopy{{Target: "/b", End: 100}}}
		f := facts{
			System: source.System, Timeline: source.Timeline, Position: 100, Slots: postgres.Slots{{Name: SlotName("c"), Retained: 1000}}}
		change(&h, &f)
		if got := BrokenBy(c, h, f.Status, 1000); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestReceiverNeverCountsAsAStandby(t *testing.T) {
	for names, rejected := range map[string]bool{"": false, "s1": false, `FIRST 1 (s1, "s2")`: false, "*": true, "ANY 1(s1,*)": true, `"*"`: true, "Supervisord_WAL": true} {
		if got := (facts{WaitsFor: names}).unsupported(); (got != "") != rejected {
			t.Errorf("synchronous_standby_names = %q: %q", names, got)
		}
	}
}

func TestShortReplayIsRejected(t *testing.T) {
	job := replayJob{stop: 200}
	for _, c := range []struct {
		at   time.Time
		got  outcome
		good bool
	}{
		{time.Time{}, outcome{System: "1", Replayed: 200}, true},
		{time.Time{}, outcome{System: "1", Replayed: 192}, false},
		{time.Time{}, outcome{System: "2", Replayed: 200}, false},
		{hour(1), outcome{System: "1", Replayed: 200, Last: hour(1)}, true},
		{hour(1), outcome{System: "1", Replayed: 192, Last: hour(0)}, false},
		{hour(1), outcome{System: "1", Replayed: 200, Last: hour(2)}, false},
	} {
		r := Replay{at: c.at, chain: state.Chain{Source: state.ChainSource{System: "1"}}}
		if err := r.check(c.got, job); (err == nil) != c.good {
			t.Errorf("target %s, outcome %+v: %v", c.at, c.got, err)
		}
	}
}

func TestSeparateWALMountIsRejected(t *testing.T) {
	source := state.ChainSource{DataDir: "/data/pg", Mount: "/data"}
	for target, rejected := range map[string]bool{"/data/pg/pg_wal": true, "/data/pg/pg_wal_old": false, "/conf": false} {
		spec := state.Spec{Services: map[string]state.Service{"db": {Container: state.Container{Mounts: []state.Mount{{Target: "/data"}, {Target: target}}}}}}
		if err := checkWALMount(spec, "db", source); (err != nil) != rejected {
			t.Errorf("%s: %v", target, err)
		}
	}
}
