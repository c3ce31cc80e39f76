//go:build hosts

package hosts_test

import (
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/host/docker/enginetest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// TestEngine runs the tests of the packages that use Docker on a test host, and
// thus against the Docker version of its suite.
func TestEngine(t *testing.T) {
	testenv.Full(t)
	s := boot(t, 1)
	h := s.Hosts[0]
	server := s.build(module+"internal/host/docker/enginetest/server", "server", "")
	s.must(h.Copy(t.Context(), server, "/root/server", "755"))
	// Limit the logs, because the first container may otherwise be created
	// twice.
	s.exec(h, "sh", "-c", addDockerSetting(`"log-opts": {"max-size": "10m"}`))
	s.exec(h, "systemctl", "restart", "docker")
	// Some tests read the valid compose files of another package.
	good := filepath.Join(s.dir, "good.tar")
	s.command("tar", "-C", "../..", "-cf", good, "internal/project/compose/testdata")
	s.must(h.Copy(t.Context(), good, "/root/good.tar", "644"))
	s.exec(h, "sh", "-ec", "tar -C /root -xf /root/good.tar")
	s.testPackage("internal/host/docker", enginetest.Server+"=/root/server")
	s.testPackage("internal/host/docker/build", enginetest.Server+"=/root/server")
}

// TestNginx runs the tests that start nginx on a test host, and thus against the nginx version of its
// suite. The host has neither PHP nor uWSGI, which TestProtocols covers.
func TestNginx(t *testing.T) {
	testenv.Full(t)
	bootWith(t, 1, false).testPackage("lbconfig/nginx")
}

// testPackage runs the tests of a package on the first host, with additional variables.
func (s *scene) testPackage(pkg string, variables ...string) {
	s.Run(path.Base(pkg), func(t *testing.T) {
		s, h, dir := &scene{T: t, Fleet: s.Fleet, dir: s.dir}, s.Hosts[0], "/root/"+pkg
		s.exec(h, "mkdir", "-p", dir)
		s.must(h.Copy(t.Context(), s.compile(module+pkg, path.Base(pkg)+".test", "test", "-trimpath", "-c"), dir+"/test", "755"))
		// /tmp is mounted with noexec.
		out, err := h.Exec(t.Context(), slices.Concat([]string{"env", "-C", dir, "TMPDIR=/var/tmp"}, variables, []string{"./test", "-test.v"})...)
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		t.Logf("%d passed, %d were skipped", strings.Count(out, "--- PASS"), strings.Count(out, "--- SKIP"))
	})
}
