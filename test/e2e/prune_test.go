package e2e_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestASleepingProjectSurvivesAPrune(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	binary, base := build(t)
	s := storageSite{startWith(t, binary, base, "", "1s")}
	registry := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(registry.Close)
	project := "prune-" + strings.ReplaceAll(s.address, ".", "-")
	// Docker is shared, so every prune is limited to this label.
	image, label, dir := registry.Listener.Addr().String()+"/"+project+":1", "test="+project, t.TempDir()
	recipe := filepath.Join(dir, "Dockerfile")
	if err := os.WriteFile(recipe, []byte("FROM "+base+"\nCOPY Dockerfile /layer\nVOLUME /anonymous\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	s.docker("build", "--quiet", "--label", label, "--tag", image, dir)
	file := fmt.Sprintf(`services:
  notes:
    image: %s
    volumes: ["named:/named"]
    deploy: {update_config: {monitor: 10ms}}
    x-deploy: {ready_within: 5m}
    x-ingress: {hosts: [prune.test], port: 4000, health: {path: /health}}
volumes: {named: {labels: [%s]}}
`, image, label)
	idle := func(after string) { s.deploys(file, 0, "", "--project", project, "--expire", "1h", "--idle", after) }
	idle("1h")
	service, paths := project+".notes", []string{"/named/note", "/anonymous/note"}
	container := func() string {
		return s.docker("ps", "-q", "--filter", "label=io.supervisord.service="+service)
	}
	for _, path := range paths {
		s.docker("cp", recipe, container()+":"+path)
	}
	volumes := strings.Fields(s.docker("inspect", "--format", "{{range .Mounts}}{{.Name}} {{end}}", container()))
	copies := func() int {
		indexes, err := filepath.Glob(filepath.Join(s.Dir, "state", "images", "*.json"))
		if err != nil {
			t.Fatal(err)
		}
		return len(indexes)
	}
	idle("2s")
	s.eventually("the project sleeps and its image is copied", func() string {
		if d, err := s.Client.Service(s.ctx, service); err != nil || d.State != api.ServiceAsleep || len(d.Instances) > 0 || copies() != 1 {
			return fmt.Sprintf("it is %s with %d instances and %d copies: %v", d.State, len(d.Instances), copies(), err)
		}
		return ""
	})

	for _, prune := range [][]string{{"container", "prune"}, {"volume", "prune"}, {"image", "prune", "--all"}} {
		s.docker(append(prune, "--force", "--filter", "label="+label)...)
	}
	// An anonymous volume has no label. A prune deletes the volumes that Docker lists as dangling.
	dangling := strings.Fields(s.docker("volume", "ls", "-q", "--filter", "dangling=true"))
	if len(volumes) != 2 || slices.ContainsFunc(volumes, func(v string) bool { return slices.Contains(dangling, v) }) {
		t.Errorf("a prune would delete one of %v", volumes)
	}
	if left := s.docker("images", "-q", "--filter", "label="+label); left != "" {
		t.Fatalf("the prune has left the image %s", left)
	}
	if status, body := s.ask("prune.test", "/"); status != http.StatusOK {
		t.Fatalf("the first request got %d: %s", status, body)
	}
	idle("1h")
	s.ask("prune.test", "/")
	for _, path := range paths {
		if archive := s.docker("cp", container()+":"+path, "-"); !strings.Contains(archive, "VOLUME /anonymous") {
			t.Errorf("%s has lost its contents", path)
		}
	}

	s.run("", 0, nil, "projects", "remove", project, "--volumes", "--yes")
	s.eventually("the volumes and the copy are deleted", func() string {
		for _, volume := range volumes {
			if _, err := rig.Docker(s.ctx, "volume", "inspect", volume); err == nil {
				return volume + " exists"
			}
		}
		if copies() > 0 {
			return "the copy exists"
		}
		return ""
	})
	s.docker("image", "prune", "--all", "--force", "--filter", "label="+label)
}
