package e2e_test

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// Production's file runs as staging, with the same bucket, and as a preview with another password.
func TestBackupsOfSideProjects(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	a := newArchived(t, "orders").start(t, "verify: never")
	a.sql("CREATE TABLE t AS SELECT generate_series(1, 100) n")
	a.runs(0, "100 rows", "backup", "now", a.db)
	id, production := a.backups(a.db).Backups[0].ID, a.Client
	text, err := os.ReadFile(a.Compose())
	if err != nil {
		t.Fatal(err)
	}
	keys := t.TempDir()
	for name, text := range map[string]string{"s3": "aws_access_key_id = other\naws_secret_access_key = s\n", "age.key": a.key.String()} {
		if err := os.WriteFile(filepath.Join(keys, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	file := strings.NewReplacer(a.Dir, keys, dbPassword, "another-password", "verify: never", "verify: never, continuous: true").Replace(string(text))
	wantRows := func(want string) {
		t.Helper()
		if got := a.result(a.db, "SELECT count(*) FROM t"); got != want {
			t.Fatalf("%s has %s rows, want %s", a.db, got, want)
		}
	}

	preview := fmt.Sprint("pr-", rand.Uint32())
	a.deploys(file, 0, "a preview has no backups", "--project", preview, "--expire", "1h")
	a.Client, a.db = production.InProject(preview), preview+".orders"
	a.runs(0, "100 rows", "backup", "restore", id, "--to", "service:"+a.db, "--yes")
	wantRows("100")

	staging := fmt.Sprint("staging", rand.Uint32())
	a.deploys(file, 0, "", "--project", staging)
	a.Client, a.db = production.InProject(staging), staging+".orders"
	a.awaitBase(time.Time{})
	a.sql("CREATE TABLE t AS SELECT generate_series(1, 7) n")
	at := a.nextSecond()
	a.sql("DROP TABLE t")
	a.runs(0, "the previous data is kept in volume", "backup", "restore", "orders", "--project", staging, "--at", at, "--yes")
	wantRows("7")

	a.Client, a.db = production, "orders"
	for _, project := range []string{preview, staging} {
		a.runs(0, "", "projects", "remove", project, "--volumes", "--yes")
		if left, err := rig.Docker(a.ctx, "volume", "ls", "-q", "--filter", "name="+project); err != nil || left != "" {
			t.Errorf("%s has left the volumes %q: %v", project, left, err)
		}
	}
	a.eventually("the receiver and its tunnel are removed", a.helpers)
	wantRows("100")
	a.runs(0, "100 rows", "backup", "verify", id)
}

// The preview has another name for the volume, and no x-backup.
func TestFilesOfMainProjectAreRestoredIntoPreview(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	build(t)
	d := startDepot(t, toolImage(t), `services:
  album:
    image: IMAGE
    command: [tail, -f, /dev/null]
    stop_grace_period: 1s
    volumes: ["photos:/photos"]
    x-backup: {engine: files, TARGETS}
volumes: {photos: {}}
`, 1)
	d.in("album", "echo saved >/photos/one; chown 70:71 /photos/one")
	id, production := d.backUp("album", "1 file"), d.container("album")
	d.in("album", "echo later >/photos/one")

	preview := fmt.Sprint("pr-", rand.Uint32())
	file := strings.NewReplacer("photos:", "pictures:").Replace(d.text)
	d.deploys(file, 0, "a preview has no backups", "--project", preview, "--expire", "1h")
	d.in(preview+".album", "echo own >/photos/two")
	d.runs(0, "the previous data is kept", "backup", "restore", id, "--to", "service:"+preview+".album", "--yes")
	d.eventually("the preview runs again", func() string {
		if d.container(preview+".album") == "" {
			return "not yet"
		}
		return ""
	})
	d.has(preview+".album", "cat /photos/*; stat -c %u:%g /photos/one", "saved\n70:71")

	d.runs(0, "", "projects", "remove", preview, "--yes")
	if left := d.docker("volume", "ls", "-q", "--filter", "name="+preview); left != "" {
		t.Errorf("the preview has left the volumes %q", left)
	}
	d.tidy()
	if d.has("album", "cat /photos/*", "later"); d.container("album") != production {
		t.Error("the main project's instance was replaced")
	}
}
