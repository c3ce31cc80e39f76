package e2e_test

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/supervisor/api"
	"github.com/supervisord/supervisord/supervisor/state"
)

func TestPreviewWithProjectToken(t *testing.T) {
	t.Parallel()
	l := newCheckout(t, map[string]string{
		"docker-compose.prod.yml": frontFile + "    image: localhost:1/PROJECT\n    build: .\n",
		"Dockerfile":              "FROM IMAGE\nCOPY code.txt /code.txt\n", "code.txt": "old code of PROJECT",
	})
	name := "pr-" + strings.ReplaceAll(l.address, ".", "-")
	front := state.Qualify(name, "front")
	t.Cleanup(func() {
		// The daemon removes the images in the background, so they may be gone.
		if tags, err := exec.Command("docker", "images", "-q", front).Output(); err != nil || len(tags) > 0 {
			untagAll(t, front)
		}
	})
	l.startDaemon()
	l.eventually("the host is registered", func() string {
		if hosts, err := l.Client.Hosts(l.ctx); err != nil || len(hosts.Hosts) == 0 {
			return "not yet"
		}
		return ""
	})
	token, err := api.Access{Client: l.Client}.CreateToken(l.ctx, api.CreateAccessToken{Name: "ci", Role: state.APIDeploy, Projects: "pr-*"})
	if err != nil {
		t.Fatal(err)
	}
	ci := func(succeeds bool, want string, args ...string) {
		t.Helper()
		cmd := exec.CommandContext(l.ctx, l.Binary, append([]string{"--url", "http://" + l.API, "--project", name}, args...)...)
		cmd.Dir, cmd.Env = l.dir, append(os.Environ(), "SUPERVISORD_TOKEN="+token.Token)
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
