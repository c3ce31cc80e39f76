package pitr

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/backup/sink"
	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func TestServerBehindItsArchive(t *testing.T) {
	type scene = statetest.Scene
	archived := statetest.With(statetest.New, func(s *scene) {
		s.Archive("c")
		s.Chain.Source = state.ChainSource{System: "1", Timeline: 2}
		s.Chain.Bases = []state.BaseBackup{{ID: "base"}}
		s.Chain.Copies[0].End = 200
	})
	expect := statetest.Rules(t, archived, func(s *scene) string {
		h, _ := chainAhead(s.Build(), "db", postgres.Status{System: "1", Timeline: 2, Position: 100})
		return h.ID
	})
	expect("a snapshot", "chain")
	expect("a crash", "", func(s *scene) { s.Chain.Copies[0].End = 100 })
	expect("a restore to a point in time", "", func(s *scene) { s.Chain.Source.Timeline = 1 })
	expect("a new database", "", func(s *scene) { s.Chain.Source.System = "0" })
	expect("a closed chain", "", func(s *scene) { s.Chain.Closed = s.Time })
	expect("nothing to restore", "", func(s *scene) { s.Chain.Bases = nil })
	expect("another volume", "", func(s *scene) {
		old := state.Storage{Service: "db", Source: "old", Replaced: s.Time.Add(time.Second)}
		s.Storage = s.Storage.Put(old.Key(), old)
	})
}

func TestForeignWALStopsOnlyASnapshot(t *testing.T) {
	for _, cause := range []string{"snapshot", "clone", "deleted spool"} {
		scene := statetest.New()
		scene.Archive("a")
		received, ends := spoolWith(t, 64)
		scene.Chain.Source = received.source
		scene.Chain.Signer = signerOf(t, 0).String()
		scene.Chain.Bases = []state.BaseBackup{{ID: "base"}}
		h := scene.Chain
		s := &site{cluster: scene.Build()}
		target := sink.NewDir(t.TempDir())
		o := Options{Host: "a", Cluster: s, Root: t.TempDir(), Target: func(state.BackupSettings, string, int64) backup.Target { return target }}
		o.Log = slog.New(slog.DiscardHandler)
		o.Containers = runHook(func(context.Context, string, dump.Command) (int, error) { return 0, errors.New("the server is down") })
		u := &uploader{Archiver: New(o), service: "db", chain: h.ID, copy: h.Copies[0]}
		u.catchUpTimeout = 0
		if cause != "deleted spool" {
			must(t, os.CopyFS(u.spoolOf("db", h).dir, os.DirFS(received.dir)))
		}
		if cause == "clone" {
			must(t, u.checkFork(t.Context(), s.cluster, h))
			// A failed upload closes the target.
			u.target = nil
		}
		putPiece(t, target, signerOf(t, 0), chainDir(placeOf(s.cluster.ID, "db"), h.ID), ends[0], ends[0]+64)
		err := u.checkFork(t.Context(), s.cluster, h)
		if held := s.cluster.HeldByRewind("db"); !errors.Is(err, errForked) || held != (cause == "snapshot") {
			t.Errorf("%s: held %t, error %v", cause, held, err)
		}
	}
}

// runHook implements postgres.Containers.
type runHook func(context.Context, string, dump.Command) (int, error)

func (f runHook) Run(ctx context.Context, container string, c dump.Command) (int, error) {
	return f(ctx, container, c)
}

// TestOnlyOlderDataIsARewind puts back a copy of the state and the spool, with or without a real server's files.
func TestOnlyOlderDataIsARewind(t *testing.T) {
	testenv.CI(t)
	for name, tc := range map[string]struct {
		// oldData puts back the server's files, overtakes writes more WAL than was lost, and streams runs the receiver.
		oldData, overtakes, streams bool
		held, forked                bool
	}{
		"only the state":                     {streams: true},
		"only the state, without a receiver": {forked: true},
		"a snapshot":                         {oldData: true, held: true, forked: true},
		"a busy snapshot":                    {oldData: true, overtakes: true, streams: true, held: true, forked: true},
		"a busy snapshot without a receiver": {oldData: true, overtakes: true, held: true, forked: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := newSite(t, "wal_keep_size = 64MB")
			p := s.primary
			p.sql("CREATE TABLE orders (n int)")
			s.base()
			s.archive()
			s.cluster.Scales = s.cluster.Scales.Put("db", state.Scale{Service: "db", Desired: 1})
			server := statetest.New().Primary
			s.cluster.Instances = s.cluster.Instances.Put(server.ID, server)
			restart := func(script string) {
				p.stop("fast")
				p.tools.Run("sh", "-ec", script, p.dir)
				p.start()
				p.await("SELECT 1", "1")
			}
			restart(`cp -a "$0" "$0.copy"`)
			earlier, spoolCopy := s.cluster, t.TempDir()
			must(t, os.CopyFS(spoolCopy, os.DirFS(s.spool().dir)))

			p.sql("INSERT INTO orders SELECT generate_series(1, 5000)")
			s.archive()
			// Unlike the product's receiver, the rig's exits before it has confirmed its last WAL.
			p.sql(fmt.Sprintf("SELECT pg_replication_slot_advance('%s', '%s')", SlotName(testChain), s.chain().Head().End))
			s.cluster = earlier
			must(t, errors.Join(os.RemoveAll(s.spool().dir), os.CopyFS(s.spool().dir, os.DirFS(spoolCopy))))
			if tc.oldData {
				restart(`rm -r "$0"; mv "$0.copy" "$0"`)
			}
			if tc.overtakes {
				p.sql("INSERT INTO orders SELECT generate_series(1, 20000)")
			}

			// The receiver connects only after the uploader has found the later WAL.
			receive := sync.OnceValue(s.receive)
			s.archiver.Containers = runHook(func(ctx context.Context, container string, c dump.Command) (int, error) {
				if tc.streams {
					receive()
				}
				return p.Run(ctx, container, c)
			})
			if !tc.streams {
				s.archiver.catchUpTimeout = 0
			}
			s.uploader = &uploader{Archiver: s.archiver, service: "db", chain: testChain, copy: s.chain().Head()}
			err := s.uploader.checkFork(t.Context(), s.cluster, s.chain())
			if held := s.cluster.HeldByRewind("db"); held != tc.held || s.chain().Forked != tc.forked || (err != nil) != tc.forked {
				t.Fatalf("held %t, forked %t, error %v", held, s.chain().Forked, err)
			}
			if !tc.forked {
				s.archive()
				s.restores(time.Time{}, state.Task{}, "SELECT count(*) FROM orders", "5000")
			}
		})
	}
}

func TestServerThatHasLeftItsChainIsNotRewound(t *testing.T) {
	h := state.Chain{ID: "chain", Source: state.ChainSource{System: "1", Timeline: 1}}
	slot := postgres.Slots{{Name: SlotName(h.ID)}}
	for name, f := range map[string]postgres.Status{
		"a new database":               {System: "2", Timeline: 1, Position: 50, Slots: slot},
		"a restore to a point in time": {System: "1", Timeline: 2, Position: 50, Slots: slot},
		"a later chain":                {System: "1", Timeline: 1, Position: 150},
	} {
		if lacks, known := judgeServer(h, f, 10, 100); lacks || !known {
			t.Errorf("%s: lacks %t, known %t", name, lacks, known)
		}
	}
}
