package dump_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/backup/dump/dbtest"
)

func TestNoPasswordsCreatesNoMySQLAccount(t *testing.T) {
	t.Parallel()
	db := dbtest.MariaDB(t)
	sql := func(text string) string { return db.Must(text, db.Client, "-N", "-uroot", "shop") }
	sql("CREATE TABLE t (n int); CREATE USER reports IDENTIFIED BY 'production'; GRANT SELECT ON shop.* TO reports")
	at, err := dump.New(dump.Options{Engine: "mariadb", NoPasswords: true}, dump.Host{Env: db.Env})
	if err != nil {
		t.Fatal(err)
	}
	text, content := counted(t, at)
	sql("DROP USER reports")
	notes, err := at.Load(t.Context(), text, content, dump.RestorePrefix+"1")
	if err == nil {
		_, err = at.Swap(t.Context(), dump.RestorePrefix+"1", content)
	}
	if err != nil || !slices.ContainsFunc(notes, func(note string) bool { return strings.Contains(note, "reports") }) {
		t.Errorf("got the notes %q and %v, want a note about the account", notes, err)
	}
	if got := sql("SELECT count(*) FROM mysql.user WHERE user = 'reports'"); got != "0" {
		t.Error("the account was created with its password")
	}
}

func TestNoPasswordsReportsOnlyTheUsersPostgresRoles(t *testing.T) {
	t.Parallel()
	db := dbtest.Postgres(t)
	sql := func(text string) { db.Must(text, "psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-d", "postgres") }
	sql("CREATE ROLE reports LOGIN PASSWORD 'a'; CREATE ROLE supervisord_wal LOGIN REPLICATION PASSWORD 'b'")
	at, err := dump.New(dump.Options{Engine: "postgres", NoPasswords: true}, dump.Host{Env: db.Env})
	if err != nil {
		t.Fatal(err)
	}
	text, content := counted(t, at)
	sql("DROP ROLE reports, supervisord_wal")
	notes, err := at.Load(t.Context(), text, content, dump.RestorePrefix+"1")
	if want := []string{"role reports has no password"}; err != nil || !slices.Equal(notes, want) {
		t.Errorf("got the notes %q and %v, want %q", notes, err, want)
	}
}
