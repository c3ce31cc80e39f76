//go:build hosts

package hosts_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

var codeBlock = regexp.MustCompile("(?ms)^```(\\w+)\n(.*?)^```$")

// TestTutorial follows docs/start/tutorial.md from a laptop. A text block is the expected output of the previous block.
func TestTutorial(t *testing.T) {
	testenv.Full(t)
	page, err := os.ReadFile("../../docs/start/tutorial.md")
	if err != nil {
		t.Fatal(err)
	}
	l := tutorialLaptop(t)
	names := []string{"notes:1", l.repository + ":1"}
	for _, h := range l.Hosts {
		names = append(names, "http://"+h.Name, "http://"+h.IP)
	}
	var out string
	compared := 0
	for _, block := range codeBlock.FindAllStringSubmatch(strings.NewReplacer(names...).Replace(string(page)), -1) {
		switch text := block[2]; block[1] {
		case "yaml":
			l.write("docker-compose.prod.yml", text)
		case "text":
			if compared++; !strings.Contains(out, strings.TrimSpace(text)) {
				t.Fatalf("output = %q, want %q", out, text)
			}
			l.eventually("web is ready", 10*time.Minute, func() string { return webSettled(l.scene) })
		default:
			out = l.shell(text)
		}
	}
	if compared < len(l.Hosts) {
		t.Errorf("compared %d outputs, want one for each host", compared)
	}
	// A side project that is deployed without --build would get this image.
	l.eventually("the tag has followed the rollback", time.Minute, func() string {
		const instances = `docker ps -q -f label=io.supervisord.service=web | xargs -r docker inspect -f '{{.Image}}' || true`
		var tagged, running []string
		for _, h := range l.Hosts {
			tagged = append(tagged, strings.Fields(l.exec(h, "docker", "images", "-q", "--no-trunc", l.repository+":1"))...)
			running = append(running, strings.Fields(l.exec(h, "sh", "-ec", instances))...)
		}
		if len(tagged) == 0 || len(running) == 0 || len(slices.Compact(slices.Concat(tagged, running))) != 1 {
			return fmt.Sprintf("the tags name %s, and the instances run %s", tagged, running)
		}
		return ""
	})
}

// webSettled returns "" if the cluster has a leader and web has exactly its desired
// instances. Otherwise it returns the reason.
func webSettled(s *scene) string {
	time.Sleep(time.Second) // Each poll starts a process on the host.
	status, err := s.Hosts[0].Status(s.Context())
	if err != nil {
		return err.Error()
	}
	for _, service := range status.Services {
		if service.Name == "web" && status.Raft.Leader != "" && service.Desired > 0 && service.Phases == (api.Phases{Ready: service.Desired}) {
			return ""
		}
	}
	return fmt.Sprintf("%+v", status.Services)
}

// tutorialLaptop returns a laptop with the application. The base image and the official PostgreSQL image are
// built from this machine's packages.
func tutorialLaptop(t *testing.T) *laptop {
	t.Helper()
	for _, name := range []string{"django", "psycopg2", "gunicorn"} {
		if _, err := os.Stat("/usr/lib/python3/dist-packages/" + name); err != nil {
			testenv.Missing(t, "python3-"+name)
		}
	}
	l := newLaptop(bootWith(t, 3, false))

	var stderr strings.Builder
	build := exec.CommandContext(t.Context(), "testdata/notes-image", "../../examples/notes")
	build.Stderr = &stderr
	notes, err := build.Output()
	if err != nil {
		t.Fatalf("build the application's image: %v: %s", err, stderr.String())
	}
	l.must(os.CopyFS(l.project, os.DirFS("../../examples/notes")))
	l.write("Dockerfile", "FROM "+string(notes)+"COPY notes notes\n")
	postgres := dbtest.PostgresImage(t)
	archive := filepath.Join(l.dir, "postgres.tar")
	l.command("docker", "save", "-o", archive, postgres)
	l.must(l.Hosts[0].Load(t.Context(), archive))
	l.exec(l.Hosts[0], "docker", "tag", postgres, "postgres:15")
	return l
}
