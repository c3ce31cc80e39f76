package e2e_test

import (
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// archived is a site with a PostgreSQL service that is backed up continuously to a bucket.
type archived struct {
	*vault
	network   *cutter
	recipient string
	// db is the service's name, which is unique because container names are shared.
	db string
	// server is the command line of the database, and more holds further services.
	server, more string
	// binary replaces the daemon that is built from this checkout.
	binary string
}

func newArchived(t testing.TB, db string) *archived {
	t.Helper()
	objects, network := s3mem.New(), &cutter{}
	if err := objects.CreateBucket("bucket"); err != nil {
		t.Fatal(err)
	}
	network.handler = gofakes3.New(objects, gofakes3.WithLogger(gofakes3.DiscardLog())).Server()
	bucket := httptest.NewServer(network)
	t.Cleanup(bucket.Close)
	key, err := age.GenerateHybridIdentity()
	if err != nil {
		t.Fatal(err)
	}
	v := &vault{s3: bucket.URL, key: key, objects: objects}
	return &archived{vault: v, recipient: key.Recipient().String(), network: network, db: db, server: "[postgres]"}
}

// start starts a cluster whose x-backup has the given keys, and waits for its database.
func (a *archived) start(t testing.TB, keys string) *archived {
	t.Helper()
	if a.binary == "" {
		a.binary, _ = build(t)
	}
	a.site = newSite(t, a.binary, "1s")
	for name, text := range map[string]string{"s3": "aws_access_key_id = k\naws_secret_access_key = s\n", "age.key": a.key.String() + "\n"} {
		if err := os.WriteFile(filepath.Join(a.Dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	a.configure(keys)
	if err := a.Start(a.ctx); err != nil {
		t.Fatal(err)
	}
	a.awaitSQL("SELECT 1", "1")
	return a
}

func (a *archived) configure(keys string) {
	a.t.Helper()
	// Replication needs a password here, unlike with the image's defaults.
	err := a.WriteCompose(dbtest.ForPostgresImage(fmt.Sprintf(`services:
  %s:
    image: %s
    command: %s
    environment: {POSTGRES_USER: boss, POSTGRES_DB: shop, POSTGRES_PASSWORD: %s, POSTGRES_INITDB_ARGS: --auth-host=scram-sha-256}
    volumes: [data:/var/lib/postgresql/data]
    x-backup: {to: ["s3://bucket/p"], encrypt_to: [%s], %s}
%svolumes: {data: {}, more: {}}
x-supervisor:
  backup: {s3: {endpoint: %q, credentials_file: %s}, age_identity_file: %s}
`, a.db, dbtest.PostgresImage(a.t), a.server, dbPassword, a.recipient, keys, a.more, a.s3, filepath.Join(a.Dir, "s3"), filepath.Join(a.Dir, "age.key"))))
	if err != nil {
		a.t.Fatal(err)
	}
}

func (a *archived) trySQL(service, statement string) (string, error) {
	for _, i := range a.instances() {
		if i.Service == service && i.Phase == state.Ready {
			return rig.Docker(a.ctx, "exec", i.Container, "psql", "-qAtU", "boss", "shop", "-c", statement)
		}
	}
	return "", fmt.Errorf("%s is not ready", service)
}

func (a *archived) sql(statement string) string {
	a.t.Helper()
	out, err := a.trySQL(a.db, statement)
	if err != nil {
		a.t.Fatal(err)
	}
	return out
}

// result waits until the database is ready and returns the result of a query.
func (a *archived) result(service, query string) (out string) {
	a.t.Helper()
	a.eventually(service+" responds", func() string {
		if _, err := a.trySQL(service, "SELECT 1"); err != nil {
			return err.Error()
		}
		return ""
	})
	out, err := a.trySQL(service, query)
	if err != nil {
		a.t.Fatal(err)
	}
	return out
}

func (a *archived) awaitSQL(query, want string) {
	a.t.Helper()
	a.eventually(query+" returns "+want, func() string {
		if got, err := a.trySQL(a.db, query); err != nil || got != want {
			time.Sleep(500 * time.Millisecond)
			return fmt.Sprintf("%q, %v", got, err)
		}
		return ""
	})
}

// nextSecond waits for the next whole second on the server's clock and returns it.
func (a *archived) nextSecond() string {
	a.t.Helper()
	return a.sql(`SELECT to_char(at AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS"Z"')
		FROM (SELECT date_trunc('second', now()) + '1 s' AS at) s, pg_sleep_until(at + '1 ms')`)
}

func (a *archived) await(what string, ok func(api.ContinuousBackup) bool) (b api.ContinuousBackup) {
	a.t.Helper()
	// An upload takes up to 45 seconds, and a failed task is retried after a minute.
	a.eventually(what, func() string {
		if s := a.backups(a.db).Services[0]; s.Continuous != nil {
			if b = *s.Continuous; s.Task == nil && ok(b) {
				return ""
			}
		}
		return fmt.Sprintf("%+v", b)
	}, wait.Within(slowTimer))
	return b
}

// awaitBase waits for a base backup from after the given time that can be restored.
func (a *archived) awaitBase(after time.Time) api.ContinuousBackup {
	a.t.Helper()
	return a.await("a base backup", func(b api.ContinuousBackup) bool { return b.LastBaseBackup.After(after) && b.Streaming })
}

func (a *archived) helpers() string {
	a.t.Helper()
	var all string
	for _, dir := range []string{"wal", "tunnels"} {
		out, err := rig.Docker(a.ctx, "ps", "-aq", "--filter", "label=io.supervisord.sidecar="+filepath.Join(a.Dir, "state", dir))
		if err != nil {
			a.t.Fatal(err)
		}
		all += out
	}
	return all
}

// TestPointInTimeRecovery restores a database to just before a DROP TABLE, twice in a row,
// and then turns continuous backup off.
func TestPointInTimeRecovery(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	a := newArchived(t, "ledger").start(t, "continuous: true, verify: never")
	a.sql("CREATE TABLE t (n int)")
	for round, restored := 1, (time.Time{}); round <= 2; round++ {
		a.awaitBase(restored)
		a.sql("INSERT INTO t SELECT generate_series(1, 1000)")
		at := a.nextSecond()
		a.sql("DROP TABLE t")
		restored = time.Now()
		a.runs(0, "the previous data is kept in volume", "backup", "restore", a.db, "--at", at, "--yes")
		if got := a.result(a.db, "SELECT count(*) FROM t"); got != strconv.Itoa(round*1000) {
			t.Fatalf("after restore %d, the table has %s rows", round, got)
		}
	}
	if out, err := rig.Docker(a.ctx, "volume", "ls", "-q", "--filter", "label=io.supervisord.cluster="+a.cluster()); err != nil || strings.Count(out, "_before_") != 2 {
		t.Errorf("the volumes are %q, %v; want two with previous data", out, err)
	}
	a.runs(0, "ledger can be restored to any time from", "status")
	a.runs(5, "its continuous backup covers the time from", "backup", "restore", a.db, "--at", "2020-01-01T00:00:00Z", "--yes")
	a.runs(2, "expected a time with its zone", "backup", "restore", a.db, "--at", "2020-01-01 00:00:00", "--yes")

	const traces = `SELECT (SELECT count(*) FROM pg_replication_slots), (SELECT count(*) FROM pg_roles WHERE rolname LIKE 'supervisord%'),
		current_setting('max_slot_wal_keep_size') = '-1', current_setting('restore_command')`
	a.awaitSQL(traces, "1|1|f|")
	a.configure("verify: never")
	a.awaitSQL(traces, "0|0|t|")
	a.eventually("the receiver and its tunnel are removed", a.helpers)
}
