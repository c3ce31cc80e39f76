//go:build hosts

package hosts_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/hosts"
)

// remoteFile is the laptop's compose file. Its argument is the image's repository.
const remoteFile = `x-context: prod
secrets: {key: {file: ./key.txt}}
services:
  web:
    image: %s:1
    build: .
    environment: {GREETING: "${GREETING}"}
    secrets: [key]
    deploy: {mode: global, update_config: {parallelism: 0, monitor: 1s}}
    x-deploy: {ready_within: 10m}
    x-ingress: {hosts: [_], port: 4000, drain: 1s, health: {path: /admin/monitoring/health, timeout: 10s}}
`

const (
	remoteRecipe = "FROM scratch\nCOPY backend /backend\nCOPY code.txt /code.txt\nENTRYPOINT [\"/backend\"]\n"
	remoteWait   = 10 * time.Minute
	installHost  = "rm -f /etc/nginx/sites-enabled/default; /root/supervisord install"
)

// newProject returns a laptop with a project that has a .env file, a secret and an image to build.
func newProject(s *scene) *laptop {
	l := newLaptop(s)
	for name, text := range map[string]string{
		"docker-compose.prod.yml": fmt.Sprintf(remoteFile, l.repository), "Dockerfile": remoteRecipe,
		".env": "GREETING=hidden-hello\n", "key.txt": "hidden-key-1", "code.txt": "code-1",
	} {
		l.write(name, text)
	}
	return l
}

// awaitInstances waits until each host serves with one instance, whose variables and
// files contain all the wanted texts.
func (l *laptop) awaitInstances(on []*hosts.Host, want ...string) {
	l.Helper()
	const contents = `set -- $(docker ps --format '{{.ID}} {{.Image}}' | grep " $1:" | cut -d' ' -f1); [ $# = 1 ] || { echo "$# instances"; exit 1; }
docker inspect -f '{{.Config.Env}}' $1; for file in /code.txt /run/secrets/key; do docker cp $1:$file - | tar -xO; done`
	for _, h := range on {
		l.eventually(h.Name+" runs the release", remoteWait, func() string {
			out, err := h.Exec(l.Context(), "sh", "-ec", contents, "sh", l.repository)
			for _, text := range want {
				if err != nil || !strings.Contains(out, text) {
					return fmt.Sprintf("%q lacks %q: %v", out, text, err)
				}
			}
			if code := statusCode(h); code != http.StatusOK {
				return fmt.Sprint("status ", code)
			}
			return ""
		})
	}
}

// TestDeployOverSSH takes a bare host to a served application from a machine that is no
// host, as a user other than root, and then deploys a change of one line. A second host
// follows the README, and then joins the first.
func TestDeployOverSSH(t *testing.T) {
	testenv.CI(t)
	l := newProject(bootWith(t, 2, false))
	first := l.Hosts[:1]
	const url = "--url=ssh://deploy@h1"
	begin := time.Now()
	followFirstHints(l, url)
	installed := time.Since(begin)
	l.expect(0, "2 of 2 layers", url, "up", "--build")
	whole := l.sent.Swap(0)
	t.Logf("installed after %s and served after %s, with %d logins and %d bytes sent", installed, time.Since(begin), l.logins.Load(), whole)
	l.awaitInstances(first, "hidden-hello", "hidden-key-1", "code-1")

	l.write("code.txt", "code-2")
	begin = time.Now()
	l.expect(0, "1 of 2 layers", url, "up", "--build")
	t.Logf("a change of one line took %s, with %d bytes sent", time.Since(begin), l.sent.Load())
	l.awaitInstances(first, "code-2")
	checkOutputOverSSH(l, url)
	l.expect(0, "", url, "cp", "web:/code.txt", "copied.txt")
	if text, err := os.ReadFile(filepath.Join(l.project, "copied.txt")); err != nil || string(text) != "code-2" {
		t.Errorf("cp copied %q: %v", text, err)
	}
	l.expect(0, "web: changed", url, "revisions", "diff", "2", "1")

	l.expect(0, "revision 2 is up to date", url, "deploy", "--build", "--dry-run")
	l.write(".env", "GREETING=hidden-goodbye\n")
	l.write("key.txt", "hidden-key-2")
	out := l.expect(0, "replace 1", url, "deploy", "-f", "docker-compose.prod.yml", "--build", "--dry-run")
	if !strings.Contains(out, "changes GREETING") || !strings.Contains(out, "changes /run/secrets/key") || strings.Contains(out, "hidden-") {
		t.Errorf("the dry run printed:\n%s", out)
	}
	l.expect(5, "not found", url, "revisions", "show", "3")

	l.expect(3, "SUPERVISORD_SOCKET_GROUP", "--url=ssh://guest@h1", "status")
	l.write("staging.yml", strings.Replace(fmt.Sprintf(remoteFile, l.repository), "prod", "staging", 1))
	l.expect(4, "runs a file with x-context: prod", url, "up", "-f", "staging.yml")

	checkPreviewOverSSH(l, url)
	followReadme(l, l.Hosts[1])
	joinAfterStart(l, l.Hosts[1])
	l.awaitInstances(l.Hosts, "code-2")
}

// checkPreviewOverSSH builds a preview from the main project's directory, and removes it.
func checkPreviewOverSSH(l *laptop, url string) {
	l.Helper()
	l.write("preview.yml", "x-context: prod\nservices: {web: {image: "+l.repository+":1, build: ., x-deploy: {ready_within: 10m}}}")
	l.expect(0, "pr-1.web", url, "--project", "pr-1", "up", "-f", "preview.yml", "--build", "--expire", "1h")
	l.expect(0, "pr-1.web", url, "--project", "pr-1", "status")
	token := regexp.MustCompile(`svd_\S+`).FindString(l.expect(0, "svd_", url, "api-token", "create", "ci", "--role", "deploy", "--projects", "pr-*"))
	l.expect(0, "token ci", url, "--token", token, "whoami")
	l.expect(0, "pr-1 is removed", url, "--token", token, "projects", "remove", "pr-1", "--yes")
}

// TestRemoteCluster deploys to a cluster through a context, over connections that break,
// and follows a rotated secret through a deploy, a reboot and a new host.
func TestRemoteCluster(t *testing.T) {
	testenv.Full(t)
	l := newProject(bootWith(t, 4, false))
	three := l.Hosts[:3]
	begin := time.Now()
	l.onAll(func(ctx context.Context, h *hosts.Host) error {
		_, err := h.Exec(ctx, "sh", "-ec", installHost)
		return err
	})
	join := strings.Fields(l.exec(three[0], "supervisord", "init", "--token-hosts", "3"))
	l.exec(three[1], join...)
	l.exec(three[2], join...)
	l.expect(0, "context prod is cluster", "context", "create", "prod", "ssh://deploy@h1", "ssh://deploy@h2", "ssh://deploy@h3")
	l.expect(0, "using context prod", "up", "--build")
	t.Logf("three bare hosts serve after %s", time.Since(begin))
	l.awaitInstances(three, "hidden-hello", "hidden-key-1", "code-1")

	interruptDeploys(l)
	t.Logf("interrupted deploys are repeated after %s", time.Since(begin))

	l.must(three[1].Write(t.Context(), "/etc/supervisord/key.txt", "hidden-key-2"))
	l.awaitInstances(three, "hidden-key-2")
	l.write("code.txt", "code-4")
	l.command("docker", "build", "-q", "-t", l.repository+":4", l.project)
	l.expect(0, "to h3", "--url=ssh://deploy@h3", "deploy", "--image", "web="+l.repository+":4", "--upload")
	l.awaitInstances(three, "hidden-key-2", "code-4")
	t.Logf("a rotated secret survives a deploy after %s", time.Since(begin))

	l.eventually("three voters", remoteWait, l.voters(3))
	l.must(three[0].Kill(t.Context()))
	l.eventually("the context skips the dead host", remoteWait, func() string {
		if out, code := l.try("", nil, "--context", "prod", "revisions"); code != 0 || !strings.Contains(out, "warning: skipped ssh://deploy@h1") {
			return out
		}
		return ""
	})
	l.must(three[0].PowerOn(t.Context()))
	l.exec(l.Hosts[3], join...)
	l.awaitInstances(l.Hosts, "hidden-hello", "hidden-key-2", "code-4")
}

// interruptDeploys cuts the connection during an upload and during a rollout, and then
// kills the client. All attempts together must create one revision.
func interruptDeploys(l *laptop) {
	var large strings.Builder
	for large.Len() < 8<<20 {
		large.WriteString(rand.Text())
	}
	l.write("code.txt", "code-2"+large.String())
	l.cutAt.Store(l.sent.Load() + 1<<20)
	l.expect(3, "upload "+l.repository, "up", "--build")
	l.expect(5, "not found", "--context", "prod", "revisions", "show", "2")

	out, code := l.try("revision 2: ", func(*os.Process) { l.cut() }, "up", "--build")
	if code != 0 || !strings.Contains(out, "1 of 2 layers") || !strings.Contains(out, "revision 2 is healthy") {
		l.Fatalf("after a cut during the rollout, the exit code is %d:\n%s", code, out)
	}

	l.write("code.txt", "code-3")
	if out, _ := l.try("revision 3: ", func(p *os.Process) { _ = p.Kill() }, "up", "--build"); !strings.Contains(out, "revision 3: ") {
		l.Fatalf("the release did not start:\n%s", out)
	}
	l.expect(0, "revision 3 is ", "up", "--build")
	l.expect(5, "not found", "--context", "prod", "revisions", "show", "4")
	l.awaitInstances(l.Hosts[:3], "code-3")
}
