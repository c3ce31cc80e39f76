package dump_test

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/backup/dump/dbtest"
)

func TestMariaDBSwapClosesTheSessionsThatBlockIt(t *testing.T) {
	for name, session := range map[string]struct {
		statements string
		argv       []string
	}{
		"an idle transaction": {"SET autocommit = 0; SELECT * FROM t;", []string{"shop"}},
		"no default database": {"BEGIN; SELECT * FROM blog.t;", nil},
		"locked tables":       {"LOCK TABLES t READ;", []string{"shop"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const into = dump.RestorePrefix + "1"
			s := mariadbShop(t)
			s.set(1)
			b, want := take(t, s.engine(t)), s.read()
			s.set(2)
			b.load(t, s.engine(t), into)
			client(t, s.db, session.statements+" DO GET_LOCK('blocker', 0);", append([]string{s.db.Client, "-uroot"}, session.argv...)...)
			bystander := []string{s.db.Client, "-uroot"}
			if session.argv == nil {
				// Nothing else distinguishes the two sessions.
				bystander = append(bystander, "mysql")
			}
			client(t, s.db, "BEGIN; SELECT COUNT(*) FROM mysql.innodb_table_stats; DO GET_LOCK('bystander', 0);", bystander...)
			connected := func() string { return mySQL(s.db, "SELECT IS_FREE_LOCK('blocker'), IS_FREE_LOCK('bystander')") }
			awaitOutput(t, "0\t0", connected)
			id := mySQL(s.db, "SELECT IS_USED_LOCK('blocker')")
			if report := b.swap(t, s.engine(t), into); !strings.Contains(report, "held up the swap: "+id+" (root@localhost)") {
				t.Errorf("the report does not name session %s: %s", id, report)
			}
			same(t, "after the swap", want, s.read())
			same(t, "the free locks", "1\t0", connected())
		})
	}
}

func TestPlainFunctionIsRestoredWithABinaryLog(t *testing.T) {
	t.Parallel()
	s := shop{name: "mariadb", db: dbtest.MariaDBWith(t, "--log-bin=binlog")}
	mySQL(s.db, `CREATE TABLE t (n int); SET GLOBAL log_bin_trust_function_creators = 1;
CREATE FUNCTION f() RETURNS int RETURN 7; SET GLOBAL log_bin_trust_function_creators = 0;`)
	b := take(t, s.engine(t))
	b.load(t, s.engine(t), dump.RestorePrefix+"1")
	if report := b.swap(t, s.engine(t), dump.RestorePrefix+"1"); strings.Contains(report, "lacks") {
		t.Errorf("the previous data has lost its function: %s", report)
	}
	same(t, "the function and the setting", "7\t0", mySQL(s.db, "SELECT f(), @@log_bin_trust_function_creators + 0"))
}
