package e2e_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// migrated returns a compose file whose backend waits for a migration. The
// image has only the backend, so it uses the host's shell.
func (s *site) migrated(image, environment, script string) string {
	_, keys := replicated()
	app := s.file(image, environment, keys+"    depends_on: {migrate: {condition: service_completed_successfully}}\n")
	return app + fmt.Sprintf(`  migrate:
    image: %s
    restart: "no"
    entrypoint: [/bin/sh, -c, %q]
    volumes: ["/bin:/bin:ro", "/lib:/lib:ro", "/lib64:/lib64:ro", "/usr:/usr:ro"]
`, image, script)
}

// TestAJobRunsBeforeTheApp covers a migration that succeeds, one that fails,
// and a daemon that is killed during one.
func TestAJobRunsBeforeTheApp(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	n, keys := replicated()
	s := start(t, keys)
	s.ready(n)
	_, image := build(t)
	file := func(work, script string) string { return s.migrated(image, "WORK_MS: "+strconv.Quote(work), script) }

	s.deploys(file("6", "echo tables are made"), 0, "revision 2 is healthy")
	s.serves(n, "WORK_MS=6")
	s.event(state.EventInstanceLog, "tables are made")
	if out, code := s.command("", "logs", "migrate"); code != 0 || !strings.Contains(out, "tables are made") {
		t.Errorf("logs ended with %d: %s", code, out)
	}

	s.deploys(file("7", "echo no such column; exit 3"), 1, "exit code 3")
	s.event(state.EventInstanceLog, "no such column")
	s.serves(n, "WORK_MS=6")

	// A started job is neither rerun nor forgotten.
	done := make(chan string, 1)
	go func() {
		out, _ := s.command(file("8", "echo begun; until [ -e /dev/shm/go ]; do sleep 0.2; done; echo ended"), "deploy", "-f", "-")
		done <- out
	}()
	s.event(state.EventSpecAccepted, "revision 5 is active")
	running := s.soleInstance("migrate", state.Ready)
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	s.onContainer("exec", running, "/bin/touch", "/dev/shm/go")
	if out := <-done; !strings.Contains(out, "revision 5 is healthy") {
		t.Errorf("the deploy during which the daemon was killed: %s", out)
	}
	s.serves(n, "WORK_MS=8")
	if out, _ := s.command("", "logs", "migrate"); strings.Count(out, "begun") != 1 || !strings.Contains(out, "ended") {
		t.Errorf("the migration said: %s", out)
	}
}
