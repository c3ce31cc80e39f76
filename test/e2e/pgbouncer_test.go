package e2e_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/stacks"
)

// pgBouncerRecipe returns the manual's compose file, with test images, a site and the database that the recipe assumes.
func pgBouncerRecipe(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("../../docs/data/databases.md")
	recipe := regexp.MustCompile("(?s)```yaml\nservices:\n(.*?)```").FindSubmatch(page)
	if err != nil || recipe == nil {
		t.Fatalf("found no compose file: %v", err)
	}
	services := regexp.MustCompile(`image: \S+/pgbouncer:\S+`).ReplaceAllLiteralString(string(recipe[1]), "image: "+stacks.StandIn(t, "pgbouncer"))
	services = strings.Replace(services, "acme/web:1", buildAppWithPsql(t)+"\n    tmpfs: [/data]\n    x-ingress: {hosts: [_], port: 4000, health: {path: /up}}", 1)
	// PostgreSQL reserves three connections for superusers, which leaves the 30 that the recipe states.
	database := strings.Replace(postgresService("db", dbtest.PostgresImage(t), "1", ""), "fsync=off", "fsync=off, -c, max_connections=33", 1)
	return "services:\n" + database + services
}

// The compose file comes from the manual, so that the documented recipe is the tested one.
func TestPgBouncerRecipe(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, _ := build(t)
	s := migratedSite{storageSite: storageSite{newSite(t, binary, "1s")}}
	const password, clients = "a-password-for-the-pool", 60
	rewriteFile(t, filepath.Join(s.Dir, ".env"), func(string) string { return "APP_PASSWORD=" + password + "\n" })
	file := "name: " + s.project() + "\n" + pgBouncerRecipe(t)
	edit := func(old, new string) {
		t.Helper()
		file = strings.Replace(file, old, new, 1)
		if err := s.WriteCompose(file); err != nil {
			t.Fatal(err)
		}
	}
	edit("", "")
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	s.event(state.EventReleaseHealthy, "")
	s.sql("db", "CREATE ROLE app LOGIN PASSWORD '"+password+"'")
	s.sql("db", "CREATE DATABASE app OWNER app")
	web := s.container("web")
	query := func(statement string) string {
		t.Helper()
		return s.docker("exec", web, "sh", "-c", `psql -w -Atc "$0" "$DATABASE_URL"`, statement)
	}
	query("CREATE TABLE logins (name text, acts_as text)")

	// Each client stays connected after its statement, so together they exceed max_connections.
	s.docker("exec", "-d", web, "sh", "-c", fmt.Sprintf(`n=0; while [ $((n += 1)) -le %d ]; do
		{ echo "INSERT INTO logins VALUES ('idle');"; sleep 3600; } | psql -w "$DATABASE_URL" &
	done; wait`, clients))
	s.eventually("every client has written", func() string {
		if n := query("SELECT count(*) FROM logins"); n != fmt.Sprint(clients) {
			return n + " rows"
		}
		return ""
	})

	_, end := s.loadPath("/insert", demo.LoadOptions{Open: true, Rate: 3})
	edit("max_client_conn = 500", "max_client_conn = 600")
	s.healthy(2)
	lossless(t, end())

	database := s.container("db")
	edit(`VERSION: "1"`, `VERSION: "2"`)
	s.healthy(3)
	if s.container("db") == database || s.container("web") != web {
		t.Error("the edit must replace the database, and not the application")
	}
	_, end = s.loadPath("/insert", demo.LoadOptions{Open: true, Rate: 3})
	lossless(t, end())

	for _, args := range [][]string{{"revisions", "show", "2", "--json"}, {"revisions", "diff", "1", "2"}, {"events"}} {
		if out, code := s.command("", args...); code != 0 || strings.Contains(out, password) {
			t.Errorf("invariant: %v exited with %d, or shows the password:\n%s", args, code, out)
		}
	}
}
