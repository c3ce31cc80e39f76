package e2e_test

import (
	"cmp"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// The test runs the statement that the rejection prints.
func TestChangedPasswordWaitsForItsStatement(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	binary, _ := build(t)
	const mariadb = "mariadb -uroot -e"
	for _, c := range []struct{ name, image, directory, environment, client string }{
		{"postgres", dbtest.PostgresImage(t), "/var/lib/postgresql/data", "POSTGRES_PASSWORD: %s", "psql -U postgres -c"},
		{"root", dbtest.MariaDBImage(t), "/var/lib/mysql", "MYSQL_DATABASE: shop, MYSQL_ROOT_PASSWORD: %s", mariadb},
		{"user", dbtest.MariaDBImage(t), "/var/lib/mysql", "MYSQL_DATABASE: shop, MYSQL_ROOT_PASSWORD: old-horse, MARIADB_USER: shop, MARIADB_PASSWORD: %s", mariadb},
	} {
		t.Run(c.name, func(t *testing.T) {
			s, name, data := newSite(t, binary, "1s"), "rotated-"+c.name, filepath.Join(t.TempDir(), "data")
			file := func(password string) string {
				return fmt.Sprintf(`services:
  %s:
    image: %s
    environment: {%s}
    volumes: ["%s:%s"]
    x-backup: {before_deploy: true, verify: never, to: [%s]}
    deploy: {update_config: {monitor: 10ms}}
`, name, c.image, fmt.Sprintf(c.environment, password), data, c.directory, filepath.Join(s.Dir, "backups"))
			}
			if err := cmp.Or(s.WriteCompose(file("old-horse")), s.Start(s.ctx)); err != nil {
				t.Fatal(err)
			}
			s.event(state.EventReleaseHealthy, "revision 1")

			out, code := s.command(file("new-horse"), "deploy", "-f", "-")
			statement := regexp.MustCompile(`ALTER [^;]*;`).FindString(out)
			if code != 4 || statement == "" || !strings.Contains(out, "the server rejects") {
				t.Fatalf("the deploy ended with %d:\n%s", code, out)
			}
			if strings.Contains(out, "horse") {
				t.Errorf("invariant: the output has a password:\n%s", out)
			}
			_, err := rig.Docker(s.ctx, "exec", "-e", "MYSQL_PWD=old-horse", s.soleInstance(name, state.Ready).Container,
				"sh", "-c", c.client+` "$0"`, strings.ReplaceAll(statement, "NEW_PASSWORD", "new-horse"))
			if err != nil {
				t.Fatal(err)
			}
			s.deploys(file("new-horse"), 0, "revision 2 is healthy")
			s.event(state.EventBackupDone, "")
			if out, code := s.command("", "rollback"); code != 4 || !strings.Contains(out, "the server rejects") {
				t.Errorf("the rollback ended with %d:\n%s", code, out)
			}
		})
	}
}
