package pitr

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/sink"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

type scene = statetest.Scene

// twoBases returns a cluster whose archive has segments 1 to 3, and base backups in the first two.
// The retention needs only the second base backup.
func twoBases() *scene {
	s := statetest.New()
	s.Archive("c")
	s.DB.Backup.To = s.Chain.Targets()
	s.DB.Backup.Continuous = &state.Continuous{Keep: time.Hour, BaseEvery: 24 * time.Hour}
	s.Chain.Source = state.ChainSource{Timeline: 1, SegmentSize: testSegment}
	s.Chain.Copies[0].End = 4 * testSegment
	s.Chain.Bases = []state.BaseBackup{
		{ID: state.BackupID("db", s.Ago(3*time.Hour), 1), Start: testSegment, Ended: s.Ago(3 * time.Hour)},
		{ID: state.BackupID("db", s.Ago(2*time.Hour), 2), Start: 2 * testSegment, Ended: s.Ago(2 * time.Hour)},
	}
	return s
}

func firstExpired(s *scene) { s.Chain.Bases[0].Expired = true }

func noBases(s *scene) { s.Chain.Bases = nil }

func chainClosed(s *scene) { s.Chain.Closed = s.Time }

func TestArchiveIsPrunedOnlyIfNothingHoldsIt(t *testing.T) {
	expect := statetest.Rules(t, twoBases, func(s *scene) string {
		c := s.Build()
		a, _ := c.Archives.Get("db")
		expire, chains := Prunable(c, a, "a", s.Time)
		return fmt.Sprintf("expire=%d remove=%d", len(expire), len(chains))
	})
	attempted := func(failures int, ago time.Duration) func(*scene) {
		return func(s *scene) {
			var a state.Archive
			a.Prune.Count = failures
			a.Prune.Last = s.Ago(ago)
			s.Archives = s.Archives.Put("db", a)
		}
	}
	noWAL := func(s *scene) { s.Chain.Copies[0].End = 0 }
	receiverLost := func(s *scene) { s.C.Lost = s.Time }
	expect("an old base backup", "expire=1 remove=0")
	expect("another host has the data", "expire=0", func(s *scene) { s.Home.Host = "b" })
	expect("the clock was corrected", "expire=0", func(s *scene) { s.Pruning = s.Pruning.Put("db", state.Pruning{Corrected: s.Time}) })
	expect("a restore is running", "expire=0", func(s *scene) {
		s.StartTask(state.TaskRestore, "a")
		s.Task.Backup = "db@latest"
	})
	expect("expired", "remove=1", firstExpired)
	expect("no continuous backup", "remove=0", firstExpired, func(s *scene) { s.DB.Backup.Continuous = nil })
	expect("a recent failure", "remove=0", firstExpired, attempted(1, 0))
	expect("an earlier failure", "remove=1", firstExpired, attempted(1, pruneRetry))
	expect("a recent success", "remove=1", firstExpired, attempted(0, 0))
	expect("a new chain", "remove=0", noBases, noWAL)
	expect("open without its receiver", "remove=0", noBases, receiverLost)
	expect("closed and empty", "remove=1", noBases, chainClosed, noWAL)
	expect("closed and still uploading", "remove=0", noBases, chainClosed)
	expect("closed and complete", "remove=1", noBases, chainClosed, func(s *scene) { s.Chain.Copies[0].Complete = true })
	expect("closed with a lost receiver", "remove=1", noBases, chainClosed, receiverLost)
	expect("closed with a removed receiver", "remove=1", noBases, chainClosed, func(s *scene) { s.C = state.Host{} })
	expect("closed with base backups", "remove=0", chainClosed, receiverLost)
}

// segmentsLeft stores segments 1 to 4, and lists the segments that removeFiles leaves, and its error.
// unchecked is the result of the target's check. The first base backup has the manifest, unless that is "".
func segmentsLeft(t *testing.T, unchecked error, manifest string) func(*scene) string {
	return func(s *scene) string {
		target := sink.NewDir(t.TempDir())
		dir := chainDir(placeOf(s.ID, "db"), s.Chain.ID)
		for n := state.LSN(1); n <= 4; n++ {
			putPiece(t, target, signerOf(t, 0), dir, n*testSegment, n*testSegment+8)
		}
		if manifest != "" {
			must(t, target.Put(t.Context(), path.Join(path.Dir(dir), s.Chain.Bases[0].ID+".json"), []byte(manifest)))
		}
		v := New(Options{Target: func(state.BackupSettings, string, int64) backup.Target { return target }})
		_, failed := v.removeFiles(t.Context(), s.Build(), "db", s.Chain, map[string]error{target.String(): unchecked})
		pieces, err := listPieces(t.Context(), []backup.Target{target}, dir)
		must(t, err)
		var left []int
		for _, p := range pieces {
			left = append(left, int(p.from/testSegment))
		}
		return fmt.Sprint(left, failed)
	}
}

func TestWALIsRemovedOnlyIfNoRestoreNeedsIt(t *testing.T) {
	const all = "[1 2 3 4]"
	expired := statetest.With(twoBases, firstExpired)
	expect := statetest.Rules(t, expired, segmentsLeft(t, nil, ""))
	expect("an expired base backup", "[2 3 4] <nil>")
	expect("a base backup may be in progress", all, noBases)
	expect("a closed chain with unrecorded WAL", "[4]", noBases, chainClosed)
	expect("a forked chain", all, func(s *scene) { s.Chain.Forked = true })
	expect("a former store", all, func(s *scene) { s.Chain.Store = "former" })
	expect("a former target", all, func(s *scene) { s.DB.Backup.To = []string{"s3://new"} })
	expect("no backup settings", all, func(s *scene) { s.DB.Backup = nil })

	expect = statetest.Rules(t, expired, segmentsLeft(t, errors.New("timeout"), ""))
	expect("an unchecked target", all+" s3://wal: timeout")

	expect = statetest.Rules(t, expired, segmentsLeft(t, nil, "damaged"))
	expect("a damaged manifest", "[2 3 4] <nil>")
}

func TestWALOutlivesABaseBackupThatCannotBeRemoved(t *testing.T) {
	s := statetest.With(twoBases, firstExpired)()
	target := unreadableTarget{sink.NewDir(t.TempDir())}
	place := placeOf(s.ID, "db")
	dir := chainDir(place, s.Chain.ID)
	putPiece(t, target, signerOf(t, 0), dir, testSegment, testSegment+8)
	failed := removeFrom(t.Context(), target, place, s.Chain, []string{s.Chain.Bases[0].ID})
	left, err := target.Names(t.Context(), dir, "")
	must(t, err)
	if failed == nil || len(left) != 1 {
		t.Errorf("got %v with %v left, want an error and one piece", failed, left)
	}
}

type unreadableTarget struct{ backup.Target }

func (unreadableTarget) Open(context.Context, string) (io.ReadCloser, error) {
	return nil, errors.New("timeout")
}
