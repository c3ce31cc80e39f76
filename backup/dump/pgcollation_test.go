package dump_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/backup/dump/dbtest"
)

func monitorOf(t *testing.T, o dump.Options, env []string) *dump.Monitor {
	t.Helper()
	m, err := dump.NewMonitor(t.Context(), o, dump.Host{Env: env})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(m.Close)
	return m
}

// wantStale compares the findings, each as "database/collation/recorded".
func wantStale(t *testing.T, m *dump.Monitor, fails bool, want ...string) {
	t.Helper()
	stale, err := m.StaleCollations(t.Context())
	var got []string
	for _, s := range stale {
		if got = append(got, s.Database+"/"+s.Collation+"/"+s.Recorded); s.Actual == s.Recorded {
			t.Errorf("the versions are equal: %+v", s)
		}
	}
	if (err != nil) != fails || !slices.Equal(got, want) {
		t.Errorf("got %q and the error %v, want %q", got, err, want)
	}
	if _, err := m.Look(t.Context()); err != nil {
		t.Errorf("the next poll: %v", err)
	}
}

// The test changes the recorded versions, because it cannot change the libraries. The repairs are those of the runbook.
func TestStaleCollationsOfRealPostgres(t *testing.T) {
	const odd = `it's a\b`
	db := dbtest.Postgres(t)
	sql := func(database, text string) { db.Must(text, "psql", "-X", "-v", "ON_ERROR_STOP=1", "-d", database) }
	sql("shop", `CREATE DATABASE "`+odd+`" TEMPLATE template0 LOCALE_PROVIDER icu ICU_LOCALE 'en-US';`)
	sql(odd, `CREATE TABLE t (a text UNIQUE, b text); CREATE INDEX ON t (b COLLATE "de-x-icu");`)
	m := monitorOf(t, dump.Options{Engine: "postgres"}, db.Env)
	wantStale(t, m, false)

	sql(odd, `UPDATE pg_database SET datcollversion = '1.0' WHERE datname = current_database();
		UPDATE pg_collation SET collversion = '2.0' WHERE collname IN ('de-x-icu', 'fr-x-icu');`)
	named := odd + `/pg_catalog."de-x-icu"/2.0`
	wantStale(t, m, false, odd+"//1.0", named)
	wantStale(t, monitorOf(t, dump.Options{Engine: "postgres", Database: "shop"}, db.Env), false)
	sql(odd, `REINDEX DATABASE "`+odd+`"; ALTER DATABASE "`+odd+`" REFRESH COLLATION VERSION;`)
	wantStale(t, m, false, named)
	sql(odd, `ALTER COLLATION pg_catalog."de-x-icu" REFRESH VERSION;`)
	wantStale(t, m, false)

	// With musl, a database records no version, and the server reports none.
	sql(odd, `UPDATE pg_database SET datcollversion = NULL WHERE datname = current_database();
		UPDATE pg_database SET datcollversion = '2.36' WHERE datname = 'shop';`)
	wantStale(t, m, false, odd+"//", "shop//2.36")
	const record = `UPDATE pg_database SET datcollversion = pg_database_collation_actual_version(oid) WHERE datname = current_database();
		UPDATE pg_collation SET collversion = pg_collation_actual_version(oid) WHERE collversion IS NOT NULL;`
	sql(odd, record)
	sql("shop", record)
	wantStale(t, m, false)

	// A database that rejects connections does not hide the findings in a later one.
	sql(odd, `UPDATE pg_collation SET collversion = '2.0' WHERE collname = 'de-x-icu';
		UPDATE pg_database SET datctype = 'missing' WHERE datname = 'postgres';`)
	wantStale(t, m, true, named)
}

// olderClient is the psql of a server that lacks the catalog columns in $MISSING.
const olderClient = `#!/bin/sh
text="$* $(cat)"
for column in $MISSING; do
	case $text in *$column*) echo "column $column does not exist" >&2; exit 3;; esac
done
case $text in
*server_version_num*) echo "$VERSION";;
*pg_stat_activity*) echo '{"version": "old"}';;
*dbname=*pg_collation*) echo '{"database": "shop", "collation": "public.own", "recorded": "1", "actual": "2"}';;
*dbname=*) echo "dbname='shop'";;
esac
`

// withPrograms returns the environment of a client whose programs are the given scripts.
func withPrograms(t *testing.T, scripts map[string]string) []string {
	t.Helper()
	// The client runs as nobody, who cannot enter t.TempDir.
	dir, err := os.MkdirTemp("", "psql")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	if err := os.Chmod(dir, 0o777); err != nil {
		t.Fatal(err)
	}
	for name, text := range scripts {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "PGHOST=" + dir}
}

func TestStaleCollationsOfOlderPostgres(t *testing.T) {
	for _, tc := range []struct{ version, missing, want string }{
		{"140010", "datcollversion", "shop/public.own/1"},
		{"90624", "collversion", ""},
	} {
		env := withPrograms(t, map[string]string{"psql": olderClient, "pg_dump": olderClient})
		env = append(env, "VERSION="+tc.version, "MISSING="+tc.missing)
		wantStale(t, monitorOf(t, dump.Options{Engine: "postgres"}, env), false, strings.Fields(tc.want)...)
	}
}

// slowClient is the psql of a server with 100 databases. Each takes six seconds on the clock of slowDate.
const (
	slowClient = `#!/bin/sh
case "$* $(cat)" in
*server_version_num*) echo 160000;;
*pg_stat_activity*) echo '{"version": "16"}';;
*datcollversion*) echo '{"database": "last", "recorded": "1", "actual": "2"}';;
*pg_collation*) echo $(($(date) + 6)) >"$PGHOST/clock"; echo '{"database": "any", "collation": "own", "recorded": "1"}';;
*dbname=*) seq -f dbname=%g 100;;
esac
`
	slowDate = "#!/bin/sh\ncat \"$PGHOST/clock\" 2>/dev/null || echo 0\n"
)

func TestCheckOfASlowServerEndsWithItsFindingsSoFar(t *testing.T) {
	env := withPrograms(t, map[string]string{"psql": slowClient, "pg_dump": slowClient, "date": slowDate})
	wantStale(t, monitorOf(t, dump.Options{Engine: "postgres"}, env), true, "last//1", "any/own/1", "any/own/1")
}
