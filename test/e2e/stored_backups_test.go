package e2e_test

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/test/internal/releases"
)

var recordBackups = flag.String("record.backups", "", "release that writes a fixture of backups to testdata")

// storedFile has a service for each kind of backup that the fixtures of test/compat lack.
const storedFile = `services:
  stored-db:
    image: POSTGRES
    environment: {POSTGRES_USER: boss, POSTGRES_DB: postgres, POSTGRES_PASSWORD: ` + dbPassword + `}
    volumes: [db:/var/lib/postgresql/data]
    x-backup: {CONTINUOUS TARGETS}
  stored-files:
    image: TOOLS
    command: [sh, -c, "trap exit TERM; while sleep 0.2; do :; done"]
    volumes: [files:/data]
    x-backup: {engine: files, TARGETS}
  stored-command:
    image: TOOLS
    command: [sh, -c, "trap exit TERM; : >/started; while sleep 0.2; do :; done"]
    volumes: [command:/data]
    x-backup: {engine: command, ready: [ls, /started], dump: [cat, /data/note], restore: [sh, -c, "cat >/data/note"], TARGETS}
volumes: {db: {}, files: {}, command: {}}
x-supervisor: {backup: {age_identity_file: DIR/age.key}}
`

// stored describes the backups in a fixture.
type stored struct {
	Cluster, Signer string
	// Files and Command are backup IDs. Between is a time between the two rows of the database.
	Files, Command, Between string
}

func readStored(t *testing.T, dir string) (about stored) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "stored.json"))
	if err = errors.Join(err, json.Unmarshal(text, &about)); err != nil {
		t.Fatal(err)
	}
	return about
}

// startStored runs storedFile without a continuous backup, and returns the file with one.
func startStored(t *testing.T, s *site, tools string) (d *depot, continuous string) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(s.Dir, "age.key"))
	d = &depot{vault: &vault{site: s, dir: filepath.Join(s.Dir, "backups")}}
	d.must(err)
	key, err := age.ParseX25519Identity(strings.TrimSpace(string(text)))
	d.must(err)
	d.key = key
	file := strings.NewReplacer("image: POSTGRES", "image: "+dbtest.PostgresImage(t), "TOOLS", tools, "DIR", s.Dir,
		"TARGETS", fmt.Sprintf("to: [%s], encrypt_to: [%s], verify: never", d.dir, key.Recipient())).Replace(storedFile)
	d.must(d.WriteCompose(strings.Replace(file, "CONTINUOUS", "", 1)))
	d.must(d.Start(d.ctx))
	d.serves(3)
	return d, strings.Replace(file, "CONTINUOUS", "continuous: true,", 1)
}

const (
	storedSQL       = "psql -qAtU boss postgres -c "
	listStoredFiles = `cat /data/a/one; stat -c '%N %u:%g %a %h' /data/a/one /data/link`
)

// TestRecordStoredBackups runs a release and archives the backups that it wrote.
func TestRecordStoredBackups(t *testing.T) {
	testenv.CI(t)
	testenv.OnRequest(t, *recordBackups != "", "-record.backups")
	archive := filepath.Join(releases.Root(t), "test/e2e/testdata", "backups-"+*recordBackups+".tar.gz")
	if _, err := os.Stat(archive); !errors.Is(err, fs.ErrNotExist) {
		t.Fatalf("%s exists, and fixtures are never replaced", archive)
	}
	tools := toolImage(t)
	s := newSite(t, releases.Binary(t, *recordBackups), "1s")
	//lint:ignore SA1019 Earlier releases know no other kind.
	key, err := age.GenerateX25519Identity()
	if err = errors.Join(err, os.WriteFile(filepath.Join(s.Dir, "age.key"), []byte(key.String()+"\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	d, continuous := startStored(t, s, tools)
	sql := func(statement string) string { return d.in("stored-db", storedSQL+`"`+statement+`"`) }
	// The templates would triple the size of the base backup.
	for _, statement := range []string{"UPDATE pg_database SET datistemplate = false", "DROP DATABASE template0", "DROP DATABASE template1", "CREATE TABLE t (word text)", "SELECT pg_switch_wal()", "CHECKPOINT"} {
		sql(statement)
	}
	d.must(d.WriteCompose(continuous))
	a := &archived{vault: d.vault, db: "stored-db"}
	a.awaitBase(time.Time{})
	second := func() string {
		return sql(`SELECT to_json(at) #>> '{}' FROM (SELECT date_trunc('second', now()) + '1 s' AS at) s, pg_sleep_until(at + '1 ms')`)
	}
	sql("INSERT INTO t VALUES ('first')")
	about := stored{Cluster: d.cluster(), Between: second()}
	sql("INSERT INTO t VALUES ('second')")
	end, err := time.Parse(time.RFC3339, second())
	d.must(err)
	sql("SELECT txid_current()")
	sql("SELECT pg_switch_wal()")
	about.Signer = a.await("the last row", func(b api.ContinuousBackup) bool { return b.Latest != nil && b.Latest.Began.After(end) }).Latest.Signer
	d.in("stored-files", "mkdir /data/a; echo one >/data/a/one; ln /data/a/one /data/same; ln -s a/one /data/link; chown 70:71 /data/a/one; chmod 640 /data/a/one")
	d.in("stored-command", "echo dumped >/data/note")
	backUp := func(service string) string {
		begun, err := d.Client.BackUp(d.ctx, api.BackupNow{Service: service})
		d.must(err)
		return d.result(begun).Backup
	}
	about.Files, about.Command = backUp("stored-files"), backUp("stored-command")
	d.must(d.Stop())
	text, err := json.Marshal(about)
	d.must(errors.Join(err, os.WriteFile(filepath.Join(d.Dir, "stored.json"), text, 0o644)))
	releases.Run(t, d.Dir, "tar", "--sort=name", "--numeric-owner", "-czf", archive, "backups", "age.key", "stored.json")
}

// TestReleasedBackupsRestore restores the WAL archive, the files and the command's output that
// each fixture has.
func TestReleasedBackupsRestore(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	// Each sum starts the archive's SHA-256. Add a fixture instead of changing one.
	sums := map[string]string{"f2c5d376": "84293b415b476c2c"}
	if testenv.IsFull() {
		sums["d2f6e704"] = "349a1bedafcb2aa2"
	}
	for commit, sum := range sums {
		t.Run(commit, func(t *testing.T) {
			binary, _ := build(t)
			tools := toolImage(t)
			s, archive := newSite(t, binary, "1s"), "testdata/backups-"+commit+".tar.gz"
			if data, err := os.ReadFile(archive); err != nil || !strings.HasPrefix(fmt.Sprintf("%x", sha256.Sum256(data)), sum) {
				t.Fatalf("%s was changed: %v", archive, err)
			}
			releases.Run(t, ".", "tar", "--no-same-owner", "-xzf", archive, "-C", s.Dir)
			d, _ := startStored(t, s, tools)
			about := readStored(t, d.Dir)
			restore := func(service, id string, more ...string) {
				location := filepath.Join(d.dir, about.Cluster, service, id)
				d.runs(0, "", append([]string{"backup", "restore", location, "--service", service, "--trust", "--signed-by", about.Signer, "--yes"}, more...)...)
			}
			restore("stored-files", about.Files)
			d.has("stored-files", listStoredFiles, "one\n'/data/a/one' 70:71 640 2\n'/data/link' -> 'a/one' 0:0 777 1")
			restore("stored-command", about.Command)
			d.has("stored-command", "cat /data/note", "dumped")
			if version := d.in("stored-db", "cat $PGDATA/PG_VERSION"); version != "15" {
				testenv.Inapplicable(t, "the WAL archive needs PostgreSQL 15, not "+version)
			}
			for at, want := range map[string]string{about.Between: "first", "latest": "first\nsecond"} {
				restore("stored-db", "", "--at", at)
				d.has("stored-db", storedSQL+"'TABLE t'", want)
			}
		})
	}
}
