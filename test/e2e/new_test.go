package e2e_test

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// A project with its own nginx runs as new --from writes it. A file of the
// maximum size then deploys.
func TestConvertedProjectRuns(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	p := newProxied(t, "new")
	original := fmt.Sprintf(`services:
  %[2]s:
    image: %[1]s
    environment: {NAMED: %[2]s}
    ports: ["4000:4000"]
  %[3]s:
    image: %[1]s
    entrypoint: [/usr/sbin/nginx, -e, stderr]
    tmpfs: [/tmp]
    ports: ["80:8080"]
    volumes: [%[4]s, "./proxy.conf:/etc/nginx/nginx.conf:ro", "/etc/passwd:/etc/passwd:ro", "/etc/group:/etc/group:ro"]
    depends_on: [%[2]s]
`, p.image, p.web, p.proxy, hostTools)
	conf := strings.Replace(fmt.Sprintf(ownProxy, p.web), "access_log off;", "access_log off; client_max_body_size 20M;", 1)
	from := filepath.Join(p.Dir, "docker-compose.yml")
	for name, text := range map[string]string{from: original, filepath.Join(p.Dir, "proxy.conf"): conf} {
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if out, err := exec.CommandContext(p.ctx, p.Binary, "new", "--from", from, "-o", p.Compose()).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	text, err := os.ReadFile(p.Compose())
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Start(p.ctx); err != nil {
		t.Fatal(err)
	}
	url := "http://" + p.Public + "/"
	p.responds(url, func(string) bool { return true })

	// The ingress's default limit would reject this request.
	request, err := http.NewRequestWithContext(p.ctx, http.MethodPost, url, bytes.NewReader(make([]byte, 1<<20+1)))
	if err != nil {
		t.Fatal(err)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	if response.Body.Close(); response.StatusCode == http.StatusRequestEntityTooLarge {
		t.Errorf("an upload got %s", response.Status)
	}

	large := strings.Replace(string(text), "min: 1", "min: 2", 1) + "#"
	large += strings.Repeat("<", compose.MaxFileSize-len(large))
	p.eventually("deploy the largest file", func() string {
		out, code := p.command(large, "deploy", "-f", "-", "--detach")
		// On a busy machine, so large a commit can time out, and the hint is to try again.
		if code != 0 && !strings.Contains(out, "may not have been committed") {
			t.Fatalf("exit code %d: %s", code, out)
		} else if code != 0 {
			return out
		}
		return ""
	})
	seen := map[string]bool{}
	p.responds(url, func(instance string) bool {
		seen[instance] = true
		return len(seen) >= 2
	})
}
