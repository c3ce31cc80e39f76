package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// galleryFile has a plain volume, a directory, and a volume whose directory cannot be renamed.
// Other instances and services share the first.
const galleryFile = `x-idle: &idle {image: IMAGE, command: [tail, -f, /dev/null], stop_grace_period: 1s}
services:
  gallery:
    <<: *idle
    deploy: {replicas: 2}
    volumes: ["photos:/photos", "disk:/disk", {type: bind, source: DIR/exports, target: /exports, x-shared: host}]
    x-backup: {engine: files, before_deploy: true, TARGETS}
  thumbnailer:
    <<: *idle
    volumes: ["photos:/in:ro"]
  passerby: *idle
volumes:
  photos: {x-shared: host}
  disk: {x-shared: host, driver_opts: {type: none, o: bind, device: DIR/disk}}
`

const (
	listGallery = `cat /photos/a/one /disk/two /exports/three; ls /photos /disk /exports; stat -c '%n %u:%g %a' /photos /disk /exports; stat -c '%N %u:%g %a %h' /photos/a/one /photos/link`
	fillGallery = `mkdir -p /photos/a; echo 1 >/photos/a/one; echo 2 >/disk/two; echo 3 >/exports/three; ln -sfn /etc/passwd /photos/link; ln -f /photos/a/one /photos/same
		chown 70:71 /photos /photos/a/one /disk /exports; chmod 2750 /photos /photos/a/one /disk /exports`
	spoilGallery = `echo later | { read -r v; for f in /photos/a/one /disk/two /exports/three /photos/new /disk/new /exports/new; do echo $v >$f; done; }; chown 0:0 /photos /disk /exports`
)

func startGallery(t *testing.T, rename *strings.Replacer) *depot {
	t.Helper()
	build(t)
	return startDepot(t, toolImage(t), rename.Replace(galleryFile), 4, "exports", "disk")
}

// TestSharedFilesAreRestored restores in place while the daemon is killed, and beside the original.
func TestSharedFilesAreRestored(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	d := startGallery(t, strings.NewReplacer())
	d.in("gallery", fillGallery)
	want, passerby := d.in("gallery", listGallery), d.container("passerby")
	id := d.backUp("gallery", "5 files in 3 volumes")
	d.in("gallery", spoilGallery)

	begun, err := d.Client.RestoreBackup(d.ctx, id, api.BackupUse{})
	d.must(err)
	d.eventually("the services are being stopped", func() string {
		if a, err := d.Client.Task(d.ctx, begun.Task.ID); err != nil || (!a.Ended && !a.Task.Swapping()) {
			return fmt.Sprint("not yet: ", err)
		}
		return ""
	})
	d.must(d.Kill())
	d.must(d.Start(d.ctx))
	result := d.result(begun)
	kept := regexp.MustCompile(`kept in volume (\S+), (\S+) in volume \S+, directory (\S+)$`).FindStringSubmatch(result.Detail)
	if kept == nil {
		t.Fatalf("the result: %+v", result)
	}
	d.serves(4)
	d.has("gallery", listGallery, want)
	d.has("thumbnailer", "cat /in/a/one", "1")
	if d.container("passerby") != passerby {
		t.Error("a service without the storage was restarted")
	}

	d.runs(0, "restored to volume "+d.project+"_copy", "backup", "restore", id, "--yes", "--only", "photos", "--to", "volume:"+d.project+"_copy")
	d.runs(1, "already exists", "backup", "restore", id, "--yes", "--only", "photos", "--to", "volume:"+d.project+"_copy")
	d.tidy()
	dir := func(volume string) string {
		return d.docker("volume", "inspect", "--format", "{{.Mountpoint}}", volume)
	}
	for name, want := range map[string]string{
		dir(kept[1]) + "/a/one": "later\n", filepath.Join(d.Dir, "disk", kept[2], "two"): "later\n", kept[3] + "/three": "later\n",
		dir(d.project+"_copy") + "/a/one": "1\n",
	} {
		if got, err := os.ReadFile(name); err != nil || string(got) != want {
			t.Errorf("%s: %q, %v; want %q", name, got, err, want)
		}
	}
}

// TestFailedRestoreOfFilesChangesNothing also rolls back with data, once restores work again.
func TestFailedRestoreOfFilesChangesNothing(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	d := startGallery(t, strings.NewReplacer("gallery", "album", "thumbnailer", "resizer", "passerby", "onlooker"))
	d.in("album", fillGallery)
	want := d.in("album", listGallery)
	migratedSite{storageSite{d.site}, d}.healthy(1)
	d.deploys(strings.Replace(d.text, "onlooker: *idle", "onlooker: {<<: *idle, environment: {V: two}}", 1), 0, "")
	d.serves(4)
	id := d.backups("album").Backups[0].ID
	d.in("album", spoilGallery)
	spoiled, containers := d.in("album", listGallery), d.container("album")

	stranger := d.docker("run", "-d", "--network=none", "--label", "io.supervisord.test=1", "-v", d.project+"_photos:/p", d.docker("inspect", "--format", "{{.Image}}", d.container("onlooker")), "tail", "-f", "/dev/null")
	d.runs(1, "is using the data, so nothing was changed", "backup", "restore", id, "--yes")
	d.docker("rm", "-f", stranger)

	damaged := d.backUp("album", "8 files")
	archives, err := filepath.Glob(filepath.Join(d.dir, "*", "album", damaged+".tar*"))
	d.must(err)
	d.must(os.Truncate(archives[0], 100))
	_, err = d.objects.DeleteObject("bucket", "p"+strings.TrimPrefix(archives[0], d.dir))
	d.must(err)
	d.runs(1, "damaged", "backup", "restore", damaged, "--yes")
	d.tidy()
	d.has("album", listGallery, spoiled)
	left, err := filepath.Glob(filepath.Join(d.Dir, "exports_*"))
	if volumes := d.docker("volume", "ls", "-q", "--filter", "name="+d.project); err != nil || len(left) > 0 || len(strings.Fields(volumes)) != 2 || d.container("album") != containers {
		t.Errorf("the failed restores left %v and the volumes %q, or restarted the service (%v)", left, volumes, err)
	}

	d.runs(0, "the previous data is kept", "rollback", "--with-data", "--yes")
	d.serves(4)
	d.has("album", listGallery, want)
}

// TestDumpAndRestoreCommands uses a server that is ready only when a command reports it.
func TestDumpAndRestoreCommands(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	build(t)
	d := startDepot(t, toolImage(t, "sqlite3"), `services:
  notebook:
    image: IMAGE
    command: [sh, -c, "trap exit TERM; : >/started; while sleep 0.2; do :; done"]
    environment: {APP_PASSWORD: `+dbPassword+`}
    volumes: ["notes:/data", "exports:/exports"]
    x-backup: {engine: command, ready: [ls, /started], restore: [sqlite3, -bail, /data/db], check: [sqlite3, /data/db, SELECT v FROM t], TARGETS,
      volumes: [notes, exports],
      dump: "if [ -e /broken ]; then echo partial; echo cannot log in with $$APP_PASSWORD >&2; exit 3; fi; sqlite3 /data/db .dump"}
volumes: {notes: {}, exports: {}}
`, 1)
	d.in("notebook", `sqlite3 /data/db "CREATE TABLE t (v); INSERT INTO t VALUES ('saved')"; echo mine >/exports/file`)
	id := d.backUp("notebook", "the output of the dump command")
	d.in("notebook", `sqlite3 /data/db "DROP TABLE t"`)
	d.runs(1, "the check command exited with code 1", "backup", "verify", d.backUp("notebook", ""))
	d.runs(0, "the previous data is kept in volume "+d.project+"_notes_before_", "backup", "restore", id, "--yes")
	d.serves(1)
	d.has("notebook", `sqlite3 /data/db 'SELECT v FROM t'; cat /exports/file; : >/broken`, "saved\nmine")
	d.runs(1, "the dump command exited with code 3: «cannot log in with [redacted]»", "backup", "now", "notebook")
	d.tidy()
}

// TestCommandsOfADatabaseServer uses an image that initializes a server before it starts it.
func TestCommandsOfADatabaseServer(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	build(t)
	d := startDepot(t, dbtest.Image(t), `services:
  registry:
    image: IMAGE
    command: [postgres, -c, fsync=off]
    environment: {POSTGRES_DB: shop, POSTGRES_PASSWORD: `+dbPassword+`, PGPASSWORD: `+dbPassword+`}
    volumes: ["db:/data"]
    x-database: {engine: postgres}
    x-backup: {engine: command, dump: [pg_dump, -U, postgres, -Fc, shop], restore: [pg_restore, -U, postgres, -e, -d, shop], TARGETS}
volumes: {db: {}}
`, 1)
	const psql = "psql -qAtU postgres shop -c "
	d.in("registry", psql+`"CREATE TABLE t AS SELECT generate_series(1, 1000)"`)
	id := d.backUp("registry", "")
	d.in("registry", psql+`"DROP TABLE t"`)
	d.runs(0, "", "backup", "verify", id)
	d.runs(0, "the previous data is kept", "backup", "restore", id, "--yes")
	d.serves(1)
	d.has("registry", psql+`"SELECT count(*) FROM t"`, "1000")
	d.tidy()
}

// TestRestic stores unchanged files once, prunes, and restores from the bucket alone.
func TestRestic(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	build(t)
	d := startDepot(t, toolImage(t, "restic"), `services:
  archive:
    image: IMAGE
    command: [tail, -f, /dev/null]
    stop_grace_period: 1s
    volumes: ["DIR/media:/media", "index:/index"]
    x-backup: {engine: restic, restic_image: IMAGE, keep: {last: 1}, check: [ls, /media/film], TARGETS}
volumes: {index: {}}
`, 1, "media")
	film, err := os.ReadFile(testenv.Tool(t, "sqlite3"))
	d.must(err)
	d.must(os.WriteFile(filepath.Join(d.Dir, "media", "film"), film, 0o640))
	d.in("archive", "echo first >/index/list; chown 70:71 /index /index/list")
	d.backUp("archive", "2 files in 2 volumes")
	d.in("archive", "echo second >/index/list")
	var added int
	if _, detail, _ := strings.Cut(d.runs(0, "", "backup", "now", "archive"), "restic added "); !scans(detail, &added) || added > len(film)/10 {
		t.Errorf("the second backup added %d bytes, and the unchanged file has %d", added, len(film))
	}
	if cached, err := filepath.Glob(filepath.Join(d.Dir, "state", "cache", "*", "index", "*")); err != nil || len(cached) == 0 {
		t.Errorf("the bucket's index is not cached: %v", err)
	}
	d.eventually("the first snapshot is pruned", func() string {
		snapshots, err := filepath.Glob(filepath.Join(d.dir, "*", "archive", "restic-*", "snapshots", "*"))
		if all := d.backups("archive"); err != nil || len(snapshots) != 1 || all.Services[0].Task != nil || len(all.Backups) != 1 {
			if failed := all.Services[0].PruneFailures; failed != nil {
				t.Fatal(failed.Reason)
			}
			return fmt.Sprint(snapshots, err)
		}
		return ""
	})
	// Restic removes a lock with its own host name if it cannot see the lock's process.
	keys, err := filepath.Glob(filepath.Join(d.dir, "*", "archive", "restic-*", "keys", "*"))
	if err != nil || len(keys) != 1 {
		t.Fatalf("the repository's keys are %q: %v", keys, err)
	}
	if key, err := os.ReadFile(keys[0]); err != nil || !strings.Contains(string(key), `"hostname":"supervisord-`) {
		t.Errorf("restic ran under the host's own name: %s, %v", key, err)
	}
	id := d.backups("archive").Backups[0].ID
	d.runs(0, "2 files in 2 volumes", "backup", "verify", id)
	d.must(os.RemoveAll(d.dir))
	d.in("archive", "rm /media/film /index/list; chown 0:0 /index")
	d.runs(0, "the previous data is kept", "backup", "restore", id, "--yes")
	d.serves(1)
	d.has("archive", "cat /index/list; stat -c %u:%g /index /index/list; stat -c '%s %a' /media/film", fmt.Sprintf("second\n70:71\n70:71\n%d 640", len(film)))
	d.tidy()
}

func scans(text string, n *int) bool {
	_, err := fmt.Sscan(text, n)
	return err == nil
}
