package e2e_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// Only host a has the backup, and host b serves the requests.
func TestRehearsalOnAnotherHost(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	hosts, dir := startThree(t), t.TempDir()
	const placement = "placement: {constraints: [node.hostname == a]}"
	text := strings.NewReplacer(
		"PROJECT", filepath.Base(hosts["a"].Dir), "POSTGRES\n", dbtest.PostgresImage(t)+"\n", "CLIENT", dbtest.Image(t),
		"BACKUPS", filepath.Join(hosts["a"].Dir, "backups"), "deploy: {update", "deploy: {"+placement+", update",
		"    x-deploy:", "    deploy: {"+placement+"}\n    x-deploy:",
	).Replace(rehearsedFile)
	a := &rehearsed{&laptop{storageSite{hosts["a"]}, dir, os.Environ()}, text}
	b := &rehearsed{&laptop{storageSite{hosts["b"]}, dir, os.Environ()}, text}
	testenv.WriteFiles(t, dir, map[string]string{"docker-compose.prod.yml": text, "migrations/1.sh": firstMigration})
	a.exits(0, "", "deploy", "--detach")
	a.awaitHealthy(2)
	a.backUp()

	b.propose("", `sql -c "ALTER TABLE orders DROP legacy"`)
	report, _ := b.exits(0, "amend | ALTER TABLE", "deploy", "--rehearse", "--json")
	if db, job := onlyJob(t, report); db.Host != "a" || len(job.Removed) != 1 {
		t.Errorf("got %+v, want a dropped column on host a", db)
	}
	for _, killed := range []*rehearsed{b, a} {
		command, awaitRemoval := b.hang()
		if err := killed.Kill(); err != nil {
			t.Fatal(err)
		}
		if <-command.exited; command.cmd.ProcessState.Success() {
			t.Error("an interrupted rehearsal exited with 0")
		}
		killed.startDaemon()
		awaitRemoval()
	}
}

// The container of ledger stands in for an external database, which the job knows by its IP address.
func TestRehearsalOfExternalDatabase(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	r := startRehearsed(t)
	address := r.docker("inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", r.container("ledger"))
	credentials := filepath.Join(r.Dir, "pgpass")
	if err := os.WriteFile(credentials, []byte("*:*:*:*:"+dbPassword+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	r.text += `x-supervisor:
  databases:
    - name: billing
      engine: postgres
      address: "` + address + `:5432"
      backup:
        user: postgres
        database: shop
        credentials_file: ` + credentials + `
        verify_image: "` + dbtest.PostgresImage(t) + `"
        verify: never
        to: [` + filepath.Join(r.Dir, "external") + `]
`
	r.edit()
	r.exits(0, "revision 2", "deploy")
	r.awaitBackup("billing")

	r.edit("PGHOST: ledger", "PGHOST: "+address, "    depends_on: {ledger: {condition: service_healthy}}\n", "")
	r.save(r.dir, "migrations/2.sh", `sql -c "ALTER TABLE orders DROP legacy"`)
	report, _ := r.exits(0, "", "deploy", "--rehearse", "--json")
	if db, job := onlyJob(t, report); db.Service != "billing" || len(job.Removed) != 1 {
		t.Errorf("got %+v, want a dropped column in billing", db)
	}
	if got := r.query("SELECT count(legacy) FROM orders"); got != "1000" {
		t.Errorf("invariant: production has %s values in the column", got)
	}
}
