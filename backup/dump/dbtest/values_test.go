package dbtest

import (
	"testing"

	"github.com/supervisord/supervisord/backup/dump"
)

// myValues has a column of each kind, with the values that text represents worst.
const myValues = `SET NAMES utf8mb4; SET sql_mode = 'NO_AUTO_VALUE_ON_ZERO';
CREATE SEQUENCE tickets; DO NEXTVAL(tickets);
CREATE TABLE kinds (id int AUTO_INCREMENT PRIMARY KEY, fixed float(10, 6), exact double, money decimal(65, 30), big bigint unsigned,
	flags bit(64), choice enum('2', '1', 'ü'), many set('a', 'b'), at timestamp(6) NULL, day date, span time(6), y year,
	plain text, western varchar(9) CHARSET latin1, wide varchar(9) CHARSET utf16, raw longblob, doc json, place point,
	address inet6, uid uuid, twice int AS (y * 2) STORED, hidden int INVISIBLE);
INSERT INTO kinds (id, fixed, exact, money, big, flags, choice, many, at, day, span, y, plain, western, wide, raw, doc, place, address, uid, hidden)
VALUES (0, 151.20929, 0.1e0 + 0.2e0, 1 / 3, 18446744073709551615, 18446744073709551615, '1', 'a,b', '2026-10-25 02:30:00.000001', '0000-00-00',
	'-838:59:59', 0, 'NULL', 'é', 'é😀', UNHEX('00FF0A090D5C271AC3'), '{"a": "\\n"}', POINT(0.1, 1e-300), '::1', UUID(), 7),
	(1, NULL, 4.9e-324, NULL, NULL, 0, 'ü', '', NULL, NULL, NULL, 2026, CONCAT('a\t\n\r\\''\0\Z😀;', REPEAT('\nDELIMITER x', 999)), '', '',
	REPEAT(UNHEX('FE'), 9000000), NULL, NULL, NULL, NULL, NULL);
CREATE TABLE Kinds (id int, FOREIGN KEY (id) REFERENCES kinds (id)); INSERT INTO Kinds VALUES (1), (NULL);
CREATE TABLE nothing (n int);
CREATE TABLE past (n int) WITH SYSTEM VERSIONING; INSERT INTO past VALUES (1); UPDATE past SET n = 2;
CREATE TRIGGER shop.stamp BEFORE INSERT ON shop.kinds FOR EACH ROW SET NEW.exact = 1;
SET GLOBAL time_zone = '+05:30';
`

func TestMariaDBRestoresExactValues(t *testing.T) {
	t.Parallel()
	const floats = `CREATE TABLE floats (f float UNIQUE);
INSERT IGNORE INTO floats VALUES (1234567), (1234568), (3.402823466e38), (1.4e-45), (-0.1), (NULL);
INSERT IGNORE INTO floats SELECT (RAND(seq) - 0.5) * POW(10, CAST(seq % 70 AS SIGNED) - 35) FROM seq_1_to_100000;`
	for name, c := range map[string]struct{ schema, read string }{
		"without FLOAT": {myValues, "CHECKSUM TABLE kinds, Kinds; SELECT * FROM past FOR SYSTEM_TIME ALL ORDER BY n; SELECT NEXTVAL(tickets) > 1;"},
		"with FLOAT": {
			myValues + floats,
			"CHECKSUM TABLE kinds, Kinds, floats; SELECT * FROM past FOR SYSTEM_TIME ALL ORDER BY n; SELECT NEXTVAL(tickets) > 1;",
		},
		"FLOAT with a history": {
			`CREATE TABLE implicit (id int PRIMARY KEY, f float) WITH SYSTEM VERSIONING;
CREATE TABLE explicit (since timestamp(6) AS ROW START INVISIBLE, till timestamp(6) AS ROW END INVISIBLE, f float, twice float AS (f * 2) STORED,
	PERIOD FOR SYSTEM_TIME (since, till)) WITH SYSTEM VERSIONING ENGINE = Aria;
INSERT INTO implicit VALUES (1, 1234567); UPDATE implicit SET f = 1234568;
INSERT INTO explicit (f) VALUES (1234567), (7654321); DELETE FROM explicit WHERE f > 7e6; SET GLOBAL time_zone = '+05:30';`,
			`SET time_zone = '+00:00'; SELECT f * 1e0, row_start, row_end FROM implicit FOR SYSTEM_TIME ALL ORDER BY f;
SELECT f * 1e0, twice * 1e0, since, till FROM explicit FOR SYSTEM_TIME ALL ORDER BY f;`,
		},
		"only FLOAT": {floats, "CHECKSUM TABLE floats; SELECT f * 1e0 FROM floats WHERE f BETWEEN 1234560 AND 1234580 ORDER BY f;"},
	} {
		t.Run(name, func(t *testing.T) {
			server := StartContainer(t, "512m", "mariadbd")
			sql := func(text string) string { return server.Must(text, "mariadb", "-BN", "--binary-mode", "shop") }
			sql(c.schema)
			read := c.read + "SELECT TRIGGER_NAME FROM information_schema.TRIGGERS WHERE TRIGGER_SCHEMA = 'shop';"
			before := sql(read)
			b := store(t, server, dump.Options{Engine: "mariadb"})
			b.restore(server)
			expect(t, "invariant: values", before, sql(read))
		})
	}
}

// A writer adds each number to three tables in turn, so no table may be ahead of an earlier one.
func TestMariaDBDumpsTablesWithoutTransactionsAtOneMoment(t *testing.T) {
	t.Parallel()
	server := StartContainer(t, "512m", "mariadbd")
	sql := func(text string) string { return server.Must(text, "mariadb", "-BN", "shop") }
	sql(`CREATE SEQUENCE tickets; CREATE TABLE a (n int) ENGINE = MyISAM; CREATE TABLE b (n int); CREATE TABLE c (n int) ENGINE = Aria;
CREATE TABLE bulk ENGINE = MyISAM SELECT seq FROM seq_1_to_200000;
SET GLOBAL event_scheduler = ON;
DELIMITER //
CREATE EVENT mysql.writer ON SCHEDULE AT NOW() DO WHILE @@event_scheduler = 'ON' DO
	INSERT INTO shop.a VALUES (1); INSERT INTO shop.b VALUES (1); INSERT INTO shop.c VALUES (1); DO SLEEP(0.001);
END WHILE//
WHILE NOT EXISTS (SELECT * FROM c) DO DO SLEEP(0.1); END WHILE//`)
	b := store(t, server, dump.Options{Engine: "mariadb"})
	sql("SET GLOBAL event_scheduler = OFF; DO SLEEP(1);")
	b.restore(server)
	got := sql(`SELECT IF(c > 0 AND a >= b AND b >= c AND a <= c + 1, 'consistent', CONCAT_WS(' ', a, b, c))
FROM (SELECT (SELECT COUNT(*) FROM a) a, (SELECT COUNT(*) FROM b) b, (SELECT COUNT(*) FROM c) c) counts;`)
	expect(t, "invariant: row counts", "consistent", got)
}

// A failover therefore loses no more than a crash of a server without a standby.
func TestPostgresEmptiesUnloggedTablesAfterACrash(t *testing.T) {
	t.Parallel()
	c := StartContainer(t, "256m", "postgres")
	sql := func(text string) string { return c.Must(text, "psql", "-XAtq", "-U", "postgres", "shop") }
	expect(t, "rows before", "1", sql("CREATE UNLOGGED TABLE carts AS SELECT 1; CHECKPOINT; SELECT count(*) FROM carts;"))
	c.Crash()
	expect(t, "rows after", "0", sql("SELECT count(*) FROM carts;"))
}

// The server's settings make text represent these values badly.
func TestPostgresRestoresExactValues(t *testing.T) {
	t.Parallel()
	c := StartContainer(t, "256m", "postgres")
	sql := func(text string) string {
		return c.Must(text, "psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-U", "postgres", "shop")
	}
	sql(`CREATE TABLE kinds AS SELECT 1234567::real f, 0.1::float8 + 0.2 d, 'NaN'::numeric n, '\x00ff5c'::bytea b, point(1::float8 / 3, 1e-300) p,
	'2026-10-25 02:30:00.000001+02'::timestamptz at, '2026-03-04'::date AS day, '-1 day +02:03:04'::interval i, 12.34::money m,
	ARRAY['NULL', NULL, E'\\'] a;
ALTER SYSTEM SET extra_float_digits = -10; ALTER SYSTEM SET datestyle = 'SQL, DMY'; ALTER SYSTEM SET intervalstyle = 'sql_standard';
ALTER SYSTEM SET timezone = 'XYZ-5:30'; ALTER SYSTEM SET bytea_output = 'escape'; ALTER SYSTEM SET standard_conforming_strings = off;
ALTER SYSTEM SET array_nulls = off; SELECT pg_reload_conf();`)
	const read = "SELECT encode(record_send(kinds), 'hex') FROM kinds"
	before := sql(read)
	store(t, c, dump.Options{Engine: "postgres"}).restore(c)
	expect(t, "invariant: values", before, sql(read))
}
