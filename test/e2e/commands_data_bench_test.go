package e2e_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/test/internal/timing"
)

// dataShape is the content of a store: a number of tables or directories, and the rows, keys or files in each.
type dataShape struct {
	name       string
	parts, per int
	// skewed puts half of the rows into the first table, and gives each row a wider text.
	skewed bool
}

// rowsOf returns the number of rows in a table, and the width of their text in units of 32 bytes.
func (d dataShape) rowsOf(table int) (rows, width int) {
	switch {
	case !d.skewed:
		return d.per, 1
	case table == 0:
		return d.per * d.parts, 6
	}
	return d.per, 6
}

// timedStore is a kind of store, with its own tools for each job. The scripts run on the host. $C is the service's
// container, $IMAGE its image, and $WORK a directory for the dump.
type timedStore struct {
	name  string
	image func(testing.TB) string
	// service holds the compose keys of the service, and backup holds more keys for its x-backup.
	service, backup string
	shapes          []dataShape
	// fill replaces the content of the store.
	fill func(storeBench, dataShape)
	// dump writes $WORK/dump, and load reads it. verify loads it somewhere new.
	dump, load, verify string
}

func tableShapes() []dataShape {
	return []dataShape{
		{name: "60 small tables", parts: 60, per: 50},
		{name: "1.6 million rows", parts: 60, per: 26_667},
		{name: "600 small tables", parts: 600, per: 50},
		{name: "13 uneven tables", parts: 13, per: 24_000, skewed: true},
	}
}

// onNewServer returns a script that starts a server as $C, runs load once ready succeeds, and removes the server.
func onNewServer(options, ready, load string) string {
	return `C=$(docker run -d --network none ` + options + `); trap 'docker rm -fv $C' EXIT
timeout 60 docker exec $C sh -c 'until ` + ready + `; do sleep 0.05; done'
` + load
}

func timedPostgres() timedStore {
	const load = `docker exec -i $C sh -c "createdb -U postgres floor$$ && psql -q -U postgres -v ON_ERROR_STOP=1 floor$$" <$WORK/dump`
	return timedStore{
		name: "PostgreSQL", image: dbtest.PostgresImage, shapes: tableShapes(),
		service: `environment: {POSTGRES_PASSWORD: secret, POSTGRES_DB: shop}, volumes: ["data:/var/lib/postgresql/data"]`,
		backup:  "engine: postgres",
		fill: func(s storeBench, d dataShape) {
			sql := "DROP DATABASE shop WITH (FORCE);\nCREATE DATABASE shop;\n\\connect shop\n"
			for table := range d.parts {
				rows, width := d.rowsOf(table)
				sql += fmt.Sprintf(`CREATE TABLE t%[1]d (id int PRIMARY KEY, owner int, note text, at timestamp);
INSERT INTO t%[1]d SELECT n, n * 7919::bigint %% 1000, repeat(md5(n::text), %[3]d), now() FROM generate_series(1, %[2]d) n;
CREATE INDEX ON t%[1]d (owner);
`, table, rows, width)
			}
			s.script(sql+"VACUUM ANALYZE; CHECKPOINT;", "docker exec -i $C psql -q -U postgres -v ON_ERROR_STOP=1")
		},
		dump: "docker exec $C pg_dump -U postgres shop >$WORK/dump", load: load,
		verify: onNewServer("-e POSTGRES_PASSWORD=secret $IMAGE", "pg_isready -h 127.0.0.1", load),
	}
}

func timedMariaDB() timedStore {
	const load = `docker exec -i $C sh -c "mariadb -psecret -e 'CREATE DATABASE floor$$' && mariadb -psecret floor$$" <$WORK/dump`
	return timedStore{
		name: "MariaDB", image: dbtest.MariaDBImage, shapes: tableShapes(),
		service: `environment: {MARIADB_ROOT_PASSWORD: secret, MARIADB_DATABASE: shop}, volumes: ["data:/var/lib/mysql"]`,
		backup:  "engine: mysql",
		fill: func(s storeBench, d dataShape) {
			sql := "DROP DATABASE shop; CREATE DATABASE shop; USE shop;\n"
			for table := range d.parts {
				rows, width := d.rowsOf(table)
				sql += fmt.Sprintf(`CREATE TABLE t%[1]d (id int PRIMARY KEY, owner int, note text, at datetime, KEY (owner))
SELECT seq AS id, seq * 7919 %% 1000 AS owner, REPEAT(MD5(seq), %[3]d) AS note, NOW() AS at FROM seq_1_to_%[2]d;
`, table, rows, width)
			}
			s.script(sql, "docker exec -i $C mariadb -psecret")
		},
		dump: "docker exec $C mariadb-dump -psecret --single-transaction shop >$WORK/dump", load: load,
		verify: onNewServer("-e MARIADB_ROOT_PASSWORD=secret $IMAGE", `grep -q mariadbd /proc/1/comm && mariadb -psecret -e "DO 1"`, load),
	}
}

func timedRedis() timedStore {
	const load = `docker exec -i $C sh -c 'cat >/data/dump.rdb && [ "$(redis-cli DEBUG RELOAD NOSAVE)" = OK ]' <$WORK/dump`
	return timedStore{
		name: "Redis", image: dbtest.RedisImage,
		shapes: []dataShape{
			{name: "3,000 keys", parts: 60, per: 50},
			{name: "1.6 million keys", parts: 60, per: 26_667},
			{name: "600,000 wide keys", parts: 13, per: 24_000, skewed: true},
		},
		service: `command: [redis-server, --enable-debug-command, local], volumes: ["data:/data"]`,
		backup:  "engine: redis",
		fill: func(s storeBench, d dataShape) {
			commands := "FLUSHALL\n"
			for table := range d.parts {
				rows, width := d.rowsOf(table)
				commands += fmt.Sprintf("DEBUG POPULATE %d t%d %d\n", rows, table, 32*width)
			}
			s.script(commands, "docker exec -i $C redis-cli")
		},
		dump: `docker exec $C sh -c '[ "$(redis-cli SAVE)" = OK ] && cat /data/dump.rdb' >$WORK/dump`, load: load,
		verify: onNewServer("$IMAGE redis-server --enable-debug-command local", "redis-cli PING", load),
	}
}

func timedFiles() timedStore {
	const extract = "mkdir $WORK/$$ && tar -xf $WORK/dump -C $WORK/$$ && sync -f $WORK"
	return timedStore{
		name: "Files", image: dbtest.RedisImage,
		shapes: []dataShape{
			{name: "3,000 files", parts: 60, per: 50},
			{name: "30,000 files", parts: 600, per: 50},
			{name: "250 large files", parts: 13, per: 10, skewed: true},
		},
		service: `entrypoint: [sleep, "3600"], stop_signal: SIGKILL, volumes: ["data:/data"], x-database: false`,
		backup:  "engine: files",
		fill:    storeBench.writeFiles,
		dump:    "tar -cf $WORK/dump -C $WORK/data . && sync $WORK/dump",
		// The service must start again to see the restored files.
		load:   extract + ` && docker rm -fv $(docker run -d --network none --entrypoint sleep $IMAGE 60)`,
		verify: extract + " && rm -r $WORK/$$",
	}
}

// storeBench is a site with the service "store".
type storeBench struct {
	storageSite
	image, work string
}

func startStore(b *testing.B, store timedStore) storeBench {
	binary, _ := build(b)
	s := storeBench{storageSite{newSite(b, binary, "1s")}, store.image(b), b.TempDir()}
	// A restore test in the background would compete with the commands.
	file := fmt.Sprintf(`volumes: {data: {}}
services:
  store: {image: %q, %s, deploy: {update_config: {monitor: 10ms}}, x-backup: {%s, to: [%s], verify: never}}
`, s.image, store.service, store.backup, filepath.Join(s.Dir, "backups"))
	if err := s.WriteCompose(file); err != nil {
		b.Fatal(err)
	}
	if err := s.Start(s.ctx); err != nil {
		b.Fatal(err)
	}
	s.event(state.EventReleaseHealthy, "revision 1")
	return s
}

// script runs a script of a timedStore and returns its output.
func (s storeBench) script(input, script string) string {
	s.t.Helper()
	cmd := exec.CommandContext(s.ctx, "sh", "-ec", script)
	cmd.Stdin = strings.NewReader(input)
	cmd.Env = append(os.Environ(), "C="+s.instances()[0].Container, "IMAGE="+s.image, "WORK="+s.work)
	out, err := cmd.CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s: %v: %s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// writeFiles fills the volume with incompressible files of 4 KiB, or of 1 MiB for a skewed shape. It links $WORK/data
// to the volume.
func (s storeBench) writeFiles(d dataShape) {
	volume := s.script("", `cd $(docker inspect -f '{{(index .Mounts 0).Source}}' $C) && ln -sfn $PWD $WORK/data && rm -rf ./d* && pwd`)
	content := make([]byte, 4<<10)
	if d.skewed {
		content = make([]byte, 1<<20)
	}
	random := rand.NewChaCha8([32]byte{})
	for part := range d.parts {
		dir := filepath.Join(volume, fmt.Sprint("d", part))
		err := os.Mkdir(dir, 0o755)
		files, _ := d.rowsOf(part)
		for n := 0; n < files && err == nil; n++ {
			if _, err = random.Read(content); err == nil {
				err = os.WriteFile(filepath.Join(dir, fmt.Sprint(n)), content, 0o644)
			}
		}
		if err != nil {
			s.t.Fatal(err)
		}
	}
	s.script("", "sync -f $WORK/data/")
}

// row times a command of "supervisord backup" beside a script.
func (s storeBench) row(name, floor string, args ...string) timing.Row {
	return timing.Row{
		Name:  fmt.Sprintf("`backup %s`, %s", args[0], name),
		Ours:  func() { s.backup(args...) },
		Floor: func() { s.script("", floor) },
	}
}

func (s storeBench) backup(args ...string) {
	s.t.Helper()
	if out, code := s.command("", append([]string{"backup"}, args...)...); code != 0 {
		s.t.Fatalf("backup %v exited with %d:\n%s", args, code, out)
	}
}

// reportPeakMemory reports the most memory that the daemon has used, through which every backup streams.
func (s storeBench) reportPeakMemory(b *testing.B) {
	b.Helper()
	kibibytes, err := strconv.Atoi(s.script("", fmt.Sprintf("awk '/^VmHWM:/ {print $2}' /proc/%d/status", s.PID())))
	if err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(float64(kibibytes>>10), "daemon-peak-MiB")
	b.ReportMetric(0, "ns/op")
}

// timeDataCommands times the commands that handle stored data, beside each store's own tools.
func timeDataCommands(b *testing.B) {
	for _, store := range []timedStore{timedPostgres(), timedMariaDB(), timedRedis(), timedFiles()} {
		b.Run(store.name, func(b *testing.B) {
			for _, shape := range store.shapes {
				b.Run(shape.name, func(b *testing.B) {
					s := startStore(b, store)
					store.fill(s, shape)
					name := store.name + ", " + shape.name
					measure(s.row(name, store.dump, "now", "store"))
					measure(s.row(name, store.load, "restore", "store", "--at", "latest", "--yes", "--again"))
					measure(s.row(name, store.verify, "verify", "store", "--at", "latest"))
					s.reportPeakMemory(b)
				})
			}
		})
	}
	b.Run("List", func(b *testing.B) {
		s := startStore(b, timedRedis())
		taken := 0
		for _, backups := range []int{10, 100} {
			for ; taken < backups; taken++ {
				s.backup("now", "store")
			}
			measure(s.row(fmt.Sprint(backups, " backups"), "ls -lR "+filepath.Join(s.Dir, "backups"), "list"))
		}
	})
}
