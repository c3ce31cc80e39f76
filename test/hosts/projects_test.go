//go:build hosts

package hosts_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/hosts"
	"github.com/supervisord/supervisord/test/internal/stacks"
)

// projectWait is the timeout for each step of the tests of projects.
const projectWait = 10 * time.Minute

// TestExampleProjects runs the three example stacks on one cluster, and one of them twice.
func TestExampleProjects(t *testing.T) {
	testenv.Full(t)
	s := bootWith(t, 2, false)
	s.installDaemon()
	first := s.Hosts[0]
	s.exec(s.Hosts[1], strings.Fields(s.exec(first, "supervisord", "init", "--token-hosts", "1"))...)
	images := s.loadExampleImages()

	for _, p := range []struct{ example, name, command string }{
		{"express", "express", "up"},
		{"express", "pr-1", "--project pr-1 up --expire 3d"},
		{"django", "django", "--project django up"},
		{"wordpress", "wordpress", "--project wordpress up"},
	} {
		dir, source := "/root/"+p.name, "../../examples/"+p.example
		text, err := os.ReadFile(source + "/docker-compose.prod.yml")
		s.must(err)
		file := strings.ReplaceAll(images.Replace(string(text)), p.example+".example.com", p.name+".example.com")
		s.must(first.Write(s.Context(), dir+"/docker-compose.prod.yml", file))
		s.must(first.Write(s.Context(), dir+"/.env", "DB_PASSWORD=password-of-"+p.name+"\nDB_ROOT_PASSWORD=root-of-"+p.name+"\n"))
		if p.example == "django" {
			s.must(first.Copy(s.Context(), source+"/nginx.conf", dir+"/nginx.conf", "644"))
		}
		began := time.Now()
		out := s.exec(first, "sh", "-ec", "cd "+dir+"; supervisord "+p.command+" 2>&1")
		t.Logf("%s runs after %s:\n%s", p.name, time.Since(began).Round(time.Second), out)
	}

	withNotes := []string{"express", "pr-1", "django"}
	const writes = 4
	for _, name := range withNotes {
		for n := range writes {
			s.visit(s.Hosts[n%2], name, "/", "--data", "text=note-of-"+name)
		}
	}
	hasOnlyNotesOf := func(name, writer string) {
		t.Helper()
		for n := range writes {
			page := s.visit(s.Hosts[n%2], name, "/")
			if strings.Count(page, "note-of-"+writer) != writes || strings.Count(page, "note-of-") != writes {
				t.Errorf("%s shows %s, want %d notes of %s", name, page, writes, writer)
			}
		}
	}
	for _, name := range withNotes {
		hasOnlyNotesOf(name, name)
	}
	// The installer responds with an error if it cannot reach its database.
	if page := s.visit(first, "wordpress", "/wp-admin/install.php?step=1"); !strings.Contains(page, "weblog_title") {
		t.Errorf("WordPress shows %s", page)
	}

	s.exec(first, "supervisord", "projects", "remove", "pr-1", "--yes")
	s.awaitNoTrace("pr-1")
	hasOnlyNotesOf("express", "express")
}

// loadExampleImages loads the images of the example stacks on all hosts, and returns the
// replacements for their names in the compose files.
func (s *scene) loadExampleImages() *strings.Replacer {
	example := func(name, base string) string {
		return stacks.Build(s.T, name+"-example", stacks.CopyDir(s.T, "../../examples/"+name), stacks.StandIn(s.T, base))
	}
	var pairs []string
	archive := filepath.Join(s.dir, "examples.tar")
	save := []string{"save", "-o", archive}
	for named, built := range map[string]string{
		"express-notes:1": example("express", "node"), "django-notes:1": example("django", "python"),
		"wordpress-site:1": example("wordpress", "wordpress"), "nginx:1.28": stacks.StandIn(s.T, "nginx"),
		"postgres:15": dbtest.PostgresImage(s.T), "redis:7": dbtest.RedisImage(s.T), "mariadb:10.11": dbtest.MariaDBImage(s.T),
	} {
		pairs, save = append(pairs, named, built), append(save, built)
	}
	s.command("docker", save...)
	s.onAll(func(ctx context.Context, h *hosts.Host) error { return h.Load(ctx, archive) })
	return strings.NewReplacer(pairs...)
}

// visit requests a page of NAME.example.com through a host's nginx, and fails unless that succeeds.
func (s *scene) visit(h *hosts.Host, name, path string, flags ...string) string {
	s.Helper()
	return s.exec(h, append([]string{"curl", "-sSf", "-H", "Host: " + name + ".example.com", "http://127.0.0.1" + path}, flags...)...)
}

// awaitNoTrace waits until no host has a project, container, network, volume or file whose name contains text.
// Only nginx's active configuration counts, because the previous one is retained until the next reload.
func (s *scene) awaitNoTrace(text string) {
	s.Helper()
	const list = `supervisord projects; docker ps -a --format '{{.Names}} {{.Labels}}'; docker network ls; docker volume ls
nginx -T 2>&1
find /etc/supervisord /var/lib/supervisord /etc/nginx /var/log/nginx /var/cache/nginx -not -path '*/supervisord.d/gen-*' 2>/dev/null || true`
	for _, h := range s.Hosts {
		s.eventually("nothing is left on "+h.Name, 3*time.Minute, func() (left string) {
			time.Sleep(time.Second)
			out, err := h.Exec(s.Context(), "sh", "-ec", list)
			if err != nil {
				return fmt.Sprint(out, err)
			}
			for line := range strings.Lines(out) {
				if strings.Contains(line, text) {
					left += line
				}
			}
			return left
		})
	}
}
