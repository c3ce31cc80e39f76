package commands

import (
	"bytes"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/server/apitest"
)

func TestRehearsalReportsAndExits(t *testing.T) {
	socket := serveLostHost(t, recoveringBackend{Backend: apitest.Example()})
	for _, k := range []struct {
		args           string
		code           int
		stdout, stderr string
	}{
		{
			"2", 0, "rehearsal: passed; nothing was changed",
			"db: restoring the newest backup, 50%\nmigrate: running the new revision's job\nmigrate | Applying",
		},
		{"2 --json", 0, `"restore_seconds": 12`, "Applying"},
		{"locks", 1, `db: PostgreSQL 18.1 (was 15.8) restored backup db-1 of 2026-03-01T03:00:00Z in 12.0s (1.0 GiB)
migrate succeeded after 4.2s; the database grew by 30.0 MiB
DATABASE  TABLE  READS BLOCKED  WRITES BLOCKED  ROWS LOCKED  REWRITTEN
app       notes  3.90s          3.90s           -            yes
column notes.text is renamed: old instances and a rollback fail if they use it
migrate exceeds x-deploy.rehearsal.max_lock (1s)
rehearsal: failed`, ""},
		{"locks --json", 1, `"key": "max_lock"`, ""},
		{"crashes", 1, "", "the temporary database stopped"},
		{"rejected", 4, "", "db has no dump"},
		{"2 --dry-run", 2, "", "cannot be combined"},
	} {
		var stdout, stderr bytes.Buffer
		args := strings.Fields("deploy --rehearse --image backend=acme/backend:" + k.args)
		code := Program{Args: args, Environ: []string{"SUPERVISORD_SOCKET=" + socket}, Stdout: &stdout, Stderr: &stderr}.Run(t.Context())
		if code != k.code || !strings.Contains(stdout.String(), k.stdout) || !strings.Contains(stderr.String(), k.stderr) {
			t.Errorf("%s exited with %d, want %d:\n%s\n%s", k.args, code, k.code, &stdout, &stderr)
		}
		if strings.Contains(stdout.String(), "Applying") {
			t.Errorf("%s: the report has the job's output", k.args)
		}
	}
}
