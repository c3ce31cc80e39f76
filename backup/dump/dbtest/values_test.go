package dbtest

import (
	"strings"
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
		"only FLOAT": {floats, "CHECKSUM TABLE floats; SELECT f * 1e0 FROM floats WHERE f BETWEEN 1234560 AND 1234580 ORDER BY f;"},
	} {
		t.Run(name, func(t *testing.T) {
			server := StartContainer(t, "512m", "mariadbd")
			sql := func(text string) string { return server.Must(text, "mariadb", "-BN", "--binary-mode", "shop") }
			sql(c.schema)
			read := c.read + "SELECT TRIGGER_NAME FROM information_schema.TRIGGERS WHERE TRIGGER_SCHEMA = 'shop';"
			before := sql(read)
			b := store(t, server, dump.Options{Engine: "mariadb"})
			if left := strings.Join(b.content.Left, "\n"); strings.Contains(left, "FLOAT") {
				t.Errorf("the backup lacks %s", left)
			}
			b.restore(server)
			expect(t, "invariant: values", before, sql(read))
		})
	}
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
