package upgrade_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/releases"
)

// deploySide deploys a side project whose site responds with version.
func (s *stack) deploySide(project, version string, flags ...string) {
	s.t.Helper()
	dir := s.t.TempDir()
	file := fmt.Sprintf(`services:
  web:
    image: %s
    environment: {INSTANCE: %s, WORK_MS: "1"}
    secrets: [key]
    deploy: {update_config: {monitor: 1s}}
    x-ingress: {hosts: ["${COMPOSE_PROJECT_NAME}.test"], port: 4000, drain: 1s, health: {path: /admin/monitoring/health, every: 30s, timeout: 25s}}
secrets: {key: {file: key.txt}}
`, s.image, version)
	must(s.t, os.WriteFile(filepath.Join(dir, "compose.yml"), []byte(file), 0o644))
	must(s.t, os.WriteFile(filepath.Join(dir, "key.txt"), []byte("key-of-"+project), 0o644))
	s.run(append([]string{"up", "--project", project, "-f", filepath.Join(dir, "compose.yml")}, flags...)...)
}

// sideServes checks that the first request to a side project gets a version.
func (s *stack) sideServes(project, version string) {
	s.t.Helper()
	body, _, err := s.get("http://"+project+".test/", &http.Transport{DialContext: dialer(s.Public)})
	if err != nil || !strings.Contains(body, `"`+version+`"`) {
		s.t.Errorf("%s responds with %s, %v; want %s", project, body, err, version)
	}
}

func TestUpgradeKeepsSideProjects(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	for _, release := range []string{releases.Format12, releases.Latest(t)} {
		t.Run(release, func(t *testing.T) { testSideProjects(t, release) })
	}
}

func testSideProjects(t *testing.T, release string) {
	current := currentBinary(t)
	s := newStack(t, releases.Binary(t, release))
	s.start()
	s.deploySide("up-staging", "v1")
	s.deploySide("up-staging", "v2")
	s.deploySide("up-preview", "v1", "--expire", "3d", "--idle", "10s")
	s.eventually("the preview sleeps", func() error {
		if s.docker("ps", "-q", "--filter", "label=io.supervisord.service=up-preview.web") != "" {
			return errors.New("it has a container")
		}
		return nil
	})
	before := s.containers("web", "up-staging.web")

	s.upgrade(current)
	s.sideServes("up-preview", "v1")
	s.sideServes("up-staging", "v2")
	if now := s.containers("web", "up-staging.web"); now != before {
		t.Errorf("the upgrade changed containers from\n%s\nto\n%s", before, now)
	}
	s.run("rollback", "--project", "up-staging")
	s.eventually("the rollback has replaced the instance", func() error {
		if n := len(s.containerIDs("up-staging.web")); n != 1 {
			return fmt.Errorf("%d containers run", n)
		}
		return nil
	})
	s.sideServes("up-staging", "v1")
	s.wantRevision(1)
}
