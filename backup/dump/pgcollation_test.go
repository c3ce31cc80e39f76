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

func TestStaleCollationsOfOlderPostgres(t *testing.T) {
	// The client runs as nobody, who cannot enter t.TempDir.
	dir, err := os.MkdirTemp("", "psql")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"psql", "pg_dump"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(olderClient), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	for _, tc := range []struct{ version, missing, want string }{
		{"140010", "datcollversion", "shop/public.own/1"},
		{"90624", "collversion", ""},
	} {
		env := []string{"PATH=" + dir + ":" + os.Getenv("PATH"), "PGHOST=" + dir, "VERSION=" + tc.version, "MISSING=" + tc.missing}
		wantStale(t, monitorOf(t, dump.Options{Engine: "postgres"}, env), false, strings.Fields(tc.want)...)
	}
}
