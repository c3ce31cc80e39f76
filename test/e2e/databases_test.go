package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// watched checks that all databases report their activity, and that one's
// connections are attributed to the right client.
func (v *vault) watched() {
	v.t.Helper()
	// Another service's container holds three connections, and reconnects if
	// the database is replaced.
	const hold = `for i in 1 2 3; do
	for again in $(seq 100); do (echo "SELECT 1;"; sleep 60) | PGPASSWORD=` + dbPassword + ` psql -q -h pg -U boss shop; sleep 1; done >/dev/null 2>&1 &
done; wait`
	if _, err := rig.Docker(v.ctx, "exec", "-d", v.container("cache"), "sh", "-c", hold); err != nil {
		v.t.Fatal(err)
	}
	// Another test on this Docker daemon may have taken the name cache-1.
	var client string
	for _, i := range v.instances() {
		if i.Service == "cache" {
			client = i.Name
		}
	}
	v.eventually("the databases are watched", func() string {
		a, err := api.Data{Client: v.Client}.Databases(v.ctx)
		if err != nil {
			return err.Error()
		}
		if len(a.Databases) != 3 {
			return fmt.Sprintf("%d databases", len(a.Databases))
		}
		for _, d := range a.Databases {
			if d.Error != "" || d.Version == "" || d.Limit() < 90 || d.Size == 0 {
				return fmt.Sprintf("%+v", d)
			}
			if d.Name == "pg" && (len(d.Clients) == 0 || d.Clients[0].Instance != client || d.Clients[0].States["idle"] != 3) {
				return fmt.Sprintf("%+v", d.Clients)
			}
		}
		return ""
	})
	if out := v.runs(0, client, "databases"); strings.Contains(out, dbPassword) {
		v.t.Errorf("the password is shown:\n%s", out)
	}
	v.runs(0, "CONNECTIONS", "status")
}

// strained is a database with a low connection limit, whose problems are raised
// after one second.
const strained = `services:
  outage-pg:
    image: IMAGE
    command: [postgres, -c, fsync=off, -c, max_connections=12]
    environment: {POSTGRES_USER: boss, POSTGRES_DB: shop, POSTGRES_PASSWORD: secret}
    volumes: ["outage-pg:/data"]
    x-database: {engine: postgres}
    x-backup: {engine: postgres, verify: never, to: [DIR/backups]}
  outage-job:
    image: JOB
    x-schedule: "0 0 29 2 *"
volumes: {outage-pg: {}}
x-supervisor:
  alerts: {database_connections: {for: 1s}, image_missing: {for: 1s}}
  notify: {receivers: {hook: {type: webhook, url: "HOOKS/hook", events: [problems]}}}
`

// The outages are an oversized connection pool, a failing backup and a removed
// image. All three are then resolved.
func TestAlertsForDatabaseOutagesAreSentOnce(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	box := &inbox{got: map[string][]string{}}
	binary, backend := build(t)
	v := &vault{site: newSite(t, binary, "1s")}
	docker := func(args ...string) string {
		out, err := rig.Docker(v.ctx, args...)
		if err != nil {
			t.Fatal(err)
		}
		return strings.TrimSpace(out)
	}
	const name = "127.0.0.1:1/supervisord-test-outage"
	// Docker keeps the image of a running container, so only a job's own image can go missing.
	dir := t.TempDir()
	testenv.WriteFiles(t, dir, map[string]string{"Dockerfile": "FROM " + backend + "\nENV JOB=outage\n"})
	docker("build", "-q", "-t", name+":1", dir)
	id := docker("images", "-q", name+":1")
	t.Cleanup(func() { _, _ = rig.Docker(context.WithoutCancel(v.ctx), "rmi", "-f", id) })
	values := strings.NewReplacer("IMAGE", dbtest.Image(t), "JOB", name+":1", "DIR", v.Dir, "HOOKS", box.webhooks(t))
	if err := v.WriteCompose(values.Replace(strained)); err != nil {
		t.Fatal(err)
	}
	if err := v.Start(v.ctx); err != nil {
		t.Fatal(err)
	}
	v.ready(1)

	const query = `PGPASSWORD=secret psql -qU boss shop -c`
	docker("exec", "-d", v.container("outage-pg"), "sh", "-c", `for n in 1 2 3 4 5 6 7 8; do `+query+` "SELECT pg_sleep(3600)" & done; wait`)
	backups := filepath.Join(v.Dir, "backups")
	if err := errors.Join(os.RemoveAll(backups), os.WriteFile(backups, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	if out, code := v.command("", "backup", "now", "outage-pg"); code == 0 {
		t.Errorf("a backup into a file succeeds: %s", out)
	}
	archive := filepath.Join(dir, "job.tar")
	docker("save", "-o", archive, name)
	docker("rmi", "-f", id)
	all := []string{"database_connections database outage-pg", "backup_failed backups of outage-pg", "image_missing image " + name + ":1"}
	v.awaitRaised(all)

	v.sh("outage-pg", query+` "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query LIKE 'SELECT pg_sleep%'"`)
	if err := os.Remove(backups); err != nil {
		t.Fatal(err)
	}
	v.eventually("wait for the daemon's own backup to end", func() string {
		out, code := v.command("", "backup", "now", "outage-pg")
		if code != 0 && strings.Contains(out, "is in progress") {
			return out
		}
		if code != 0 {
			t.Errorf("a backup ends with %d: %s", code, out)
		}
		return ""
	})
	docker("load", "-i", archive)
	v.clears(box, all)
}
