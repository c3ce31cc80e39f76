package pitr

import (
	"bytes"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/state"
)

// TestScanRealWAL compares the scanner with what a server reports about its own WAL.
func TestScanRealWAL(t *testing.T) {
	db := dbtest.Postgres(t, "track_commit_timestamp=on", "max_prepared_transactions=2", "wal_keep_size=1GB")
	sql := func(text string) string { return db.Must(text, "psql", "-XqAt", "-v", "ON_ERROR_STOP=1", "-d", "shop") }
	number := func(query string) int64 {
		n, err := strconv.ParseInt(sql(query), 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		return n
	}
	position := func() state.LSN { return state.LSN(number("SELECT pg_current_wal_flush_lsn() - '0/0'")) }
	const size = 16 << 20
	live := spool{dir: filepath.Join(db.Dir, "data", "pg_wal"), source: state.ChainSource{Timeline: 1, SegmentSize: size}}
	at := position()
	first := at
	for _, statement := range []string{
		"CREATE TABLE t (n int); INSERT INTO t SELECT generate_series(1, 5000)",
		"BEGIN; INSERT INTO t VALUES (1); PREPARE TRANSACTION 'p'; COMMIT PREPARED 'p'",
		// The commit record of many subtransactions has the long form.
		"DO $$ BEGIN FOR i IN 1..3000 LOOP BEGIN INSERT INTO t VALUES (i); EXCEPTION WHEN others THEN END; END LOOP; END $$",
		"SELECT pg_replication_origin_create('o')",
		"SELECT pg_replication_origin_session_setup('o'); INSERT INTO t VALUES (2)",
		"SELECT pg_switch_wal(); INSERT INTO t VALUES (3)",
		"SELECT pg_logical_emit_message(true, 'long', repeat('x', 36 << 20)); INSERT INTO t VALUES (4)",
		"SELECT pg_switch_wal(); INSERT INTO t VALUES (5)",
	} {
		sql(statement)
		committed := time.UnixMicro(number("SELECT (extract(epoch FROM timestamp) * 1e6)::bigint FROM pg_last_committed_xact()"))
		end, last := position(), time.Time{}
		for at < end {
			found, data, err := live.resume(at)
			if err != nil || found.from != at || found.to <= at || len(data) != int(found.to-at) {
				t.Fatalf("%s: from %s, the scanner found %+v and %d bytes, want WAL up to %s: %v", statement, at, found, len(data), end, err)
			}
			if at = found.to; !found.last.IsZero() {
				last = found.last
			}
		}
		if !last.Equal(committed) {
			t.Errorf("%s: the last transaction is from %s, want %s", statement, last, committed)
		}
	}

	copied := spool{dir: t.TempDir(), source: live.source}
	name := segmentName(live.source, state.Timeline{}, first)
	intact, err := os.ReadFile(filepath.Join(live.dir, name))
	if err != nil {
		t.Fatal(err)
	}
	put := func(name string, data []byte) {
		if err := os.WriteFile(filepath.Join(copied.dir, name), data, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	// The receiver can stop anywhere in a record. Trailing zeros of a record look received.
	offset := int(first % size)
	for cut := offset; cut < offset+3*pageSize; cut += 997 {
		put(name+partialSuffix, append(bytes.Clone(intact[:cut]), make([]byte, 4*pageSize)...))
		found, data, err := copied.resume(first)
		if err != nil || found.from != first || !bytes.Equal(data, intact[offset:offset+len(data)]) || cut-offset-len(data) > pageSize {
			t.Fatalf("with %d bytes received, the scanner found %+v: %v", cut-offset, found, err)
		}
	}

	// After damage, the next piece starts in a later segment, even inside a long record.
	damaged := bytes.Clone(intact)
	damaged[offset+20] ^= 1
	put(name+partialSuffix, damaged)
	if found, data, err := copied.resume(first); err != nil || len(data) != 0 {
		t.Fatalf("the scanner accepted a damaged record: %+v, %v", found, err)
	}
	start := live.source.SegmentStart(first) + 2*size
	for next := start; next <= at; next += size {
		if err := os.Symlink(filepath.Join(live.dir, segmentName(live.source, state.Timeline{}, next)), filepath.Join(copied.dir, segmentName(live.source, state.Timeline{}, next))); err != nil {
			t.Fatal(err)
		}
	}
	if found, _, err := copied.resume(first); err != nil || found.from != start || found.to <= start+size {
		t.Errorf("after damage, the scanner found %+v, want a piece from %s: %v", found, start, err)
	}
}
