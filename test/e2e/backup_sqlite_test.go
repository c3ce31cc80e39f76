package e2e_test

import (
	"bufio"
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

var sqliteBackups = flag.Int("sqlite-backups", 50, "number of backups that TestSQLiteUnderWrites takes in the full tier")

// ledgerFile runs a writer that keeps two tables in balance, with frequent checkpoints.
const ledgerFile = `services:
  ledger:
    image: IMAGE
    stop_signal: SIGKILL
    volumes: ["ledger:/data"]
    command:
      - sh
      - -c
      - |
        { echo 'PRAGMA journal_mode=WAL; PRAGMA synchronous=OFF; PRAGMA wal_autocheckpoint=30;
            CREATE TABLE IF NOT EXISTS entries (id INTEGER PRIMARY KEY, note); CREATE INDEX IF NOT EXISTS notes ON entries (note);
            CREATE TABLE IF NOT EXISTS total AS SELECT 0 AS n;'
          while sleep 0.02; do for n in 1 2 3 4; do
            echo 'BEGIN; INSERT INTO entries (note) VALUES (randomblob(100)); UPDATE total SET n = n + 1; COMMIT;'
          done; done
        } | sqlite3 -cmd '.timeout 60000' /data/ledger.db
    x-backup: {engine: files, max_pause: 10m, check: "sqlite3 /data/ledger.db 'PRAGMA integrity_check' | grep -x ok", TARGETS}
volumes: {ledger: {}}
`

func startLedger(t *testing.T, name string) *depot {
	t.Helper()
	build(t)
	d := startDepot(t, toolImage(t, "sqlite3"), strings.Replace(ledgerFile, "ledger:\n", name+":\n", 1), 1)
	d.awaitEntries(name)
	return d
}

func (d *depot) awaitEntries(name string) {
	d.t.Helper()
	d.eventually("the writer has started", func() string {
		if d.entries(name) == 0 {
			return "no entries"
		}
		return ""
	})
}

// entries returns the number of committed entries, or 0 if the table does not exist yet.
func (d *depot) entries(service string) int {
	d.t.Helper()
	n, _ := strconv.Atoi(d.in(service, `[ -e /data/ledger.db-wal ] && sqlite3 -cmd '.timeout 60000' /data/ledger.db 'SELECT n FROM total' || :`))
	return n
}

// TestSQLiteUnderWrites backs up a database that is being written, and checks each backup with
// tar and sqlite3 alone. It then loses the volume and restores it.
func TestSQLiteUnderWrites(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	d := startLedger(t, "tally")
	rounds := 2
	if testenv.IsFull() {
		rounds = *sqliteBackups
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		d.ctx = ctx
	}
	var id string
	var saved int
	for range rounds {
		committed := d.entries("tally")
		id = d.backUp("tally", `because of the database "1-data/ledger.db"`)
		dir := t.TempDir()
		d.runs(0, "bytes written", "backup", "restore", id, "--yes", "--to", "file:"+filepath.Join(dir, "backup.tar"))
		check := exec.CommandContext(d.ctx, "sh", "-c", `tar -xf backup.tar && sqlite3 1-data/ledger.db 'PRAGMA integrity_check; SELECT count(*) FROM entries; SELECT n FROM total'`)
		check.Dir = dir
		out, err := check.CombinedOutput()
		var total int
		if _, scanned := fmt.Sscanf(string(out), "ok\n%d\n%d\n", &saved, &total); err != nil || scanned != nil || saved != total || saved < committed {
			t.Fatalf("%s, taken after %d commits: %v: %s", id, committed, err, out)
		}
		d.must(os.RemoveAll(dir))
	}
	d.runs(0, "3 files in 1 volume", "backup", "verify", id)

	d.runs(0, "", "stop", "tally")
	d.serves(0)
	d.docker("volume", "rm", d.project+"_ledger")
	d.must(os.RemoveAll(d.dir))
	// The backup fails, or is rejected if the host's periodic check has found the loss first.
	if out, code := d.command("", "backup", "now", "tally"); (code != 1 && code != 4) || !strings.Contains(out, "does not exist") {
		t.Fatalf("the backup of a lost volume exited with %d:\n%s", code, out)
	}
	d.runs(0, "3 files in 1 volume", "backup", "restore", id, "--yes")
	d.runs(0, "", "start", "tally")
	d.serves(1)
	d.has("tally", fmt.Sprintf(`sqlite3 -cmd '.timeout 60000' /data/ledger.db 'PRAGMA integrity_check; SELECT count(*) FROM entries WHERE id <= %d'`, saved), fmt.Sprint("ok\n", saved))
	d.tidy()
	if volumes := d.docker("volume", "ls", "-q", "--filter", "name="+d.project); volumes != d.project+"_ledger" {
		t.Errorf("volumes: %q", volumes)
	}
}

func (d *depot) paused(container string) bool {
	d.t.Helper()
	return d.docker("inspect", "--format", "{{.State.Paused}}", container) == "true"
}

// freezeInPause starts backups until it has stopped the daemon's process during a pause.
func (d *depot) freezeInPause(service string) api.TaskAnswer {
	d.t.Helper()
	for container := d.container(service); ; {
		ctx, cancel := context.WithCancel(d.ctx)
		since := strconv.FormatFloat(float64(time.Now().UnixMicro())/1e6, 'f', 6, 64)
		events := exec.CommandContext(ctx, "docker", "events", "--since", since, "--filter", "event=pause", "--filter", "container="+container)
		out, err := events.StdoutPipe()
		d.must(err)
		d.must(events.Start())
		begun, err := d.Client.BackUp(d.ctx, api.BackupNow{Service: service})
		d.must(err)
		_, err = bufio.NewReader(out).ReadString('\n')
		d.must(err)
		d.must(syscall.Kill(d.PID(), syscall.SIGSTOP))
		cancel()
		_ = events.Wait() // It was killed.
		if d.paused(container) {
			return begun
		}
		d.must(syscall.Kill(d.PID(), syscall.SIGCONT))
		d.result(begun)
	}
}

// TestPauseEndsIfTheDaemonIsKilled kills first the daemon, and then the daemon and its guard.
func TestPauseEndsIfTheDaemonIsKilled(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	d := startLedger(t, "journal")
	container, guards := d.container("journal"), []string{"ps", "-q", "--filter", "label=io.supervisord.pauses", "--filter", "label=io.supervisord.scratch=" + d.cluster()}
	resumes := func() {
		t.Helper()
		d.eventually("the pause ends", func() string {
			if d.paused(container) {
				return "still paused"
			}
			return ""
		})
	}
	for _, guardDies := range []bool{false, true} {
		begun := d.freezeInPause("journal")
		if guardDies {
			d.docker("kill", d.docker(guards...))
		}
		if d.must(d.Kill()); !guardDies {
			resumes()
		}
		d.must(d.Start(d.ctx))
		if result := d.result(begun); result.Error != "" {
			t.Errorf("the repeated backup failed: %s", result.Error)
		}
		resumes()
	}
	if now := d.container("journal"); now != container {
		t.Errorf("the container was replaced by %s", now)
	}
	d.tidy()
}

func TestWrittenSQLiteIsNeverCopiedLive(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	build(t)
	start := func(t *testing.T, keys string) *depot {
		d := startDepot(t, toolImage(t, "sqlite3", "restic"), strings.Replace(ledgerFile, "engine: files, max_pause: 10m", keys, 1), 1)
		d.awaitEntries("ledger")
		return d
	}
	t.Run("restic", func(t *testing.T) {
		d := start(t, "engine: restic, restic_image: IMAGE, max_pause: 10m")
		id := d.backUp("ledger", `because of the database "1-data/ledger.db"`)
		d.runs(0, "3 files in 1 volume", "backup", "verify", id)
		snapshots, err := filepath.Glob(filepath.Join(d.dir, "*", "ledger", "restic-*", "snapshots", "*"))
		if err != nil || len(snapshots) != 1 {
			t.Errorf("the repository has the snapshots %q: %v", snapshots, err)
		}
	})
	t.Run("live", func(t *testing.T) {
		start(t, "engine: files, consistency: live").runs(1, "set x-backup.consistency to pause", "backup", "now", "ledger")
	})
}
