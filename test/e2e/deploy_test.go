package e2e_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// command runs supervisord against the site's daemon.
func (s *site) command(stdin string, args ...string) (out string, code int) {
	s.t.Helper()
	binary, _ := build(s.t)
	cmd := exec.CommandContext(s.ctx, binary, append(args, "--socket", s.Socket())...)
	cmd.Stdin = strings.NewReader(stdin)
	text, err := cmd.CombinedOutput()
	if exit, failed := errors.AsType[*exec.ExitError](err); failed {
		return string(text), exit.ExitCode()
	}
	if err != nil {
		s.t.Fatal(err)
	}
	return string(text), 0
}

// deploys runs a deploy and checks its exit code and output.
func (s *site) deploys(file string, code int, says string, args ...string) {
	s.t.Helper()
	begin := time.Now()
	if file != "" {
		args = append(args, "-f", "-")
	}
	out, got := s.command(file, append([]string{"deploy"}, args...)...)
	s.t.Logf("deploy %v took %s:\n%s", args, time.Since(begin).Round(time.Millisecond), out)
	if got != code || !strings.Contains(out, says) {
		s.t.Errorf("it ended with %d, want %d and %q", got, code, says)
	}
}

// serves checks that all instances are ready and have the given environment.
func (s *site) serves(n int, environment string) {
	s.t.Helper()
	for _, i := range s.ready(n) {
		env, err := rig.Docker(s.ctx, "inspect", "-f", "{{.Config.Env}}", i.Name)
		if err != nil || !strings.Contains(env, environment) {
			s.t.Errorf("%s has %s (%v), want %s", i.Name, env, err, environment)
		}
	}
}

const rolling = `    deploy: {replicas: 6, resources: {limits: {cpus: "0.2", memory: 64M}}, update_config: {monitor: 1s}}
`

// replicated returns the number of instances and the keys of a service that is rolled out
// many times. Starting containers takes most of the end-to-end tests' CPU time, so only the
// full tier uses six.
func replicated() (n int, keys string) {
	if testenv.IsFull() {
		return 6, rolling
	}
	return 3, strings.Replace(rolling, "replicas: 6", "replicas: 3", 1)
}

// TestDeploysUnderLoad runs healthy, failing and interrupted releases, and
// checks that no request is lost.
func TestDeploysUnderLoad(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	n, keys := replicated()
	s := startNamed(t, "deployed", keys)
	s.ready(n)
	_, image := build(t)
	_, end := s.lightLoad(demo.LoadOptions{Open: true, Rate: 40, Fresh: 0.5})

	good := s.file(image, `WORK_MS: "6"`, keys)
	s.deploys(good, 0, "revision 2 is healthy")
	s.serves(n, "WORK_MS=6")
	s.deploys(good, 0, "is up to date")

	// This release exits immediately and logs the reason.
	s.deploys(s.file(image, `WORK_MS: "many"`, keys), 1, "revision 3 failed and was rolled back")
	s.serves(n, "WORK_MS=6")
	s.event(state.EventInstanceLog, "WORK_MS")
	if text, err := os.ReadFile(s.Compose()); err != nil || string(text) != good {
		t.Errorf("the file does not follow the way back: %v\n%s", err, text)
	}
	// This release runs but listens on the wrong port.
	s.deploys(s.file(image, `WORK_MS: "6", PORT: "5000"`, keys+"    x-deploy: {ready_within: 3s}\n"), 1, "not ready within 3s")
	s.serves(n, "WORK_MS=6")

	// Deploys that cannot work are rejected up front.
	s.deploys("services: {backend: {imaeg: x}}", 2, "imaeg")
	registry := httptest.NewServer(http.NotFoundHandler())
	defer registry.Close()
	s.deploys("", 4, "not every host has the images", "--image", "deployed="+registry.Listener.Addr().String()+"/nowhere:1")
	s.deploys("", 2, "has no services.frontend", "--image", "frontend=acme/frontend:1")
	s.deploys(strings.Replace(good, "memory: 64M", "memory: 4000G", 1), 4, "no capacity for the first new instance of deployed")

	// Deploy another image and roll back.
	other := strings.SplitN(image, ":", 2)[0] + ":other"
	if _, err := rig.Docker(s.ctx, "tag", image, other); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		// This also removes the tag that the revision pinned it with.
		if err := (demo.Image{}).Remove(context.WithoutCancel(s.ctx), other); err != nil {
			t.Error(err)
		}
	})
	s.deploys("", 0, "is healthy", "--image", "deployed="+other)
	if text, err := os.ReadFile(s.Compose()); err != nil || string(text) != strings.Replace(good, image, other, 1) {
		t.Errorf("the file does not follow the deploy: %v\n%s", err, text)
	}
	if out, code := s.command("", "rollback"); code != 0 || !strings.Contains(out, "is healthy") {
		t.Errorf("rollback ended with %d: %s", code, out)
	}
	s.serves(n, "WORK_MS=6")

	// Build an image as part of the deploy.
	dir := t.TempDir()
	recipe := "FROM " + image + "\nLABEL release=built\n"
	if err := os.WriteFile(filepath.Join(dir, "Dockerfile"), []byte(recipe), 0o644); err != nil {
		t.Fatal(err)
	}
	mine := strings.SplitN(image, ":", 2)[0] + ":mine"
	source := filepath.Join(dir, "f.yml")
	if err := os.WriteFile(source, []byte(strings.Replace(good, image, mine+"\n    build: "+dir, 1)), 0o644); err != nil {
		t.Fatal(err)
	}
	out, code := s.command("", "deploy", "--build", "-f", source)
	if code != 0 || !strings.Contains(out, "deployed | #1 ") || !strings.Contains(out, "revision 9 is healthy") {
		t.Errorf("deploy --build ended with %d: %s", code, out)
	}
	for _, i := range s.ready(n) {
		got, err := rig.Docker(s.ctx, "inspect", "-f", "{{.Config.Image}} {{.Config.Labels.release}}", i.Name)
		if err != nil || !strings.HasPrefix(got, mine+"-") || !strings.Contains(got, "built") {
			t.Errorf("%s runs %s (%v)", i.Name, got, err)
		}
		t.Cleanup(sync.OnceFunc(func() {
			for _, name := range []string{strings.Fields(got)[0], mine} {
				_, _ = rig.Docker(context.WithoutCancel(s.ctx), "rmi", "-f", name)
			}
		}))
	}

	// The daemon is killed during the deploy and resumes it.
	done := make(chan string, 1)
	go func() {
		out, code := s.command(s.file(image, `WORK_MS: "7"`, keys), "deploy", "-f", "-")
		if code != 0 {
			out = "it failed: " + out
		}
		done <- out
	}()
	s.event(state.EventSpecAccepted, "revision 10 is active")
	time.Sleep(700 * time.Millisecond)
	if err := s.Kill(); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	if out := <-done; !strings.Contains(out, "revision 10 is healthy") {
		t.Errorf("the deploy during which the daemon was killed: %s", out)
	}
	s.serves(n, "WORK_MS=7")
	out, _ = s.command("", "revisions")
	t.Logf("revisions:\n%s", out)
	lossless(t, end())
}
