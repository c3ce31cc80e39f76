package raftstore_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metadb"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/testkit/crashtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/raftstore"
)

// session opens a store and calls f until the Raft log fails, as the daemon does.
func session(c raftstore.Config, f func(context.Context, *raftstore.Store, *journal) error) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	j := &journal{}
	c.Logger = quiet()
	s, err := raftstore.Open(ctx, c, j)
	if err != nil {
		return err
	}
	watched := make(chan error)
	go func() {
		err := s.Watch(ctx)
		cancel()
		watched <- err
	}()
	err = f(ctx, s, j)
	cancel()
	if failure := <-watched; !errors.Is(failure, context.Canceled) {
		err = errors.Join(err, failure)
	}
	return errors.Join(err, s.Close(ctx))
}

// countTo makes a single server commit the next numbers, starting with 1 in an empty journal. It
// returns the number of entries that the server had before.
func countTo(dir string, entries int, snapshots bool, ack func()) (had int, err error) {
	err = session(raftstore.Config{Dir: dir, SnapshotEvery: 1}, func(ctx context.Context, s *raftstore.Store, j *journal) error {
		if s.Fresh() {
			if err := s.Bootstrap(ctx); err != nil {
				return err
			}
		}
		if len(s.Members()) != 1 {
			return fmt.Errorf("the members are %v, so it can never lead", s.Members())
		}
		if err := s.WaitLeading(ctx); err != nil {
			return err
		}
		for line := range strings.FieldsSeq(j.text()) {
			if had++; line != fmt.Sprint(had) {
				return fmt.Errorf("the entries are %q", j.text())
			}
		}
		for n := range entries {
			if _, _, err := s.Propose(ctx, fmt.Append(nil, had+n+1)); err != nil {
				return err
			}
			if ack(); snapshots {
				if err := s.Snapshot(ctx); err != nil {
					return err
				}
			}
		}
		return nil
	})
	return had, err
}

// checkCount checks that a single server has at least a number of entries, and stores another.
func checkCount(t *testing.T, dir string, least int) {
	t.Helper()
	had, err := countTo(dir, 1, false, func() {})
	if err != nil || had < least {
		t.Fatalf("it has %d entries, want at least %d: %v", had, least, err)
	}
	if now, err := countTo(dir, 0, false, nil); err != nil || now != had+1 {
		t.Fatalf("after another restart it has %d entries, want %d: %v", now, had+1, err)
	}
	if left, err := filepath.Glob(filepath.Join(dir, "snapshots", "*.tmp")); err != nil || len(left) > 0 {
		t.Errorf("incomplete snapshots stay on the disk: %v (%v)", left, err)
	}
}

func twoSnapshots(t *testing.T, dir string) {
	if _, err := countTo(dir, 2, true, func() {}); err != nil {
		t.Fatal(err)
	}
}

func TestCrashPointsDuringFirstStart(t *testing.T) {
	testenv.CI(t)
	crashtest.Run(t, crashtest.Scenario{
		Run: func(dir string, ack func()) error {
			_, err := countTo(dir, 1, false, ack)
			return err
		},
		Check: checkCount,
	})
}

// The third snapshot removes the first one, and the start of the log.
func TestCrashPointsDuringSnapshot(t *testing.T) {
	testenv.CI(t)
	crashtest.Run(t, crashtest.Scenario{
		Prepare: twoSnapshots,
		Run: func(dir string, ack func()) error {
			_, err := countTo(dir, 1, true, ack)
			return err
		},
		Check: func(t *testing.T, dir string, acked int) { checkCount(t, dir, 2+acked) },
	})
}

func TestCrashPointsDuringRecovery(t *testing.T) {
	testenv.CI(t)
	crashtest.Run(t, crashtest.Scenario{
		Prepare: func(t *testing.T, dir string) {
			if _, err := countTo(dir, 2, false, func() {}); err != nil {
				t.Fatal(err)
			}
		},
		Run: func(dir string, _ func()) error {
			id, err := raftstore.ServerID(dir)
			if err != nil {
				return err
			}
			alone := []raftstore.Member{{ID: id, Address: id, Voter: true}}
			return raftstore.Recover(context.Background(), raftstore.Config{Dir: dir, Logger: quiet()}, &journal{}, alone)
		},
		Check: func(t *testing.T, dir string, _ int) { checkCount(t, dir, 2) },
	})
}

// A message is a request of a leader or a candidate. It carries the entries from first to last,
// or a snapshot up to last. With neither, it requests a vote.
type message struct {
	term, first, last uint64
	snapshot          bool
}

// messages returns what a follower receives. Entries up to 5 are from term 2. Term 3 replaces entry 6.
func messages() []message {
	return []message{
		{term: 2, first: 1, last: 2},
		// These entries fill the first segment.
		{term: 2, first: 3, last: 4},
		{term: 2, first: 5, last: 6},
		{term: 3},
		{term: 3, first: 6, last: 7},
		{term: 3, last: 20, snapshot: true},
		{term: 3, first: 21, last: 21},
	}
}

const (
	lastOfTerm2 = 5
	// smallSegment has room for three entries.
	smallSegment = 800
)

func twoServers() []byte {
	return raft.EncodeConfiguration(raft.Configuration{Servers: []raft.Server{{ID: "leader", Address: "leader"}, {ID: "f", Address: "f"}}})
}

// entry returns an entry of the log that the leader of a term has.
func entry(term, index uint64) *raft.Log {
	if index <= lastOfTerm2 {
		term = 2
	}
	if index == 1 {
		return &raft.Log{Index: 1, Term: term, Type: raft.LogConfiguration, Data: twoServers()}
	}
	return &raft.Log{Index: index, Term: term, Data: fmt.Appendf(nil, "%d.%0200d", term, index)}
}

// committed returns the last of a message's entries that no later leader replaces.
func (m message) committed() uint64 {
	if m.last == 0 || (m.term == 2 && m.last > lastOfTerm2) {
		return lastOfTerm2
	}
	return m.last
}

// journalUpTo returns the text of a journal that has applied the committed entries up to an index.
func journalUpTo(index uint64) string {
	var lines []string
	for i := uint64(2); i <= index; i++ {
		lines = append(lines, string(entry(3, i).Data))
	}
	return strings.Join(lines, "\n")
}

// peer plays the other servers for a follower.
type peer struct{ *raft.InmemTransport }

var errRejected = errors.New("the follower rejected the request")

func (p peer) send(from string, m message) error {
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, Addr: []byte(from), ID: []byte("leader")}
	var accepted bool
	var err error
	switch {
	case m.snapshot:
		var r raft.InstallSnapshotResponse
		text := journalUpTo(m.last)
		err = p.InstallSnapshot("f", "f", &raft.InstallSnapshotRequest{
			RPCHeader: header, SnapshotVersion: raft.SnapshotVersionMax, Term: m.term, LastLogIndex: m.last, LastLogTerm: m.term,
			Configuration: twoServers(), ConfigurationIndex: 1, Size: int64(len(text)),
		}, &r, strings.NewReader(text))
		accepted = r.Success
	case m.last == 0:
		var r raft.RequestVoteResponse
		request := raft.RequestVoteRequest{RPCHeader: header, Term: m.term, LastLogIndex: 100, LastLogTerm: m.term, LeadershipTransfer: true}
		err = p.RequestVote("f", "f", &request, &r)
		accepted = r.Granted
	default:
		var r raft.AppendEntriesResponse
		request := raft.AppendEntriesRequest{
			RPCHeader: header, Term: m.term, PrevLogEntry: m.first - 1, PrevLogTerm: entry(m.term, m.first-1).Term,
			LeaderCommitIndex: m.committed(),
		}
		for i := m.first; i <= m.last; i++ {
			request.Entries = append(request.Entries, entry(m.term, i))
		}
		err = p.AppendEntries("f", "f", &request, &r)
		accepted = r.Success
	}
	if err == nil && !accepted {
		err = fmt.Errorf("%+v: %w", m, errRejected)
	}
	return err
}

// follow opens a follower that never starts an election.
func follow(dir string, f func(peer, *raftstore.Store, *journal) error) error {
	_, own := raft.NewInmemTransport("f")
	_, other := raft.NewInmemTransportWithTimeout("leader", 2*time.Minute)
	other.Connect("f", own)
	patient := raftstore.Timing{Heartbeat: time.Hour, Election: time.Hour, Lease: time.Hour, Commit: time.Second}
	return session(raftstore.Config{Dir: dir, ID: "f", Transport: own, Timing: patient},
		func(_ context.Context, s *raftstore.Store, j *journal) error { return f(peer{other}, s, j) })
}

// prepareLog creates a log whose first segment is small, with the first entries of term 2. If broken is
// set, the last of them seals the segment, but the metadata does not record that.
func prepareLog(t *testing.T, dir string, entries uint64, broken bool) {
	dir = filepath.Join(dir, "log")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	meta := &metadb.BoltMetaDB{}
	w, err := wal.Open(dir, wal.WithSegmentSize(smallSegment), wal.WithMetaStore(meta), wal.WithLogger(hclog.NewNullLogger()))
	if err != nil {
		t.Fatal(err)
	}
	if broken {
		err = errors.Join(w.SetUint64([]byte("CurrentTerm"), 2), meta.Close())
	}
	for i := range entries {
		err = errors.Join(err, w.StoreLog(entry(2, i+1)))
	}
	if broken && !errors.Is(w.StoreLog(entry(2, entries+1)), wal.ErrSealed) {
		t.Error("the log is not broken")
	}
	if err := errors.Join(err, w.Close()); err != nil {
		t.Fatal(err)
	}
}

// receive returns a scenario in which a follower gets the messages from start up to end.
func receive(start, end int, prepare func(*testing.T, string)) crashtest.Scenario {
	return crashtest.Scenario{
		Prepare: prepare,
		Run: func(dir string, ack func()) error {
			return follow(dir, func(p peer, _ *raftstore.Store, _ *journal) error {
				for _, m := range messages()[start:end] {
					if err := p.send("leader", m); err != nil {
						return err
					}
					ack()
				}
				return nil
			})
		},
		Check: func(t *testing.T, dir string, acked int) {
			// The second start checks the writes of the first.
			for _, done := range []int{start + acked, min(start+acked+2, len(messages()))} {
				if err := follow(dir, func(p peer, s *raftstore.Store, j *journal) error { return resume(t, p, s, j, done) }); err != nil {
					t.Fatal(err)
				}
			}
		},
	}
}

// resume checks that a follower has the messages that it has acknowledged, and sends the next two.
func resume(t *testing.T, p peer, s *raftstore.Store, j *journal, done int) error {
	all := messages()
	if done > 0 {
		last, has := all[done-1], s.Stats()
		if has.Term < last.term {
			return fmt.Errorf("it is in term %d after it acknowledged %+v", has.Term, last)
		}
		if last.last == 0 && !errors.Is(p.send("rival", last), errRejected) {
			return errors.New("it voted twice in a term")
		}
		index := last.committed()
		// An unacknowledged snapshot may have replaced the entries.
		if has.Applied < index {
			if err := p.send("leader", message{term: has.Term, first: index + 1, last: index}); err != nil {
				return err
			}
		}
		wait.Until(t, "the follower applies its entries", func(context.Context) error {
			return wait.Expect(strings.HasPrefix(j.text(), journalUpTo(index)), "it has %q", j.text())
		}, wait.Every(time.Millisecond))
	}
	for _, m := range all[done:min(done+2, len(all))] {
		// A new leader sends nothing that the follower already has.
		if has := s.Stats(); m.last > 0 && has.LastIndex >= m.last && has.LastTerm == m.term {
			continue
		}
		if err := p.send("leader", m); err != nil {
			return err
		}
	}
	return nil
}

// The follower appends, rotates a segment, votes, truncates its log's end and installs a snapshot.
func TestCrashPointsOfFollower(t *testing.T) {
	testenv.CI(t)
	crashtest.Run(t, receive(0, len(messages()), func(t *testing.T, dir string) { prepareLog(t, dir, 0, false) }))
}

func TestCrashPointsDuringRepairOfInterruptedRotation(t *testing.T) {
	testenv.CI(t)
	crashtest.Run(t, receive(2, 3, func(t *testing.T, dir string) { prepareLog(t, dir, 4, true) }))
}
