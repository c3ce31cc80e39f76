package dump_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/supervisord/supervisord/backup"
	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/backup/dump/dbtest"
)

// loaders counts the clients that are sent a stream of statements for a database.
type loaders struct {
	dump.Host
	database string
	started  atomic.Int64
	// extraEnv is added to the environment of all those clients but the first, and extraBytes counts their input.
	extraEnv   []string
	extraBytes atomic.Int64
}

func (l *loaders) Exec(ctx context.Context, c dump.Command) (int, error) {
	if _, finite := dump.TextOf(c.Stdin); !finite && slices.Contains(c.Argv, l.database) && l.started.Add(1) > 1 {
		c.Env = slices.Concat(c.Env, l.extraEnv)
		c.Stdin = io.TeeReader(c.Stdin, l)
	}
	return l.Host.Exec(ctx, c)
}

func (l *loaders) Write(p []byte) (int, error) {
	l.extraBytes.Add(int64(len(p)))
	return len(p), nil
}

// largeTables has rows that load differently without the dump's session settings or after the trigger.
const largeTables = `SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO', foreign_key_checks = 0;
CREATE TABLE a (id int AUTO_INCREMENT PRIMARY KEY, parent int, at timestamp, note longtext CHARSET utf8mb4, FOREIGN KEY (parent) REFERENCES z (id));
CREATE TABLE keyless (n int, note text);
CREATE TABLE z (id int PRIMARY KEY);
INSERT INTO a SELECT CAST(seq AS SIGNED) - 4000, 1, FROM_UNIXTIME(seq), CONCAT(REPEAT(SHA2(seq, 256), 15), _utf8mb4 X'F09F9880', ''');\n') FROM seq_1_to_8000;
UPDATE a SET note = REPEAT('x', 5 << 20), at = at WHERE id = 2000;
INSERT INTO keyless SELECT seq, REPEAT(SHA2(seq, 256), 15) FROM seq_1_to_5000;
INSERT INTO z VALUES (1);
CREATE TRIGGER stamp BEFORE INSERT ON a FOR EACH ROW SET NEW.note = 'changed';
CREATE USER one@localhost IDENTIFIED BY 'x' WITH MAX_USER_CONNECTIONS 1; GRANT ALL ON *.* TO one@localhost;
CREATE USER four@localhost IDENTIFIED BY 'x' WITH MAX_USER_CONNECTIONS 4; GRANT ALL ON *.* TO four@localhost;`

func TestMariaDBLoadsLargeTablesInParallel(t *testing.T) {
	t.Parallel()
	loadsInParallel(t, "mariadb", dbtest.MariaDBWith(t, "--default-time-zone=+05:00"))
}

func TestMySQLLoadsLargeTablesInParallel(t *testing.T) {
	t.Parallel()
	db := dbtest.MySQL(t)
	// MariaDB has these tables built in.
	mySQL(db, `SET GLOBAL time_zone = '+05:00'; SET cte_max_recursion_depth = 8000;
CREATE TABLE seq_1_to_8000 WITH RECURSIVE n (seq) AS (SELECT 1 UNION ALL SELECT seq + 1 FROM n WHERE seq < 8000) SELECT seq FROM n;
CREATE TABLE seq_1_to_5000 SELECT seq FROM seq_1_to_8000 WHERE seq <= 5000;`)
	loadsInParallel(t, "mysql", db)
}

func loadsInParallel(t *testing.T, engine string, db *dbtest.DB) {
	mySQL(db, largeTables)
	content := func(database string) string {
		return mySQL(db, "USE "+database+"; SELECT COUNT(*), SUM(CRC32(CONCAT_WS('|', id, parent, at, HEX(note)))) FROM a; SELECT n FROM keyless;")
	}
	want, b := content("shop"), take(t, engineOf(t, engine, db))
	load := func(into string, cores int, env, extraEnv []string) (clients int64, err error) {
		at := &loaders{Env: slices.Concat(db.Env, env), database: into, extraEnv: extraEnv}
		e, err := dump.New(dump.Options{Engine: engine, Cores: cores}, at)
		must(t, err)
		_, err = e.Load(t.Context(), bytes.NewReader(b.data), b.content, into)
		return at.started.Load(), err
	}
	for n, c := range []struct {
		name, before string
		cores        int
		env, extra   []string
		clients      int64
	}{
		{name: "three cores", cores: 3, clients: 3},
		{name: "one core", cores: 1, clients: 1},
		{name: "a rejected connection", cores: 3, extra: []string{"SVD_PASSWORD=wrong"}, clients: 2},
		{name: "an account with one connection", cores: 3, env: []string{"SVD_USER=one", "SVD_PASSWORD=x"}, clients: 1},
		{name: "an account with four", cores: 8, env: []string{"SVD_USER=four", "SVD_PASSWORD=x"}, clients: 2},
		{name: "few connections", before: "SET GLOBAL max_connections = 10;", cores: 8, clients: 5},
	} {
		into := fmt.Sprint("copy", n)
		mySQL(db, c.before)
		if clients, err := load(into, c.cores, c.env, c.extra); err != nil || clients != c.clients {
			t.Fatalf("%s: %d clients, want %d: %v", c.name, clients, c.clients, err)
		}
		if content(into) != want {
			t.Errorf("%s: the rows or their order differ", c.name)
		}
	}
}

func TestMariaDBParallelLoadReportsTheErrorOfAnyClient(t *testing.T) {
	t.Parallel()
	db := dbtest.MariaDB(t)
	statements := []string{"SET foreign_key_checks = 0;\nCREATE TABLE t (id int PRIMARY KEY, note longtext);\n"}
	for id := range 6 {
		statements = append(statements, fmt.Sprintf("INSERT INTO `t` VALUES (%d, '%s');\n", id, strings.Repeat("x", 1<<20)))
	}
	e := engineWith(t, dump.Options{Engine: "mariadb", Cores: 2}, db, db.Env...)
	for _, at := range []int{3, 4, len(statements)} {
		text := strings.Join(slices.Insert(slices.Clone(statements), at, statements[1]), "")
		_, err := e.Load(t.Context(), strings.NewReader(text), backup.Content{}, fmt.Sprint("copy", at))
		if err == nil || !strings.Contains(err.Error(), "Duplicate entry") {
			t.Errorf("a duplicate row in statement %d: %v", at, err)
		}
	}
}

func TestMariaDBLoadsLargeStatementsOnOneClient(t *testing.T) {
	t.Parallel()
	db := dbtest.MariaDB(t)
	text := "SET foreign_key_checks = 0;\nCREATE TABLE t (id int PRIMARY KEY, note longtext);\n"
	for id, size := range []int{5 << 20, 5 << 20, 1, 5 << 20, 1, 1, 5 << 20, 1} {
		text += fmt.Sprintf("INSERT INTO `t` VALUES (%d, '%s');\n", id, strings.Repeat("x", size))
	}
	at := &loaders{Env: db.Env, database: "copy"}
	e, err := dump.New(dump.Options{Engine: "mariadb", Cores: 3}, at)
	must(t, err)
	_, err = e.Load(t.Context(), strings.NewReader(text), backup.Content{}, "copy")
	must(t, err)
	same(t, "rows and bytes", fmt.Sprint("8\t", 20<<20+4), mySQL(db, "SELECT COUNT(*), SUM(LENGTH(note)) FROM copy.t;"))
	if clients, extra := at.started.Load(), at.extraBytes.Load(); clients != 3 || extra > 1<<20 {
		t.Errorf("%d clients, of which the extra ones got %d bytes", clients, extra)
	}
}

// Concurrent inserts into such a table deadlock.
func TestMariaDBLoadsKeysWithoutOverlapsSerially(t *testing.T) {
	t.Parallel()
	db := dbtest.MariaDB(t)
	mySQL(db, `CREATE TABLE booking (id int PRIMARY KEY, room int, since date, until date, note text,
	PERIOD FOR stay (since, until), UNIQUE (room, stay WITHOUT OVERLAPS));
INSERT INTO booking SELECT seq, CRC32(seq) % 50, '2000-01-01' + INTERVAL seq DAY, '2000-01-02' + INTERVAL seq DAY, REPEAT(MD5(seq), 10)
FROM seq_1_to_20000;`)
	b, at := take(t, engineOf(t, "mariadb", db)), &loaders{Env: db.Env, database: "copy"}
	e, err := dump.New(dump.Options{Engine: "mariadb", Cores: 4}, at)
	must(t, err)
	if _, err = e.Load(t.Context(), bytes.NewReader(b.data), b.content, "copy"); err != nil || at.started.Load() != 1 {
		t.Errorf("%d clients: %v", at.started.Load(), err)
	}
}

func TestMariaDBLoadsLargeTablesWithoutInnoDB(t *testing.T) {
	t.Parallel()
	db := dbtest.MariaDBWith(t, "--skip-innodb", "--default-storage-engine=MyISAM")
	mySQL(db, "CREATE TABLE t (id int PRIMARY KEY, note text); INSERT INTO t SELECT seq, REPEAT(MD5(seq), 30) FROM seq_1_to_5000;")
	e := engineWith(t, dump.Options{Engine: "mariadb", Cores: 2}, db, db.Env...)
	b := take(t, e)
	_, err := e.Load(t.Context(), bytes.NewReader(b.data), b.content, "copy")
	must(t, err)
	same(t, "rows", "5000", mySQL(db, "SELECT COUNT(*) FROM copy.t;"))
}
