package pitr

import (
	"errors"
	"os"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/sink"
	"github.com/supervisord/supervisord/supervisor/internal/postgres/admin"
	"github.com/supervisord/supervisord/supervisor/internal/statetest"
	"github.com/supervisord/supervisord/supervisor/state"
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
		h, _ := chainAhead(s.Build(), "db", admin.Status{System: "1", Timeline: 2, Position: 100})
		return h.ID
	})
	expect("a snapshot", "chain")
	expect("a crash", "", func(s *scene) { s.Chain.Copies[0].End = 100 })
	expect("a restore to a point in time", "", func(s *scene) { s.Chain.Source.Timeline = 1 })
	expect("a new database", "", func(s *scene) { s.Chain.Source.System = "0" })
	expect("a closed chain", "", func(s *scene) { s.Chain.Closed = s.Time })
	expect("nothing to restore", "", func(s *scene) { s.Chain.Bases = nil })
	expect("another volume", "", func(s *scene) {
		s.Storage = s.Storage.Put("old", state.Storage{Service: "db", Replaced: s.Time.Add(time.Second)})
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
		u := &uploader{Archiver: New(o), service: "db", chain: h.ID, copy: h.Copies[0]}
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
