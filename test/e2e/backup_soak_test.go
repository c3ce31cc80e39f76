package e2e_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

var soakBackups = flag.Int("soak.backups", 5, "how many backups are killed in some way at a random point")

// The fixed cost of a backup matters less with a large database.
var (
	benchRows  = flag.Int("backup.rows", 3_600_000, "rows of the database whose backup is measured; each makes 155 bytes of SQL")
	benchS3    = flag.Bool("backup.s3", false, "the measured backup also goes to a bucket, whose server shares the machine")
	benchTurns = flag.Int("backup.turns", 5, "how often each way is measured")
)

// killedRows is enough rows for a backup to last until a fault is injected.
const killedRows = 200_000

// TestKilledBackups injects faults at random points of backups: it kills the
// daemon, the dump tool or the database, fills the disk, or disconnects the
// bucket. An incomplete backup must never be reported as done, the last
// restorable backup must never be lost, and no leftovers may remain at the end.
func TestKilledBackups(t *testing.T) {
	testenv.Full(t)
	binary, _ := build(t)
	cut := &cutter{}
	v := startVaultBehind(t, binary, ", keep: {last: 3}, verify: never", cut)
	v.mountDisk()
	v.sh("pg", fmt.Sprintf(`PGPASSWORD=$POSTGRES_PASSWORD psql -qU boss shop -c "CREATE TABLE t AS SELECT n AS id, md5(n::text) AS v FROM generate_series(1, %d) n"`, killedRows))
	usual := v.backupDuration()
	known := v.backups("pg").Services[0].Last.ID
	v.runs(0, "restore test: ", "backup", "verify", known)
	outcome := map[string]int{}
	for n := range *soakBackups {
		how := strikes[n%len(strikes)]
		before := v.sessions()
		began, err := v.Client.BackUp(v.ctx, api.BackupNow{Service: "pg", By: "a test"})
		if err != nil {
			t.Fatal(err)
		}
		at := time.Duration(rand.Int64N(int64(usual) * 5 / 4))
		time.Sleep(at)
		undo := v.injectFault(how, cut)
		v.allReady()
		end := v.ended(began.Task.ID)
		undo()
		became := "done"
		switch {
		case end.Record == nil:
			became = "failed"
		case end.Record.Partial:
			became = "partial"
		}
		outcome[how+" "+became]++
		t.Logf("%s after %s of some %s: %s %q", how, at.Round(time.Millisecond), usual.Round(time.Millisecond), became, end.Result.Error)
		// A daemon killed between the final steps of its targets leaves one
		// copy.
		if became == "partial" && (how == "dump" || how == "database") {
			t.Errorf("%s: all targets took it, but %v", how, end.Record.Missing)
		}
		if how != "database" && v.sessions() != before {
			t.Error("the database lost its connections")
		}
		v.idle()
		v.checkCopiesIntact()
		if now := v.backups("pg").Services[0].KnownToRestore; now == nil || now.ID != known {
			t.Fatalf("invariant: %s is known to restore, and lost: %+v", known, now)
		}
	}
	t.Logf("of %d: %v", *soakBackups, outcome)
	// Afterward, backups work normally.
	v.runs(0, "", "backup", "now", "pg")
	v.idle()
	v.nothingLeft()
	v.bucketHasNothingElse()
}

// backupDuration measures how long an undisturbed backup takes.
func (v *vault) backupDuration() time.Duration {
	v.t.Helper()
	began := time.Now()
	a, err := v.Client.BackUp(v.ctx, api.BackupNow{Service: "pg", By: "a test"})
	if err != nil {
		v.t.Fatal(err)
	}
	if end := v.ended(a.Task.ID); end.Result.Error != "" {
		v.t.Fatal(end.Result.Error)
	}
	return time.Since(began)
}

// ended waits for a task to finish, even if the daemon restarts meanwhile.
func (v *vault) ended(id string) api.TaskAnswer {
	v.t.Helper()
	var a api.TaskAnswer
	v.eventually("task "+id+" ends", func() string {
		var err error
		if a, err = v.Client.Task(v.ctx, id); err != nil {
			return err.Error()
		}
		if !a.Ended {
			return fmt.Sprintf("%+v", a.Progress)
		}
		return ""
	})
	return a
}

// BenchmarkBackup backs up a containerized database with 558 MB of SQL, or as
// much as the flags specify. It alternates between a backup by the daemon and
// two forms of the bare pipeline pg_dump | zstd: one with zstd in the
// container, and one with the dump streamed out through "docker exec". All
// three write one file and are timed until it is on disk. The backup also reads
// it back.
func BenchmarkBackup(b *testing.B) {
	binary, _ := build(b)
	const keys = ", verify: never"
	v := startVaultBehind(b, binary, keys, &cutter{})
	if !*benchS3 {
		// The edit is applied long before the table is filled.
		if err := v.WriteCompose(strings.ReplaceAll(v.file(dbtest.Image(b), keys), `, "s3://bucket/p"`, "")); err != nil {
			b.Fatal(err)
		}
	}
	v.sh("pg", fmt.Sprintf(`PGPASSWORD=$POSTGRES_PASSWORD psql -qU boss shop -c "CREATE TABLE t AS SELECT n AS id, 'customer number ' || n AS name, md5(n::text) AS token,
		now() + n * interval '1 second' AS at, (ARRAY['new','paid','sent','returned'])[1 + n %% 4] AS status, n * 17 %% 100000 AS cents, repeat('lorem ipsum ', n %% 9) AS note
		FROM generate_series(1, %d) n" -c "VACUUM ANALYZE t"`, *benchRows))
	const inside = `set -e; PGPASSWORD=$POSTGRES_PASSWORD pg_dump -U boss shop | zstd -q -3 >/tmp/bare.zst; sync /tmp/bare.zst; stat -c %s /tmp/bare.zst; rm /tmp/bare.zst`
	bare := filepath.Join(v.Dir, "bare.zst")
	dump := "docker exec " + v.container("pg") + " sh -c 'PGPASSWORD=$POSTGRES_PASSWORD pg_dump -U boss shop'"
	outside := dump + " | zstd -q -3 -f -o " + bare + " && sync " + bare
	plain, err := exec.CommandContext(b.Context(), "sh", "-c", dump+" | wc -c").Output()
	if err != nil {
		b.Fatal(err)
	}
	size, err := strconv.ParseFloat(strings.TrimSpace(string(plain)), 64)
	if err != nil {
		b.Fatal(err)
	}
	var in, out, ours []float64
	var last api.Backup
	for b.Loop() {
		for range *benchTurns {
			began := time.Now()
			v.sh("pg", inside)
			in = append(in, time.Since(began).Seconds())
			began = time.Now()
			if text, err := exec.CommandContext(v.ctx, "sh", "-c", outside).CombinedOutput(); err != nil {
				b.Fatalf("%v: %s", err, text)
			}
			out = append(out, time.Since(began).Seconds())
			a, err := v.Client.BackUp(v.ctx, api.BackupNow{Service: "pg", By: "a benchmark"})
			if err != nil {
				b.Fatal(err)
			}
			end := v.ended(a.Task.ID)
			if end.Result.Error != "" {
				b.Fatal(end.Result.Error)
			}
			last = *end.Record
			ours = append(ours, end.Result.Ended.Sub(end.Result.Began).Seconds())
		}
		b.ReportMetric(peak(b, v.PID()), "backup-peak-MiB")
		a, err := v.Client.VerifyBackup(v.ctx, last.ID, api.BackupUse{})
		if err != nil {
			b.Fatal(err)
		}
		b.Logf("drill: %+v", v.ended(a.Task.ID).Result)
	}
	info, err := os.Stat(bare)
	if err != nil {
		b.Fatal(err)
	}
	mb := size / 1e6
	b.ReportMetric(mb, "MB")
	b.ReportMetric(float64(len(last.Copies)), "copies")
	b.ReportMetric(mb/median(in), "inside-MB/s")
	b.ReportMetric(mb/median(out), "outside-MB/s")
	b.ReportMetric(mb/median(ours), "backup-MB/s")
	b.ReportMetric(median(in)/median(ours), "inside-ratio")
	b.ReportMetric(median(out)/median(ours), "outside-ratio")
	b.ReportMetric(float64(info.Size())/float64(last.Size), "size-ratio")
	b.ReportMetric(peak(b, v.PID()), "peak-MiB")
	if known := v.backups("pg").Services[0].KnownToRestore; known != nil {
		b.ReportMetric(known.RestoreTestSeconds, "drill-s")
	}
}

func median(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }

// peak returns the peak memory usage of a process in MiB.
func peak(t testing.TB, pid int) float64 {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if f := strings.Fields(line); len(f) > 1 && f[0] == "VmHWM:" {
			kib, err := strconv.Atoi(f[1])
			if err != nil {
				t.Fatal(err)
			}
			return float64(kib) / 1024
		}
	}
	t.Fatal("no VmHWM")
	return 0
}
