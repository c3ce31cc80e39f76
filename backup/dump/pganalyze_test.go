package dump_test

import (
	"testing"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/backup/dump/dbtest"
)

func TestPostgresRestoreAnalyzesAllTablesWithFewConnections(t *testing.T) {
	t.Parallel()
	db := dbtest.Postgres(t)
	psql(db, "postgres", "CREATE ROLE app LOGIN CREATEDB PASSWORD 'x'; ALTER DATABASE shop OWNER TO app")
	psql(db, "shop", `SET ROLE app; CREATE SCHEMA "o d"; CREATE TABLE "o d"."t;" AS SELECT 1 AS n;
CREATE TABLE whole (n int PRIMARY KEY) PARTITION BY LIST (n); CREATE TABLE part PARTITION OF whole DEFAULT; INSERT INTO whole VALUES (1);
CREATE MATERIALIZED VIEW kept AS SELECT n FROM whole; CREATE INDEX ON kept (n); CREATE INDEX ON "o d"."t;" (n)`)
	o := dump.Options{Engine: "postgres", Database: "shop", Cores: 8, Large: 1}
	for n, limit := range []string{"", "ALTER DATABASE shop CONNECTION LIMIT 1", "ALTER ROLE app CONNECTION LIMIT 3"} {
		psql(db, "postgres", limit)
		b := take(t, engineWith(t, o, db, db.Env...))
		b.restore(t, engineWith(t, o, db, "POSTGRES_USER=app", "POSTGRES_PASSWORD=x", "POSTGRES_DB=shop"), n+1)
		same(t, "analyzed tables after "+limit, "kept\npart\nt;\nwhole",
			psql(db, "shop", "SELECT DISTINCT tablename FROM pg_stats WHERE attname = 'n' ORDER BY 1"))
		psql(db, "postgres", "ALTER DATABASE shop CONNECTION LIMIT -1")
	}
}
