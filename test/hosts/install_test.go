//go:build hosts

package hosts_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// release copies the package and its install.sh to a host, and returns the directory.
func release(s *scene, h *hosts.Host) string {
	s.Helper()
	deb := os.Getenv("SUPERVISORD_DEB")
	if deb == "" {
		testenv.Missing(s.T, "the package in SUPERVISORD_DEB, which make deb builds")
	}
	const dir = "/root/release"
	s.exec(h, "mkdir", "-p", dir)
	s.must(h.Copy(s.Context(), deb, dir+"/"+filepath.Base(deb), "644"))
	s.must(h.Copy(s.Context(), filepath.Join(filepath.Dir(deb), "install.sh"), dir+"/install.sh", "644"))
	return dir
}

// TestInstall goes from hosts with only Docker and nginx to an application on
// two of them, using the commands that install.sh and supervisord print.
func TestInstall(t *testing.T) {
	testenv.Full(t)
	s := boot(t, 2)
	s.loadBackend()
	first, second := s.Hosts[0], s.Hosts[1]
	from := release(s, first)
	release(s, second)

	// A package with the wrong checksum is not installed.
	out, err := first.Exec(t.Context(), "sh", "-c", "mkdir /root/other; for f in "+from+"/*.deb; do echo other > /root/other/${f##*/}; done; SUPERVISORD_FROM=/root/other sh "+from+"/install.sh 2>&1")
	if err == nil || !strings.Contains(out+err.Error(), "does not match the checksum") {
		t.Errorf("with another package it says %q, %v", out, err)
	}

	begin := time.Now()
	t.Log(s.exec(first, "env", "SUPERVISORD_FROM="+from, "sh", from+"/install.sh"))
	installed := time.Since(begin)
	s.exec(first, "supervisord", "new", "--image", image, "--port", "4000")
	t.Log(s.exec(first, "supervisord", "up"))
	if code := s.exec(first, "curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", "http://127.0.0.1/"); code != "200" {
		t.Errorf("the app answers %s", code)
	}
	t.Logf("installed after %s, and an app serves after %s, with three commands", installed.Round(time.Millisecond), time.Since(begin).Round(time.Millisecond))

	lines := strings.Split(strings.TrimSpace(s.exec(first, "supervisord", "init")), "\n")
	join := strings.Fields(lines[len(lines)-1])[1:]
	begin = time.Now()
	s.exec(second, append([]string{"env", "SUPERVISORD_FROM=" + from, "sh", from + "/install.sh"}, join...)...)
	s.eventually("the second host serves", time.Minute, func() string {
		code, err := second.Exec(t.Context(), "curl", "-s", "-o", "/dev/null", "-w", "%{http_code}", "http://127.0.0.1/")
		if err != nil || code != "200" {
			return code
		}
		return ""
	})
	t.Logf("the second host serves after %s, with one command", time.Since(begin).Round(time.Millisecond))
}
