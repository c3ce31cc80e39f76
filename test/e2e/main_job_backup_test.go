package e2e_test

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// zoneWithMinuteAt returns the TZif file (RFC 8536) of a time zone in which a minute starts
// at the given time. A schedule runs at most once a minute, and such a zone saves the wait.
func zoneWithMinuteAt(at time.Time) []byte {
	// The header's last two counts are of local time types and of bytes in their names.
	file := append([]byte("TZif"), make([]byte, 32)...)
	for _, n := range []int{1, len("TST\x00"), 60 - at.Second()} {
		file = binary.BigEndian.AppendUint32(file, uint32(n))
	}
	return append(file, "\x00\x00TST\x00"...)
}

func TestMainJobRestoresAScheduledBackup(t *testing.T) {
	testenv.MainJob(t)
	daemon, _ := build(t)
	v := &vault{site: newSite(t, daemon, "1s")}
	v.Env = append(v.Env, "ZONEINFO="+v.Dir)
	write := func(keys string) {
		t.Helper()
		if err := v.WriteCompose(`volumes: {pg: {}}
services:
  pg:
    image: ` + dbtest.PostgresOnlyImage(t) + `
    command: [postgres, -c, fsync=off]
    environment: {POSTGRES_USER: boss, POSTGRES_DB: shop, POSTGRES_PASSWORD: ` + dbPassword + `}
    volumes: [pg:/var/lib/postgresql/data]
` + keys); err != nil {
			t.Fatal(err)
		}
	}
	sql := func(statement string) string {
		t.Helper()
		return v.sh("pg", `psql -qAtU boss shop -c "`+statement+`"`)
	}
	write("")
	if err := v.Start(v.ctx); err != nil {
		t.Fatal(err)
	}
	v.ready(1)
	const checksum = "SELECT count(*), md5(string_agg(id || v, ',' ORDER BY id)) FROM t"
	sql("CREATE TABLE t AS SELECT n AS id, md5(n::text) AS v FROM generate_series(1, 3000) n")
	want := sql(checksum)

	// If the daemon reads the edit later than this, the backup starts a minute later.
	if err := os.WriteFile(filepath.Join(v.Dir, "Soon"), zoneWithMinuteAt(time.Now().Add(4*time.Second)), 0o644); err != nil {
		t.Fatal(err)
	}
	write(`    x-backup: {schedule: "* * * * *", timezone: Soon, verify: never, to: [` + filepath.Join(v.Dir, "backups") + "]}\n")
	var taken api.Backup
	v.eventually("wait for the scheduled backup", func() string {
		all, err := v.Client.Backups(v.ctx, "")
		if err != nil || len(all.Backups) == 0 || all.Services[0].Task != nil {
			return fmt.Sprintf("%+v, %v", all, err)
		}
		taken = all.Backups[0]
		return ""
	})
	if taken.By != "schedule" || taken.Rows != 3000 {
		t.Errorf("the backup is %+v, want 3000 rows by the schedule", taken)
	}

	sql("DELETE FROM t WHERE id > 5; UPDATE t SET v = 'damaged'")
	if sql(checksum) == want {
		t.Fatal("the rows were not damaged")
	}
	if out, code := v.command("", "backup", "restore", taken.ID, "--yes"); code != 0 {
		t.Fatalf("the restore exited with %d: %s", code, out)
	}
	if got := sql(checksum); got != want {
		t.Errorf("the rows' count and checksum are %s after the restore, want %s", got, want)
	}
}
