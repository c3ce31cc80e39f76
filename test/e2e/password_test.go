package e2e_test

import (
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// buildAppWithPsql returns an image with the test application and PostgreSQL's client.
func buildAppWithPsql(t *testing.T) string {
	t.Helper()
	dir, image := t.TempDir(), "supervisord-test-psql-"+strings.ToLower(rand.Text()[:12])
	recipe := fmt.Sprintf("FROM %s\nCOPY --from=%s /app /app\nENTRYPOINT [\"/app\"]\n", dbtest.Image(t), buildApp(t))
	if err := os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte(recipe), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := rig.Docker(t.Context(), "build", "--quiet", "--tag", image, dir); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { removeImages(t, image) })
	return image
}

// The statements come from the manual, so that the documented recipe is the tested one.
func TestPasswordRotation(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	build(t)
	page, err := os.ReadFile("../../docs/data/databases.md")
	steps := regexp.MustCompile("(?s)```sql(.*?)```").FindAllStringSubmatch(string(page), -1)
	if err != nil || len(steps) != 2 {
		t.Fatalf("found %d SQL blocks: %v", len(steps), err)
	}
	database, app := dbtest.PostgresImage(t), buildAppWithPsql(t)
	s := startStorageSite(t, func(project string) string {
		return "name: " + project + "\nservices:\n" + postgresService("db", database, "1", "") + `  web:
    image: ` + app + `
    environment: {DATABASE_URL: "postgres://${APP_USER:-app}:${APP_PASSWORD:-old-password}@db/postgres"}
    tmpfs: [/data]
    deploy: {replicas: 2, update_config: {monitor: 10ms}}
    x-ingress: {hosts: [_], port: 4000, health: {path: /up, every: 1s}}
`
	})
	s.sql("db", "CREATE ROLE app LOGIN PASSWORD 'old-password'; CREATE TABLE logins (name text, acts_as text); ALTER TABLE logins OWNER TO app")
	container := s.container("db")
	served := func(role string) {
		s.sql("db", "DELETE FROM logins")
		s.eventually("requests log in as "+role, func() string {
			if s.sql("db", "SELECT count(*) >= 5 FROM logins WHERE acts_as = 'app' AND name = '"+role+"'") != "t" {
				return "too few rows"
			}
			return ""
		})
	}
	_, end := s.loadPath("/insert", demo.LoadOptions{Open: true, Rate: 3, Timeout: time.Minute})
	served("app")

	s.sql("db", strings.ReplaceAll(steps[0][1], "NEW_PASSWORD", "new-password"))
	if err := os.WriteFile(filepath.Join(s.Dir, ".env"), []byte("APP_USER=app_2\nAPP_PASSWORD=new-password\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	migratedSite{storageSite: s}.healthy(2)
	s.sql("db", steps[1][1])
	served("app_2")

	lossless(t, end())
	if s.container("db") != container {
		t.Error("the database was replaced")
	}
	_, err = rig.Docker(s.ctx, "exec", container, "psql", "-w", "-c", "SELECT 1", "postgres://app:old-password@db/postgres")
	if err == nil || !strings.Contains(err.Error(), "password authentication failed") {
		t.Errorf("a login with the old password: %v", err)
	}
}
