package pitr

import (
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

func TestRestoreUndoesDropDatabase(t *testing.T) {
	s := newSite(t)
	s.primary.sql(`CREATE DATABASE shop; \c shop` + "\nCREATE TABLE t AS SELECT 1 AS n")
	s.base()
	const rows = "\\c shop\nSELECT n FROM t ORDER BY n"
	// No transaction has ended between the base backup and this time.
	first := s.chain().Bases[0].Ended
	s.primary.sql("\\c shop\nINSERT INTO t VALUES (2)")
	s.archive()
	// The drop is in another piece than the last transaction before it.
	second := time.Now()
	s.primary.sql("DROP DATABASE shop; CREATE DATABASE other")
	// Here, both are in one piece.
	third := time.Now()
	s.primary.sql("DROP DATABASE other")
	s.archive()
	s.restores(first, state.Task{}, rows, "1")
	s.restores(second, state.Task{}, rows, "1 2")
	s.restores(third, state.Task{}, "\\c other\nSELECT count(*) FROM pg_database WHERE datname = 'shop'", "0")
}

func TestReplayWithInvalidDatabase(t *testing.T) {
	s := newSite(t)
	s.base()
	// This is how an interrupted DROP DATABASE leaves the catalog.
	s.primary.sql("CREATE DATABASE shop; UPDATE pg_database SET datconnlimit = -2 WHERE datname = 'shop'")
	at := time.Now()
	s.archive()
	if _, _, err := s.restore(at, state.Task{}); err == nil || !strings.Contains(err.Error(), "database shop was being dropped") {
		t.Errorf("a restore to a time: %v", err)
	}
	if _, _, err := s.restore(time.Time{}, state.Task{Kind: state.TaskRestoreTest}); err == nil || !strings.Contains(err.Error(), "database shop is invalid") {
		t.Errorf("a restore test: %v", err)
	}
	if _, detail, err := s.restore(time.Time{}, s.byLocation()); err != nil || !strings.Contains(detail, "database shop is invalid") {
		t.Errorf("a restore to the end of the archive: %q, %v", detail, err)
	}
}
