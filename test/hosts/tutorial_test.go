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
	"github.com/supervisord/supervisord/internal/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

var (
	codeBlock   = regexp.MustCompile("(?ms)^```(\\w+)\n(.*?)^```$")
	joinCommand = regexp.MustCompile(`(?m)^supervisord join .*$`)
)

// TestTutorial follows docs/tutorial.md on three hosts. The first line of a block selects
// what happens: a YAML block is saved on h1 at the path that it names, and a shell block
// runs on the hosts that it names. A text block is the expected output of the previous block.
func TestTutorial(t *testing.T) {
	testenv.Full(t)
	page, err := os.ReadFile("../../docs/tutorial.md")
	if err != nil {
		t.Fatal(err)
	}
	s := tutorialHosts(t)
	var outputs []string
	join, compared := "", 0
	for _, block := range codeBlock.FindAllStringSubmatch(string(page), -1) {
		language, text := block[1], block[2]
		first, _, _ := strings.Cut(text, "\n")
		switch {
		case language == "yaml":
			s.must(s.Hosts[0].Write(t.Context(), strings.TrimPrefix(first, "# "), text))
		case language == "text":
			for _, out := range outputs {
				compared++
				if !strings.Contains(out, strings.TrimSpace(text)) {
					t.Fatalf("output = %q, want %q", out, text)
				}
			}
		case strings.HasPrefix(first, "# on "):
			outputs = runTutorialStep(s, strings.Fields(first), joinCommand.ReplaceAllLiteralString(text, join))
			if printed := joinCommand.FindString(strings.Join(outputs, "\n")); printed != "" {
				join = printed
			}
		case !strings.HasPrefix(first, "docker build "): // tutorialHosts has built the image.
			t.Fatalf("block names no host:\n%s", text)
		}
	}
	if join == "" || compared < 4 {
		t.Errorf("compared %d outputs and joined with %q, want at least 4 outputs and a join command", compared, join)
	}
}

// runTutorialStep runs script on the named hosts and returns each host's output. Like a
// reader, it lets the cluster settle before the next step.
func runTutorialStep(s *scene, names []string, script string) (outputs []string) {
	s.Helper()
	for _, h := range s.Hosts {
		if slices.Contains(names, h.Name) {
			out := s.exec(h, "sh", "-ec", "exec 2>&1\n"+script)
			s.Logf("%s\n%s", script, out)
			outputs = append(outputs, out)
		}
	}
	if len(outputs) == 0 {
		s.Fatalf("no such host: %v", names)
	}
	if _, err := s.Hosts[0].Exec(s.Context(), "systemctl", "is-active", "supervisord"); err == nil {
		s.eventually("web is ready", 10*time.Minute, func() string { return webSettled(s) })
	}
	return outputs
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

// tutorialHosts returns three hosts with supervisord installed. The first has the
// application's image and a stand-in for the official PostgreSQL image.
func tutorialHosts(t *testing.T) *scene {
	t.Helper()
	for _, name := range []string{"django", "psycopg2", "gunicorn"} {
		if _, err := os.Stat("/usr/lib/python3/dist-packages/" + name); err != nil {
			testenv.Missing(t, "python3-"+name)
		}
	}
	begin := time.Now()
	s := bootWith(t, 3, false)

	var stderr strings.Builder
	build := exec.CommandContext(t.Context(), "testdata/notes-image", "../../examples/notes")
	build.Stderr = &stderr
	notes, err := build.Output()
	if err != nil {
		t.Fatalf("build the application's image: %v: %s", err, stderr.String())
	}
	images := map[string]string{"notes:1": strings.TrimSpace(string(notes)), "postgres:15": dbtest.PostgresImage(t)}
	archive := filepath.Join(s.dir, "images.tar")
	s.command("docker", "save", "-o", archive, images["notes:1"], images["postgres:15"])
	s.must(s.Hosts[0].Load(t.Context(), archive))
	for name, source := range images {
		s.exec(s.Hosts[0], "docker", "tag", source, name)
	}
	s.installDaemon()
	t.Logf("the hosts are ready after %s", time.Since(begin).Round(time.Second))
	return s
}
