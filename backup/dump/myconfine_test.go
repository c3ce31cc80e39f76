package dump_test

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/backup/dump/dbtest"
)

func TestMariaDBLoadLeavesTheLiveDatabaseAlone(t *testing.T) {
	t.Parallel()
	db := dbtest.MariaDB(t)
	mySQL(db, testdata(t, "qualified.mariadb.sql"))
	e := engineWith(t, dump.Options{Engine: "mariadb", Database: "shop"}, db, db.Env...)
	original := myAll(db, "shop", "crm")
	b := take(t, e)
	mySQL(db, `DROP TRIGGER stamp; DROP EVENT purge_log; DROP VIEW spanning; DROP TABLE numbered; DROP SEQUENCE s; DELETE FROM orders;
CREATE VIEW numbered AS SELECT 1; DROP USER app@localhost; ALTER DATABASE shop CHARACTER SET ascii; SET GLOBAL event_scheduler = ON;`)
	damaged := myAll(db, "shop", "crm")
	const into = dump.RestorePrefix + "1"
	b.load(t, e, into)
	same(t, "after the load", damaged, myAll(db, "shop", "crm"))
	// The copy's rows must not block this.
	mySQL(db, "BEGIN; DELETE FROM crm.customers; ROLLBACK; SET GLOBAL event_scheduler = OFF;")
	if report := b.swap(t, e, into); strings.Contains(report, "not restored") {
		t.Errorf("Swap reports %q", report)
	}
	must(t, e.Drop(t.Context(), into))
	same(t, "after the restore", original, myAll(db, "shop", "crm"))

	mySQL(db, "DROP VIEW outer_view, calling")
	b = take(t, e)
	mySQL(db, "DROP TRIGGER stamp")
	before := myAll(db, "shop")
	b.load(t, e, "look")
	mySQL(db, "INSERT INTO look.numbered VALUES ()")
	same(t, "after a restore to another database", before, myAll(db, "shop"))

	mySQL(db, "SET foreign_key_checks = 0; DROP DATABASE shop")
	b.restore(t, e, 2)
	same(t, "after a restore of the dropped database", "1", mySQL(db, "INSERT INTO numbered VALUES (); SELECT COUNT(*) FROM orders"))
}

func TestMariaDBWritesDuringASwapRunTheirTriggers(t *testing.T) {
	t.Parallel()
	db := dbtest.MariaDB(t)
	mySQL(db, `CREATE TABLE t (n int); CREATE TRIGGER stamp BEFORE INSERT ON t FOR EACH ROW SET NEW.n = 1;
CREATE USER app@localhost IDENTIFIED BY 'app'; GRANT ALL ON shop.* TO app@localhost;`)
	e := engineOf(t, "mariadb", db)
	b := take(t, e)
	client(t, db, "DELIMITER ;;\nBEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR 1290 DO 0; LOOP INSERT INTO t VALUES (0); DO SLEEP(0.001); END LOOP; END;;",
		db.Client, "-uapp", "-papp", "shop")
	written := func() string { return mySQL(db, "SELECT MAX(n) FROM t") }
	awaitOutput(t, "1", written)
	b.restore(t, e, 1)
	awaitOutput(t, "1", written)
	same(t, "rows that skipped the trigger", "0", mySQL(db, "SELECT COUNT(*) FROM t WHERE n = 0"))
}
