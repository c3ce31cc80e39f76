package deploy

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

func TestSideBuildSetsOnlyItsUniqueTag(t *testing.T) {
	testenv.CI(t)
	file := filepath.Join(t.TempDir(), "compose.yml")
	text := `services:
  Web_:
    image: supervisord-test-side:1
    build: {tags: ["supervisord-test-side:2"], dockerfile_inline: "FROM scratch\nLABEL test=side-build"}`
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	options := compose.Options{Side: compose.Side{Name: "test-side"}}
	images, err := buildAll(t.Context(), buildOptions{File: file, Options: options, Tell: func(string, string) {}})
	if err != nil {
		t.Fatal(err)
	}
	name := images["Web_"]
	tags, err := exec.Command("docker", "image", "inspect", "--format", "{{.RepoTags}}", name).Output()
	if err != nil || !strings.HasPrefix(name, "test-side.web:latest-") || string(tags) != "["+name+"]\n" {
		t.Errorf("%s has the tags %s: %v", name, tags, err)
	}
	if out, err := exec.Command("docker", "rmi", name).CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
