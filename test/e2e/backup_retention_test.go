package e2e_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"filippo.io/age"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// startPostgresVault starts one PostgreSQL that keeps two backups in a directory and
// in a bucket. The bucket never responds to requests for which hang returns true.
func startPostgresVault(t *testing.T, hang func(*http.Request) bool) *vault {
	t.Helper()
	binary, _ := build(t)
	objects := s3mem.New()
	if err := objects.CreateBucket("bucket"); err != nil {
		t.Fatal(err)
	}
	store := gofakes3.New(objects, gofakes3.WithLogger(gofakes3.DiscardLog())).Server()
	bucket := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !hang(r) {
			store.ServeHTTP(w, r)
			return
		}
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	}))
	t.Cleanup(bucket.Close)
	key, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	image := dbtest.Image(t)
	v := &vault{site: newSite(t, binary, "1s"), key: key, objects: objects}
	v.dir = filepath.Join(v.Dir, "backups")
	credentials := filepath.Join(v.Dir, "s3")
	if err := os.WriteFile(credentials, []byte("aws_access_key_id = k\naws_secret_access_key = s\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := v.WriteCompose(fmt.Sprintf(`services:
  pg:
    image: %s
    command: [postgres, -c, fsync=off]
    environment: {POSTGRES_USER: boss, POSTGRES_DB: shop, POSTGRES_PASSWORD: %s}
    volumes: [pg:/data]
    x-database: {engine: postgres}
    x-backup: {engine: postgres, to: [%s, "s3://bucket/p"], keep: {last: 2}}
volumes: {pg: {}}
x-supervisor:
  backup: {stall_timeout: 10s, s3: {endpoint: %q, credentials_file: %s}}
`, image, dbPassword, v.dir, bucket.URL, credentials)); err != nil {
		t.Fatal(err)
	}
	if err := v.Start(v.ctx); err != nil {
		t.Fatal(err)
	}
	v.eventually("PostgreSQL is ready", func() string {
		if all := v.instances(); len(all) != 1 || all[0].Phase != "ready" {
			return fmt.Sprintf("%+v", all)
		}
		return ""
	})
	return v
}

// awaitBackups waits until pg has no task and its backups satisfy ok.
func (v *vault) awaitBackups(what string, ok func(api.Backups) bool) (all api.Backups) {
	v.t.Helper()
	// A restore test watches its server for a minute, and a failed task is retried after a minute.
	v.eventually(what, func() string {
		if all = v.backups("pg"); all.Services[0].Task != nil || !ok(all) {
			return fmt.Sprintf("%+v", all)
		}
		return ""
	}, wait.Within(slowTimer))
	return all
}

func TestBackupRetentionAfterDataLossAndStalledStore(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	var stalled atomic.Bool
	v := startPostgresVault(t, func(r *http.Request) bool {
		return stalled.Load() && r.Method == http.MethodPost && r.URL.Query().Has("uploadId")
	})
	psql := func(sql string) { v.sh("pg", `PGPASSWORD=$POSTGRES_PASSWORD psql -qU boss shop -c "`+sql+`"`) }
	backUp := func(output string) api.Backup {
		v.runs(0, output, "backup", "now", "pg")
		return v.backups("pg").Backups[0]
	}
	psql("CREATE TABLE t AS SELECT n AS id FROM generate_series(1, 500) n")
	full := backUp("500 rows")

	// The file has no verify key. The restore interrupts the scheduled restore test.
	v.runs(0, "", "backup", "restore", full.ID, "--yes", "--to", "database:copy")
	v.awaitBackups("the first backup is tested by default", func(all api.Backups) bool { return all.Backups[0].Restorable })

	psql("DROP DATABASE copy")
	psql("TRUNCATE t")
	empty := backUp("pruning is paused")
	backUp("0 rows")
	v.runs(0, "", "backup", "verify", backUp("0 rows").ID)
	if all := v.backups("pg"); len(all.Backups) != 4 || all.Services[0].PruningHeldBy != empty.ID {
		t.Fatalf("pruning was not paused: %+v", all)
	}
	if out, _ := v.command("", "status"); !strings.Contains(out, "shrank from 500 to 0 rows") || !strings.Contains(out, full.ID) {
		t.Errorf("status does not report the drop:\n%s", out)
	}
	v.runs(5, `backup "none" not found`, "backup", "acknowledge", "none")
	v.runs(0, "pruning of pg resumes", "backup", "acknowledge", empty.ID)
	all := v.awaitBackups("pruning resumes", func(all api.Backups) bool { return len(all.Backups) == 3 })
	if !slices.ContainsFunc(all.Backups, func(b api.Backup) bool { return b.ID == full.ID }) || all.Services[0].Problem != "" {
		t.Fatalf("after the acknowledgment: %+v", all)
	}
	v.runs(0, "", "backup", "restore", full.ID, "--yes")
	if got := v.count("pg"); got != "500" {
		t.Errorf("%s rows after the restore, want 500", got)
	}

	stalled.Store(true)
	v.command("", "backup", "now", "pg")
	stalled.Store(false)
	all = v.awaitBackups("old backups are pruned", func(all api.Backups) bool { return len(all.Backups) == 2 })
	if b := all.Backups[0]; !b.Partial || !slices.Equal(b.Copies, []string{v.dir}) || !strings.Contains(all.Services[0].Problem, "upload stalled") {
		t.Errorf("after the store stalled: %+v", all)
	}
	if b := backUp("500 rows"); b.Partial {
		t.Errorf("after the store recovered: %+v", b)
	}
	v.nothingLeft()
}
