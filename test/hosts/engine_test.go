//go:build hosts

package hosts_test

import (
	"path"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/testenv"
	"github.com/supervisord/supervisord/supervisor/engine/enginetest"
)

// TestEngine runs the tests of the packages that use Docker on a test host, and
// thus against the Docker version of its suite.
func TestEngine(t *testing.T) {
	testenv.Full(t)
	s := boot(t, 1)
	h := s.Hosts[0]
	server := s.build(module+"supervisor/engine/enginetest/server", "server", "")
	s.must(h.Copy(t.Context(), server, "/root/server", "755"))
	// Limit the logs, because the first container may otherwise be created
	// twice.
	s.must(h.Write(t.Context(), "/etc/docker/daemon.json", `{"log-opts": {"max-size": "10m"}}`))
	s.exec(h, "systemctl", "restart", "docker")
	// Some tests read the valid compose files of another package.
	good := filepath.Join(s.dir, "good.tar")
	s.command("tar", "-C", "../..", "-cf", good, "supervisor/compose/testdata")
	s.must(h.Copy(t.Context(), good, "/root/good.tar", "644"))
	s.exec(h, "sh", "-ec", "mkdir -p /root/tmp /root/supervisor/engine/build; tar -C /root -xf /root/good.tar")
	for _, pkg := range []string{"supervisor/engine", "supervisor/engine/build"} {
		t.Run(path.Base(pkg), func(t *testing.T) {
			s := &scene{T: t, Fleet: s.Fleet, dir: s.dir}
			at := "/root/" + pkg + "/test"
			s.must(h.Copy(t.Context(), s.compile(module+pkg, path.Base(pkg)+".test", "test", "-trimpath", "-c"), at, "755"))
			out, err := h.Exec(t.Context(), "env", "-C", path.Dir(at), "TMPDIR=/root/tmp", enginetest.Server+"=/root/server", at, "-test.v")
			if err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
			t.Logf("%d passed, %d were skipped", strings.Count(out, "--- PASS"), strings.Count(out, "--- SKIP"))
		})
	}
}
