package dump_test

import (
	"bytes"
	"context"
	"fmt"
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
}

func (l *loaders) Exec(ctx context.Context, c dump.Command) (int, error) {
	if _, finite := dump.TextOf(c.Stdin); !finite && slices.Contains(c.Argv, l.database) {
		l.started.Add(1)
	}
	return l.Host.Exec(ctx, c)
}

// largeTables has rows that load differently without the dump's session settings or after the trigger.
const largeTables = `SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO', foreign_key_checks = 0;
CREATE TABLE a (id int AUTO_INCREMENT PRIMARY KEY, parent int, at timestamp, note longtext CHARSET utf8mb4, FOREIGN KEY (parent) REFERENCES z (id));
CREATE TABLE keyless (n int, note text);
CREATE TABLE z (id int PRIMARY KEY);
INSERT INTO a SELECT CAST(seq AS SIGNED) - 4000, 1, FROM_UNIXTIME(seq), CONCAT(REPEAT(MD5(seq), 30), _utf8mb4 X'F09F9880', ''');\n') FROM seq_1_to_8000;
UPDATE a SET note = REPEAT('x', 5 << 20), at = at WHERE id = 2000;
INSERT INTO keyless SELECT seq, REPEAT(MD5(seq), 30) FROM seq_1_to_5000;
INSERT INTO z VALUES (1);
CREATE TRIGGER stamp BEFORE INSERT ON a FOR EACH ROW SET NEW.note = 'changed';
CREATE USER one@localhost IDENTIFIED BY 'x' WITH MAX_USER_CONNECTIONS 1; GRANT ALL ON *.* TO one@localhost;`

func TestMariaDBLoadsLargeTablesInParallel(t *testing.T) {
	t.Parallel()
	db := dbtest.MariaDBWith(t, "--default-time-zone=+05:00")
	mySQL(db, largeTables)
	content := func(database string) string {
		return mySQL(db, "USE "+database+"; SELECT COUNT(*), SUM(CRC32(CONCAT_WS('|', id, parent, at, HEX(note)))) FROM a; SELECT n FROM keyless;")
	}
	want, b := content("shop"), take(t, engineOf(t, "mariadb", db))
	load := func(into string, cores int, env ...string) (clients int64, err error) {
		at := &loaders{Env: slices.Concat(db.Env, env), database: into}
		e, err := dump.New(dump.Options{Engine: "mariadb", Cores: cores}, at)
		must(t, err)
		_, err = e.Load(t.Context(), bytes.NewReader(b.data), b.content, into)
		return at.started.Load(), err
	}
	for n, c := range []struct {
		name, before string
		cores        int
		env          []string
		clients      int64
	}{
		{name: "three cores", cores: 3, clients: 3},
		{name: "one core", cores: 1, clients: 1},
		{name: "a rejected connection", cores: 3, env: []string{"SVD_USER=one", "SVD_PASSWORD=x"}, clients: 2},
		{name: "few connections", before: "SET GLOBAL max_connections = 10;", cores: 8, clients: 5},
	} {
		into := fmt.Sprint("copy", n)
		mySQL(db, c.before)
		if clients, err := load(into, c.cores, c.env...); err != nil || clients != c.clients {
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
