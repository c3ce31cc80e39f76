package e2e_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/supervisor/api"
)

// rowValue is in every row of the rehearsed database.
const rowValue = "private-row-value"

// rehearsedFile has a database, and a job that runs the scripts in its mount and in its image.
const rehearsedFile = `name: PROJECT
services:
  ledger:
    image: POSTGRES
    hostname: books
    command: [postgres, -c, fsync=off]
    environment: {POSTGRES_PASSWORD: ` + dbPassword + `, POSTGRES_DB: shop}
    volumes: ["data:/var/lib/postgresql/data", "sockets:/var/run/postgresql"]
    healthcheck: {test: [CMD, pg_isready, -h, 127.0.0.1, -U, postgres], interval: 1s, start_period: 5m}
    deploy: {update_config: {monitor: 10ms}}
    x-backup: {engine: postgres, verify: never, to: [BACKUPS]}
  amend:
    image: POSTGRES
    restart: "no"
    entrypoint: [sh, -ec, 'for f in /migrations/*.sh /built-in/*.sh; do [ ! -e $$f ] || . $$f; done']
    environment: {PGHOST: ledger, PGUSER: postgres, PGPASSWORD: ` + dbPassword + `, PGDATABASE: shop}
    volumes: ["./migrations:/migrations:ro", "data:/production:ro", "sockets:/sockets"]
    depends_on: {ledger: {condition: service_healthy}}
    x-deploy: {rehearsal: {}}
  till:
    image: CLIENT
    entrypoint: [sleep, infinity]
    stop_signal: SIGKILL
    depends_on: {amend: {condition: service_completed_successfully}}
    deploy: {update_config: {monitor: 10ms}}
volumes: {data: {}, sockets: {}}
`

// firstMigration can run repeatedly. It fails once the table obstacle exists.
const firstMigration = `sql() { psql -X -v ON_ERROR_STOP=1 -At "$@"; }
sql -c "CREATE TABLE IF NOT EXISTS orders AS SELECT n AS id, '` + rowValue + `' AS note, 0 AS legacy FROM generate_series(1, 1000) n"
[ -z "$(sql -c "SELECT to_regclass('obstacle')")" ]
`

// rehearsed is a checkout of rehearsedFile whose first revision is deployed and backed up.
type rehearsed struct {
	*laptop
	// text is the compose file of the first revision.
	text string
}

// startRehearsed deploys rehearsedFile after replacing pairs of old and new text.
func startRehearsed(t *testing.T, edits ...string) *rehearsed {
	t.Helper()
	r := &rehearsed{laptop: newCheckout(t, map[string]string{"migrations/1.sh": firstMigration})}
	r.environ = os.Environ()
	r.text = strings.NewReplacer(
		"PROJECT", r.project(), "POSTGRES\n", dbtest.PostgresImage(t)+"\n", "CLIENT", dbtest.Image(t), "BACKUPS", filepath.Join(r.Dir, "backups"),
	).Replace(strings.NewReplacer(edits...).Replace(rehearsedFile))
	r.edit()
	r.startDaemon()
	r.exits(0, "", "deploy", "-f", "docker-compose.prod.yml", "--detach")
	r.awaitHealthy(1)
	r.backUp()
	return r
}

// edit writes the first revision's file, with pairs of old and new text replaced.
func (r *rehearsed) edit(edits ...string) {
	r.t.Helper()
	r.save(r.dir, "docker-compose.prod.yml", strings.NewReplacer(edits...).Replace(r.text))
}

// propose adds a migration to the checkout, and sets the keys of x-deploy.rehearsal.
func (r *rehearsed) propose(limits, script string) {
	r.t.Helper()
	r.edit("rehearsal: {}", "rehearsal: {"+limits+"}")
	r.save(r.dir, "migrations/2.sh", script)
}

func (r *rehearsed) backUp() {
	r.t.Helper()
	r.awaitBackup("ledger")
}

// awaitBackup takes a backup, after the daemon's own first one if that is in progress.
func (s *site) awaitBackup(service string, args ...string) {
	s.t.Helper()
	s.eventually("back up "+service, func() string {
		out, code := s.command("", append([]string{"backup", "now", service}, args...)...)
		if code != 0 && strings.Contains(out, "is in progress") {
			return out
		}
		if code != 0 {
			s.t.Fatalf("backup now exited with %d: %s", code, out)
		}
		return ""
	})
}

// query runs a statement in production.
func (r *rehearsed) query(sql string) string {
	r.t.Helper()
	return r.docker("exec", r.container("ledger"), "psql", "-U", "postgres", "-Atc", sql, "shop")
}

// exits runs a command in the checkout, over the socket unless it has --url, and checks its exit code and output.
func (r *rehearsed) exits(code int, want string, args ...string) (stdout, all string) {
	r.t.Helper()
	if !slices.Contains(args, "--url") {
		args = append(args, "--socket", r.Socket())
	}
	var out, diagnostics bytes.Buffer
	cmd := exec.CommandContext(r.ctx, r.Binary, args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = r.dir, r.environ, &out, &diagnostics
	err := cmd.Run()
	if _, exited := errors.AsType[*exec.ExitError](err); err != nil && !exited {
		r.t.Fatal(err)
	}
	all = diagnostics.String() + out.String()
	r.t.Logf("%v:\n%s", args, all)
	if got := cmd.ProcessState.ExitCode(); got != code || !strings.Contains(all, want) {
		r.t.Errorf("%v exited with %d, want %d and %q", args, got, code, want)
	}
	if strings.Contains(all, dbPassword) {
		r.t.Errorf("invariant: %v shows the database's password", args)
	}
	return out.String(), all
}

// onlyJob parses a report that must have one database and one job.
func onlyJob(t testing.TB, text string) (api.MigrationDatabase, api.MigrationJob) {
	t.Helper()
	var report api.MigrationReport
	if err := json.Unmarshal([]byte(text), &report); err != nil || len(report.Databases) != 1 || len(report.Databases[0].Jobs) != 1 {
		t.Fatalf("want a report of one job, got %v:\n%s", err, text)
	}
	return report.Databases[0], report.Databases[0].Jobs[0]
}

// scratches returns the IDs of the cluster's temporary containers.
func (r *rehearsed) scratches() []string {
	r.t.Helper()
	status, err := r.Client.Status(r.ctx)
	if err != nil {
		r.t.Fatal(err)
	}
	return strings.Fields(r.docker("ps", "-aq", "--filter", "label=io.supervisord.scratch="+status.Cluster))
}

// hang starts a rehearsal whose job does not end. It returns the command, and a function that waits
// until the rehearsal's containers and volumes are gone.
func (r *rehearsed) hang() (command *running, awaitRemoval func()) {
	r.t.Helper()
	r.propose("", `echo hanging; sql -c "SELECT pg_sleep(3600)"`)
	command = r.background("", "deploy", "--rehearse", "-f", filepath.Join(r.dir, "docker-compose.prod.yml"))
	r.eventually("wait for the job's output", func() string {
		if command.waits(); !strings.Contains(command.output.String(), "amend | hanging") {
			return "the output is " + command.output.String()
		}
		return ""
	}, wait.Within(slowTimer)) // The copy gets only the CPU that parallel tests leave.
	containers := r.scratches()
	volumes := strings.Fields(r.docker(append([]string{"inspect", "-f", "{{range .Mounts}}{{.Name}} {{end}}"}, containers...)...))
	if len(containers) != 3 || len(volumes) == 0 {
		r.t.Fatalf("the rehearsal has the containers %v and the volumes %v, want a copy, a control and a job", containers, volumes)
	}
	return command, func() {
		r.t.Helper()
		r.eventually("wait for the removal of the copy", func() string {
			left := slices.DeleteFunc(strings.Fields(r.docker("volume", "ls", "-q")), func(v string) bool { return !slices.Contains(volumes, v) })
			if left = append(left, r.scratches()...); len(left) > 0 {
				return fmt.Sprint(left, " remain")
			}
			return ""
		})
	}
}
