package e2e_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// commonImages configures databases the way their images' documentation does. No file is
// mounted read-only, and some variables are meant for clients.
const commonImages = `services:
  wordpress-db:
    image: MARIADB_IMAGE
    environment: {MYSQL_RANDOM_ROOT_PASSWORD: "1", MYSQL_DATABASE: blog, MYSQL_USER: wp, MYSQL_PASSWORD: SECRET, MYSQL_HOST: nowhere.invalid}
    volumes: ["wordpress:/var/lib/mysql"]
    x-backup: &backup {to: [DIR/backups], verify: never}
  gis:
    image: POSTGIS_IMAGE
    command: [-c, config_file=/etc/postgresql/postgresql.conf]
    environment: {POSTGRES_PASSWORD_FILE: /secrets/pw, POSTGRES_DB: maps, PGHOST: nowhere.invalid}
    volumes: ["gis:/var/lib/postgresql/data", "DIR/my.conf:/etc/postgresql/postgresql.conf", "DIR/secrets:/secrets"]
    x-database: {port: 5433}
    x-backup: *backup
  # Bitnami's variables, a slow init script that is part of the image, and TimescaleDB.
  metrics:
    image: POSTGRES_IMAGE
    entrypoint: [sh, -c]
    command:
      - |
        echo 'sleep 3' >/docker-entrypoint-initdb.d/slow.sh
        POSTGRES_PASSWORD=$$POSTGRESQL_PASSWORD POSTGRES_DB=$$POSTGRESQL_DATABASE POSTGRES_INITDB_ARGS=--auth=scram-sha-256 exec /entry postgres -c fsync=off
    environment: {POSTGRESQL_PASSWORD: SECRET, POSTGRESQL_DATABASE: metrics}
    volumes:
      - metrics:/var/lib/postgresql/data
      - TESTDATA/timescaledb.control:EXTENSIONS/timescaledb.control
      - TESTDATA/timescaledb.sql:EXTENSIONS/timescaledb--2.0.sql
      - TESTDATA/timescaledb.sql:EXTENSIONS/timescaledb--2.1.sql
    x-backup: *backup
  search:
    image: REDIS_IMAGE
    command: [sh, -c, 'exec /entry --port 6380 --repl-diskless-sync-delay 0 --requirepass "$$(cat /run/secrets/pw)"']
    volumes: ["search:/data", "DIR/secrets/pw:/run/secrets/pw", "MODULE:/usr/local/lib/redis/modules/redisearch.so:ro"]
    x-database: {port: 6380}
    x-backup: *backup
volumes: {wordpress: {}, gis: {}, metrics: {}, search: {}}
`

func startCommonImages(t *testing.T) *vault {
	t.Helper()
	binary, _ := build(t)
	v := &vault{site: newSite(t, binary, "1s")}
	testdata, err := filepath.Abs("testdata/timescaledb")
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(v.Dir, "secrets"), 0o755); err != nil {
		t.Fatal(err)
	}
	v.writeFile("secrets/pw", dbPassword+"\n")
	v.writeFile("my.conf", "port = 5433\nlisten_addresses = '*'\nfsync = off\njit = off\n")
	file := strings.NewReplacer(
		"MARIADB_IMAGE", dbtest.MariaDBImage(t), "POSTGIS_IMAGE", dbtest.PostGISImage(t), "POSTGRES_IMAGE", dbtest.PostgresImage(t), "REDIS_IMAGE", dbtest.RedisImage(t),
		"SECRET", dbPassword, "DIR/", v.Dir+"/", "TESTDATA", testdata, "EXTENSIONS", dbtest.Program(t, "/usr/share/postgresql/*/extension"),
		"MODULE", dbtest.Program(t, "/usr/lib/redis/modules/redisearch.so"),
	).Replace(commonImages)
	if err := v.WriteCompose(file); err != nil {
		t.Fatal(err)
	}
	if err := v.Start(v.ctx); err != nil {
		t.Fatal(err)
	}
	v.eventually("the databases are ready", func() string {
		all := v.instances()
		for _, i := range all {
			if i.Phase != state.Ready {
				return i.Name + " is " + string(i.Phase) + ": " + i.Reason
			}
		}
		if len(all) != 4 {
			return "not all are placed"
		}
		return ""
	})
	return v
}

func (v *vault) writeFile(name, text string) {
	v.t.Helper()
	if err := os.WriteFile(filepath.Join(v.Dir, name), []byte(text), 0o644); err != nil {
		v.t.Fatal(err)
	}
}

// expect runs a command and checks its exit code and output.
func (v *vault) expect(code int, text string, args ...string) {
	v.t.Helper()
	if out, got := v.command("", args...); got != code || !strings.Contains(out, text) || strings.Contains(out, dbPassword) {
		v.t.Errorf("%v: exit code %d, want %d and %q without the password:\n%s", args, got, code, text, out)
	}
}

// backUp takes a backup and returns its ID.
func (v *vault) backUp(service string) string {
	v.t.Helper()
	v.expect(0, "", "backup", "now", service)
	all := v.backups(service).Backups
	if len(all) == 0 {
		v.t.Fatalf("%s has no backup", service)
	}
	return all[0].ID
}

func TestBackupsWithCommonImages(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	common := startCommonImages(t)
	// Each subtest reports to its own T.
	with := func(t *testing.T) *vault {
		site := *common.site
		site.t = t
		return &vault{site: &site}
	}
	const (
		gis     = `psql -h /var/run/postgresql -p 5433 -U postgres -qAt maps -c `
		metrics = `PGPASSWORD=$POSTGRESQL_PASSWORD psql -U postgres -qAt metrics -c `
		search  = `REDISCLI_AUTH=$(cat /run/secrets/pw) redis-cli -p 6380 `
		blog    = `MYSQL_PWD=$MYSQL_PASSWORD mariadb -hlocalhost -uwp -BN blog -e `
	)
	for _, c := range []struct{ service, fill, spoil, read, want, prompt string }{
		{
			service: "gis", fill: gis + `"CREATE TABLE t AS SELECT ST_Point(1, 2) AS p"`, spoil: gis + `"DELETE FROM t"`,
			read: gis + `"SELECT ST_AsText(p), (SELECT datistemplate FROM pg_database WHERE datname = 'template_postgis') FROM t"`, want: "POINT(1 2)|t",
		},
		{
			service: "metrics", fill: metrics + `"CREATE EXTENSION timescaledb VERSION '2.0'; INSERT INTO _timescaledb_catalog.hypertable VALUES ('cpu')"`,
			spoil: metrics + `"DROP EXTENSION timescaledb"`, want: "cpu|2.0|metrics|",
			read: metrics + `"SELECT name, extversion, database, current_setting('timescaledb.restoring', true)
				FROM _timescaledb_catalog.hypertable, _timescaledb_catalog.worker_restarts, pg_extension WHERE extname = 'timescaledb'"`,
		},
		{service: "search", fill: search + "FT.SUGADD words hello 1", spoil: search + "FLUSHALL", read: search + "FT.SUGGET words he", want: "hello", prompt: "READONLY"},
	} {
		t.Run(c.service, func(t *testing.T) {
			v := with(t)
			v.sh(c.service, c.fill)
			id := v.backUp(c.service)
			v.expect(0, "", "backup", "verify", id)
			v.sh(c.service, c.spoil)
			v.expect(1, c.prompt, "backup", "restore", id)
			v.expect(0, "", "backup", "restore", id, "--yes")
			if got := v.sh(c.service, c.read); got != c.want {
				t.Errorf("after the restore: %q, want %q", got, c.want)
			}
		})
	}
	t.Run("a failed start quotes the log", func(t *testing.T) {
		v := with(t)
		v.writeFile("my.conf", "no_such_setting = 1\n")
		v.expect(1, `unrecognized configuration parameter "no_such_setting"`, "backup", "verify", v.backups("gis").Backups[0].ID)
	})
	t.Run("a generated root password", func(t *testing.T) {
		v := with(t)
		v.sh("wordpress-db", blog+`"CREATE TABLE t AS SELECT 1 AS n"`)
		id := v.backUp("wordpress-db")
		if out, _ := v.command("", "status", "--json"); strings.Contains(out, "backup_unrestorable") {
			t.Errorf("status reports a problem:\n%s", out)
		}
		v.expect(0, "", "backup", "verify", id)
		v.sh("wordpress-db", blog+`"DELETE FROM t"`)
		v.expect(0, "the previous data is kept in", "backup", "restore", id, "--yes")
		if got := v.sh("wordpress-db", blog+`"SELECT n FROM t"`); got != "1" {
			t.Errorf("after the restore: %q", got)
		}
	})
}
