package sandbox

import (
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
)

// A parallel vacuum of this table would need all of Docker's default shared memory.
func TestSettleFitsDefaultSharedMemory(t *testing.T) {
	t.Parallel()
	c := dbtest.StartContainer(t, "256m", "postgres", "-c", "fsync=off")
	sql := func(text string) string {
		return c.Must(text, "psql", "-qAt", "-v", "ON_ERROR_STOP=1", "-U", "postgres", "shop")
	}
	sql(`CREATE TABLE t WITH (fillfactor = 10) AS SELECT n, repeat('x', 500) AS body FROM generate_series(1, 45000) n;
CREATE INDEX ON t (n); CREATE INDEX ON t (n DESC);`)
	sql(settleSQL)
	if got := sql("SELECT relallvisible > 0 FROM pg_class WHERE relname = 't'"); got != "t" {
		t.Errorf("vacuumed = %q", got)
	}
}
