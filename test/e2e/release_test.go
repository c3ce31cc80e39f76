package e2e_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/host/docker/registrytest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// A renamed service loses no request, and a release that passes its health check but
// fails its clients is rolled back.
func TestReleasesAsClientsSeeThem(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	const keys = `    deploy: {replicas: 1, resources: {limits: {cpus: "0.2", memory: 64M}}, update_config: {monitor: 1s}}
`
	s := startNamed(t, "former", keys)
	s.event(state.EventReleaseHealthy, "revision 1")
	_, image := build(t)
	_, end := s.lightLoad(demo.LoadOptions{Open: true, Rate: 40, Fresh: 0.5})
	s.name = "judged"
	s.deploys(s.file(image, `WORK_MS: "6", START_DELAY: 2s`, keys), 0, "revision 2 is healthy")
	s.serves(1, "WORK_MS=6")
	lossless(t, end())

	// The monitor period is long, so that the verdict does not depend on the machine's speed.
	s.lightLoad(demo.LoadOptions{Open: true, Rate: 40, Fresh: 0.5})
	broken := s.file(image, `FAIL: "1"`, strings.Replace(keys, "monitor: 1s", "monitor: 5m", 1))
	s.deploys(broken, 1, "revision 3 failed and was rolled back: judged: ")
	// The verdicts by error rate, by avoidance and by route all count requests, and any may come first.
	s.event(state.EventReleaseFailed, " requests")
	s.serves(1, "WORK_MS=6")
}

// A release breaks a site and turns on a cache's append-only file, which rules out its rollback.
func TestBrokenSiteGoesBackWithoutItsCache(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	binary, image := build(t)
	s := newSite(t, binary, "1s")
	s.name = "guarded"
	file := func(environment, monitor, persistence string) string {
		keys := "    depends_on: [guarded-cache]\n    deploy: {update_config: {monitor: " + monitor + "}}"
		return s.file(image, environment, keys) + fmt.Sprintf(`  guarded-cache:
    image: %s
    command: [redis-server, --dir, /data, %s]
    volumes: [guarded:/data]
    x-database: {engine: redis}
    deploy: {update_config: {monitor: 1s}}
volumes: {guarded: {}}
`, dbtest.RedisImage(t), persistence)
	}
	if err := errors.Join(s.WriteCompose(file(`WORK_MS: "6"`, "1s", `--save, ""`)), s.Start(s.ctx)); err != nil {
		t.Fatal(err)
	}
	s.event(state.EventReleaseHealthy, "revision 1")
	old := s.soleInstance(s.name, state.Ready)
	s.lightLoad(demo.LoadOptions{Open: true, Rate: 40, Fresh: 0.5})
	s.deploys(file(`FAIL: "1"`, "5m", `--appendonly, "yes"`), 1, "guarded-cache was not rolled back: guarded-cache would lose the keys")
	s.awaitProblem(problems.RollbackPartial)
	s.eventually("only the old instance is left", func() string {
		for _, i := range s.instances() {
			if i.Service == s.name && (i.ID != old.ID || i.Phase != state.Ready) {
				return fmt.Sprintf("%s is %s", i.Name, i.Phase)
			}
		}
		return ""
	})
	_, end := s.lightLoad(demo.LoadOptions{Open: true, Rate: 40, Fresh: 0.5})
	lossless(t, end())
	cache := s.soleInstance("guarded-cache", state.Ready)
	if out, err := rig.Docker(s.ctx, "exec", cache.Container, "redis-cli", "CONFIG", "GET", "appendonly"); err != nil || !strings.Contains(out, "yes") {
		t.Errorf("the cache has the setting %q: %v", out, err)
	}
}

// removeRepository removes all tags of a repository when the test ends.
func removeRepository(t *testing.T, repository string) {
	t.Cleanup(func() {
		ctx := context.WithoutCancel(t.Context())
		ids, err := rig.Docker(ctx, "images", "-q", "--filter", "reference="+repository)
		if err == nil && ids != "" {
			_, err = rig.Docker(ctx, append([]string{"rmi", "-f"}, strings.Fields(ids)...)...)
		}
		if err != nil {
			t.Error(err)
		}
	})
}

// Covers an image's health check, a redirected check, a crashed instance's log and a tag
// that moves in its registry.
func TestImagesChecksAndLogsOfReleases(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, base := build(t)
	var current atomic.Pointer[registrytest.Registry]
	current.Store(registrytest.New(t))
	registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { current.Load().ServeHTTP(w, r) }))
	defer registry.Close()
	pushed, slow := registry.Listener.Addr().String()+"/pushed", "supervisord-rig-slow-"+strconv.Itoa(os.Getpid())
	removeRepository(t, pushed)
	removeRepository(t, slow)
	dir := t.TempDir()
	recipe := "FROM " + base + "\nHEALTHCHECK --start-period=10m --interval=10m CMD test -z \"$BROKEN\"\n"
	if err := os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte(recipe), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := rig.Docker(t.Context(), "build", "-q", "-t", slow, dir); err != nil {
		t.Fatal(err)
	}
	// The backend redirects a path that is not clean.
	file := `services:
  slow:
    image: ` + slow + `
    environment: {START_DELAY: 2s}
    volumes: ["/bin:/bin:ro", "/lib:/lib:ro", "/lib64:/lib64:ro", "/usr:/usr:ro"]
    deploy: {update_config: {monitor: 1s}}
    x-deploy: {ready_within: 1s}
    x-ingress: {hosts: [_], port: 4000, health: {path: //admin/monitoring/health}}
`
	s := newSite(t, binary, "1s")
	if err := s.WriteCompose(file); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	s.event(state.EventReleaseHealthy, "revision 1")
	s.event(state.EventCheckRedirected, "the health check of slow only gets a redirect")

	s.deploys(file+"  crashing: {image: \""+base+"\", restart: always, healthcheck: {test: [CMD, /none]}, environment: {WORK_MS: many}}\n", 1, "revision 2 failed")
	s.ready(1)
	if out, code := s.command("", "logs", "crashing"); code != 0 || !strings.Contains(out, "crashing-1 | ") || !strings.Contains(out, "WORK_MS") {
		t.Errorf("logs exited with %d: %s", code, out)
	}

	file += "  pushed: {image: \"" + pushed + ":1\", restart: always, pull_policy: always, deploy: {replicas: 0}}\n"
	s.deploys(file, 0, "revision 4 is healthy")
	s.deploys(file, 0, "revision 4 is up to date")
	current.Store(registrytest.New(t))
	s.deploys(file, 0, "revision 5: new definition of pushed")

	// A release that changes only the site is healthy once nginx serves it.
	s.deploys(strings.Replace(file, "port: 4000,", "port: 4000, max_body: 2M,", 1), 0, "revision 6 is healthy")

	// The site responds, but the image's check fails.
	broken := strings.Replace(file, "{START_DELAY: 2s}", "{BROKEN: x}\n    healthcheck: {start_period: 2s}", 1)
	s.deploys(broken, 1, "revision 7 failed")
}
