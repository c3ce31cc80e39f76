package e2e_test

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// The second version's migration destroys a column, and a rollback with data brings every value back.
func TestMigrationIsBackedUpFirst(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	binary, _ := build(t)
	app := buildOrders(t)
	const always = "before_deploy: true, "
	for name, c := range map[string]struct {
		// keys are those of x-backup in each version.
		keys    [2]string
		stopped bool
	}{
		"by default":              {},
		"with a new key":          {keys: [2]string{"before_deploy: false, ", always}},
		"stopped":                 {stopped: true},
		"stopped, with every key": {keys: [2]string{always, always}, stopped: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := wayBackShop{orderShop: orderShop{engine: orderEngines()[0], app: app, storage: filepath.Join(t.TempDir(), "data"), host: "demo", rows: 100}}
			s.orderShop.engine.name = "migrated"
			s.orderShop.engine.migrations[1] = `"ALTER TABLE orders1 RENAME TO orders2; UPDATE items SET v = NULL"`
			s.site = newSite(t, binary, "1s")
			file := func(version int) string {
				return strings.Replace(s.orderShop.file(version), always, "verify: never, "+c.keys[version-1], 1)
			}
			if err := cmp.Or(s.WriteCompose(file(1)), s.Start(s.ctx)); err != nil {
				t.Fatal(err)
			}
			s.event(state.EventReleaseHealthy, "revision 1")
			s.backUp()
			s.query(`"INSERT INTO TABLE SELECT n, 'late' FROM generate_series(101, 150) n"`, "items")

			if c.stopped {
				s.runs(0, "", "down", "--yes")
			}
			next := filepath.Join(t.TempDir(), "compose.yml")
			if err := os.WriteFile(next, []byte(file(2)), 0o600); err != nil {
				t.Fatal(err)
			}
			s.runs(0, "revision 2 is healthy", "up", "-f", next)
			const values = `"SELECT count(v) FROM TABLE"`
			if got := s.query(values, "items"); got != "0" {
				t.Fatalf("the migration has left %s values", got)
			}
			s.runs(0, "revision 3 is healthy", "rollback", "--with-data", "--yes")
			if got := s.query(values, "items"); got != "150" {
				t.Errorf("invariant: %s of 150 values have come back", got)
			}
		})
	}
}

func TestFirstMigrationOfExistingDataIsBackedUpFirst(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	binary, _ := build(t)
	image, data := dbtest.PostgresImage(t), filepath.Join(t.TempDir(), "data")
	s := storageSite{newSite(t, binary, "1s")}
	mount := dbtest.ForPostgresImage(data + ":/var/lib/postgresql/data")
	earlier := s.docker("run", "-d", "--rm", "--network", "none", "-e", "POSTGRES_PASSWORD=secret", "-v", mount, image)
	s.eventually("the earlier database has a row", func() string {
		if _, err := rig.Docker(s.ctx, "exec", earlier, "psql", "-h", "127.0.0.1", "-U", "postgres", "-c", "CREATE TABLE t AS SELECT 1 n"); err != nil {
			return err.Error()
		}
		return ""
	})
	s.docker("stop", "-t", "300", earlier)

	keys := fmt.Sprintf("volumes: [%q]\n    x-backup: {to: [%s/backups], verify: never}", mount, s.Dir)
	file := "name: " + s.project() + "\nservices:\n" + postgresService("rows", image, "1", keys) + `  destroy:
    image: ` + image + `
    restart: "no"
    x-database: false
    command: [psql, -h, rows, -U, postgres, -c, DELETE FROM t]
    environment: {PGPASSWORD: secret}
    depends_on: [rows]
`
	if err := cmp.Or(s.WriteCompose(file), s.Start(s.ctx)); err != nil {
		t.Fatal(err)
	}
	s.event(state.EventReleaseHealthy, "")
	s.wantRows("rows", 0)
	all, err := s.Client.Backups(s.ctx, "rows")
	if err != nil || len(all.Backups) == 0 {
		t.Fatalf("invariant: the migration ran without a backup: %v", err)
	}
	s.run("", 1, []string{"lacks the active revision's migration"}, "backup", "restore", all.Backups[len(all.Backups)-1].ID, "--yes")
	s.wantRows("rows", 1)
}
