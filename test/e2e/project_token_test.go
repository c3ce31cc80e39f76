package e2e_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/ingress/certs/certstest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestPreviewWithProjectToken(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	l := newCheckout(t, map[string]string{
		"docker-compose.prod.yml": frontFile + "    image: localhost:1/PROJECT\n    build: .\n",
		"Dockerfile":              "FROM IMAGE\nCOPY code.txt /code.txt\n", "code.txt": "old code of PROJECT",
	})
	name := "pr-" + strings.ReplaceAll(l.address, ".", "-")
	front := state.Qualify(name, "front")
	t.Cleanup(func() { untagBuilds(t, front) })
	l.startDaemon()
	token := l.previewToken()
	ci := func(succeeds bool, want string, args ...string) {
		t.Helper()
		cmd := exec.CommandContext(l.ctx, l.Binary, append([]string{"--url", "http://" + l.API, "--project", name}, args...)...)
		cmd.Dir, cmd.Env = l.dir, append(os.Environ(), "SUPERVISORD_TOKEN="+token)
		out, err := cmd.CombinedOutput()
		if t.Logf("%v:\n%s", args, out); (err == nil) != succeeds || !strings.Contains(string(out), want) {
			t.Fatalf("got %v, want success = %v and %q", err, succeeds, want)
		}
	}
	ci(true, "revision 1", "up", "--build", "--expire", "3d")
	l.save(l.dir, "code.txt", "new code of "+name)
	ci(true, "revision 2", "up", "--build", "--expire", "3d")
	ci(true, "revision 3", "rollback")
	ci(true, front, "status")
	ci(true, front, "status", "front")
	ci(true, front, "down", "--yes")
	ci(true, front, "start", "front")
	ci(false, "limited to the side projects", "exec", "front", "true")
	l.save(l.dir, "root.yml", "services: {front: {image: localhost:1/none, privileged: true}}")
	ci(false, "privileged", "up", "-f", "root.yml")
	ci(true, name, "projects", "remove", name, "--yes")
	if _, err := l.Client.InProject(name).Status(l.ctx); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("after the removal: got %v", err)
	}
	if err := l.Stop(); err != nil {
		t.Error(err)
	}
}

// TestPreviewWorkflowOfTheCIGuide runs the steps in docs/deploy/ci.md over the API.
func TestPreviewWorkflowOfTheCIGuide(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	guide, err := os.ReadFile("../../docs/deploy/ci.md")
	steps := regexp.MustCompile(`'closed'\n +run: (.*)`).FindAllSubmatch(guide, -1)
	if len(steps) != 2 {
		t.Fatalf("the guide has %d steps for pull requests, want 2: %v", len(steps), err)
	}
	deploy, remove := string(steps[0][1]), string(steps[1][1])
	cert, key := certstest.NewAuthority(t).Issue(t, "localhost")
	l := newCheckout(t, map[string]string{
		"docker-compose.prod.yml": frontFile + `    image: localhost:1/PROJECT
    build: .
    environment: [SECRET_KEY]
    x-deploy: {ready_within: 10m}
    x-ingress: {hosts: [shop.example.com], port: 4000, health: {path: /admin/monitoring/health}}
`,
		"Dockerfile": "FROM IMAGE\nCOPY code.txt /code.txt\n", "code.txt": "code of PROJECT",
		"main.yml": frontFile + "    image: IMAGE\nx-supervisor: {previews: {names: pr-*, domain: preview.example.com}}\n",
	})
	name := "pr-" + strings.ReplaceAll(l.address, ".", "-")
	front := state.Qualify(name, "front")
	t.Cleanup(func() { untagBuilds(t, front) })
	l.save(l.Dir, "api.pem", cert)
	l.save(l.Dir, "api.key", key)
	l.Flags = append(l.Flags, "--require-token", "--tls-cert", l.Dir+"/api.pem", "--tls-key", l.Dir+"/api.key")
	l.startDaemon()
	environ := append(os.Environ(), "CI=true", "PATH="+filepath.Dir(l.Binary)+":"+os.Getenv("PATH"),
		"SUPERVISORD_URL=https://"+strings.Replace(l.API, "127.0.0.1", "localhost", 1), "SUPERVISORD_CA="+l.Dir+"/api.pem",
		"SUPERVISORD_TOKEN="+l.previewToken(), "SUPERVISORD_PROJECT="+name,
		"SECRET_KEY=key-of-previews")
	run := func(script, want string) {
		t.Helper()
		cmd := exec.CommandContext(l.ctx, "sh", "-ec", script)
		cmd.Dir, cmd.Env = l.dir, environ
		out, err := cmd.CombinedOutput()
		if t.Logf("%s:\n%s", script, out); err != nil || !strings.Contains(string(out), want) {
			t.Fatalf("got %v, want %q", err, want)
		}
	}
	awaitRemoval := func() {
		t.Helper()
		l.eventually("the preview is gone", func() string {
			if _, err := l.Client.InProject(name).Status(l.ctx); !errors.Is(err, api.ErrNotFound) {
				return fmt.Sprint("its status: ", err)
			}
			return l.docker("ps", "-aq", "--filter", "label=io.supervisord.service="+front) + l.docker("images", "-q", front)
		})
	}
	run("env -u SUPERVISORD_URL -u SUPERVISORD_TOKEN -u SUPERVISORD_PROJECT supervisord up -f main.yml --socket "+l.Socket(), "healthy")
	run(deploy, "http://"+name+".preview.example.com")
	run(remove, name)
	awaitRemoval()
	// The pull request is reopened, and its preview expires before it is closed again.
	run(deploy, "revision 1")
	run("supervisord deploy --expire 1s --detach", "")
	awaitRemoval()
	run(remove, name)
}

// previewToken returns a token for the projects pr-*.
func (l *laptop) previewToken() string {
	l.t.Helper()
	l.eventually("the host is registered", func() string {
		if hosts, err := l.Client.Hosts(l.ctx); err != nil || len(hosts.Hosts) == 0 {
			return "not yet"
		}
		return ""
	})
	request := api.CreateAccessToken{Name: "ci", Role: state.APIDeploy, Projects: "pr-*"}
	token, err := api.Access{Client: l.Client}.CreateToken(l.ctx, request)
	if err != nil {
		l.t.Fatal(err)
	}
	return token.Token
}

// untagBuilds removes the builds of a side project's service, unless the daemon has done so.
func untagBuilds(t *testing.T, service string) {
	if tags, err := exec.Command("docker", "images", "-q", service).Output(); err != nil || len(tags) > 0 {
		untagAll(t, service)
	}
}
