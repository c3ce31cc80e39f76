package e2e_test

import (
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// withKeep writes a copy of the vault's compose file in which keep has another value.
func (v *vault) withKeep(from, to string) (file string) {
	v.t.Helper()
	text, err := os.ReadFile(v.Compose())
	if err != nil || !strings.Contains(string(text), from) {
		v.t.Fatalf("the compose file lacks %q: %v", from, err)
	}
	file = filepath.Join(v.Dir, "next.yml")
	if err := os.WriteFile(file, []byte(strings.Replace(string(text), from, to, 1)), 0o600); err != nil {
		v.t.Fatal(err)
	}
	return file
}

// filesInDirectory counts the files with a suffix in the directory target.
func (v *vault) filesInDirectory(suffix string) (n int) {
	v.t.Helper()
	err := filepath.WalkDir(v.dir, func(path string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(path, suffix) {
			n++
		}
		return err
	})
	if err != nil {
		v.t.Fatal(err)
	}
	return n
}

func (v *vault) pg(sql string) {
	v.sh("pg", `PGPASSWORD=$POSTGRES_PASSWORD psql -qU boss shop -c "`+sql+`"`)
}

// backUpWhenIdle takes a backup of pg once no other task runs.
func (v *vault) backUpWhenIdle(code int, output string) {
	v.t.Helper()
	v.awaitBackups("pg has no task", func(api.Backups) bool { return true })
	v.runs(code, output, "backup", "now", "pg")
}

func TestShorterKeepWaitsUntilPruned(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	v := startPostgresVault(t, func(*http.Request) bool { return false })
	v.runs(0, "", "deploy", "-f", v.withKeep("keep: {last: 2}", "keep: {last: 4}, verify: never"))
	v.pg("CREATE TABLE t AS SELECT n AS id FROM generate_series(1, 500) n")
	for range 4 {
		v.backUpWhenIdle(0, "500 rows")
	}
	oldest := v.backups("pg").Backups[3]
	const warning, pending = "the shorter keep removes 3 of its backups after 24 hours", "3 backups of pg will be removed"
	showsPending := func(want bool) {
		t.Helper()
		v.eventually("status follows keep", func() string {
			if out, _ := v.command("", "status"); strings.Contains(out, pending) != want {
				return out
			}
			return ""
		})
	}

	typo := v.withKeep("last: 4", "last: 1")
	v.runs(0, warning, "deploy", "-f", typo, "--dry-run")
	showsPending(false)
	v.runs(0, warning, "deploy", "-f", typo)
	showsPending(true)
	v.runs(0, "holding 3 expired backups, because keep was shortened", "backup", "list")

	// The wait survives a restart, and the backups are still usable.
	if err := v.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := v.Start(v.ctx); err != nil {
		t.Fatal(err)
	}
	showsPending(true)
	v.runs(0, "500 rows", "backup", "restore", oldest.ID, "--yes", "--to", "database:copy")
	v.runs(0, "", "rollback")
	showsPending(false)
	v.runs(0, "no backup of pg can be removed", "backup", "prune", "pg")

	v.runs(0, warning, "deploy", "-f", typo)
	v.runs(0, "would remove 3 backups of pg", "backup", "prune", "pg", "--dry-run")
	v.runs(1, "not confirmed", "backup", "prune", "pg")
	if listed, stored := len(v.backups("pg").Backups), v.filesInDirectory(".zst"); listed != 4 || stored != 4 {
		t.Fatalf("before the prune, %d backups are listed and %d are stored, want 4", listed, stored)
	}
	v.runs(0, "removed 3 backups of pg", "backup", "prune", "pg", "--yes")
	if listed, stored := len(v.backups("pg").Backups), v.filesInDirectory(".zst"); listed != 1 || stored != 1 {
		t.Errorf("after the prune, %d backups are listed and %d are stored, want 1", listed, stored)
	}
	showsPending(false)
	v.nothingLeft()
}

// freeSpace returns the free bytes in the directory target.
func (v *vault) freeSpace() int64 {
	var disk syscall.Statfs_t
	if err := syscall.Statfs(v.dir, &disk); err != nil {
		v.t.Error(err)
	}
	return int64(disk.Bavail) * disk.Bsize
}

// watchFreeSpace returns the least free space in the directory target during a function.
func (v *vault) watchFreeSpace(during func()) int64 {
	done, least := make(chan struct{}), make(chan int64, 1)
	go func() {
		low := v.freeSpace()
		for tick := time.Tick(time.Millisecond); ; low = min(low, v.freeSpace()) {
			select {
			case <-done:
				least <- low
				return
			case <-tick:
			}
		}
	}()
	func() {
		defer close(done)
		during()
	}()
	return <-least
}

func TestFullTargetKeepsReserveAndCanBePruned(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	v := startPostgresVault(t, func(*http.Request) bool { return false })
	const size, reserve = 40 << 20, 2 << 20
	v.mountDiskOf(fmt.Sprint(size))
	v.runs(0, "", "deploy", "-f", v.withKeep(`, "s3://bucket/p"], keep: {last: 2}`, "], keep: {last: 9}, verify: never"))
	// The hashes compress to about 11 MiB, so the fourth backup does not fit.
	v.pg("CREATE TABLE t AS SELECT sha512(n::text::bytea) FROM generate_series(1, 170000) n")
	least := v.watchFreeSpace(func() {
		for range 3 {
			v.backUpWhenIdle(0, "170000 rows")
		}
		v.backUpWhenIdle(1, "back up pg: the backup could not be written to any target: "+v.dir+": no space left on device: the last 2 MiB")
	})
	// A file system allocates entire pages.
	if least < reserve-64<<10 || least > 2*reserve {
		t.Errorf("the backups have left %d bytes free, want about %d", least, reserve)
	}
	if archives, partial := v.filesInDirectory(".zst"), v.filesInDirectory(".partial"); archives != 3 || partial != 0 {
		t.Fatalf("the target has %d archives and %d partial files", archives, partial)
	}

	// Another program takes the rest.
	fill(filepath.Join(v.dir, "ballast"))
	if free := v.freeSpace(); free != 0 {
		t.Fatalf("%d bytes are free", free)
	}
	v.runs(0, "removes 2 of its backups", "deploy", "-f", v.withKeep("last: 9", "last: 1"))
	v.runs(0, "removed 2 backups of pg", "backup", "prune", "pg", "--yes")
	v.backUpWhenIdle(0, "170000 rows")
	all := v.awaitBackups("the older backup is pruned", func(all api.Backups) bool { return len(all.Backups) == 1 })
	v.runs(0, "170000 rows", "backup", "verify", all.Backups[0].ID)
}
