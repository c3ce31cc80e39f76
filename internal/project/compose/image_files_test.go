package compose_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/state"
)

func parseFiles(t *testing.T, entries string, side compose.Side) (string, error) {
	text := "services: {web: {image: web, x-ingress: {hosts: [web.test], port: 80, files: " + entries + "}}}"
	p, err := compose.Parse(t.Context(), "compose.yml", []byte(text), compose.Options{Dir: "/srv", FS: fstest.MapFS{}, Side: side})
	if err != nil {
		return "", err
	}
	var dirs []string
	for _, s := range p.Spec.Services {
		for _, f := range s.Ingress.Files {
			dirs = append(dirs, f.Dir+f.ImageDir)
		}
	}
	return strings.Join(dirs, " "), nil
}

func TestImageDirIsOneAbsoluteDirectory(t *testing.T) {
	for keys, want := range map[string]string{
		"image_dir: /app/dist/":        "/app/dist <nil>",
		"image_dir: dist":              "is not an absolute path",
		"image_dir: /":                 "files[0].image_dir",
		"image_dir: /dist, dir: /dist": "cannot be combined with dir",
		"max_age: 1h":                  "either dir or image_dir",
	} {
		if got := fmt.Sprintln(parseFiles(t, "[{path: /, "+keys+"}]", compose.Side{})); !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", keys, got, want)
		}
	}
}

func TestPreviewNeedsAGrantOnlyForTheHostsDirectories(t *testing.T) {
	const entries = "[{path: /a/, image_dir: /dist}, {path: /b/, dir: /media}]"
	for want, grants := range map[string][]string{"/dist": nil, "/dist /media": {"x-ingress.files"}} {
		side := compose.Side{Name: "pr-1", Preview: true, Declared: &state.Previews{Domain: "previews.test", Allow: grants}}
		if got, err := parseFiles(t, entries, side); got != want || err != nil {
			t.Errorf("with %v: got %q, %v", grants, got, err)
		}
	}
	if _, err := parseFiles(t, entries, compose.Side{Name: "staging", Restricted: true}); !strings.Contains(fmt.Sprint(err), "files[1].dir: not allowed") {
		t.Errorf("a project token gets %v", err)
	}
}
