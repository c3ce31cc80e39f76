package build_test

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/image"

	"github.com/supervisord/supervisord/internal/host/docker/build"
	"github.com/supervisord/supervisord/internal/host/docker/enginetest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

var kit enginetest.Kit

func TestMain(m *testing.M) { testenv.Main(m, kit.Close) }

// recipe is a Dockerfile in which every step requires BuildKit.
const recipe = `FROM %s AS base
COPY --chmod=0751 wanted /wanted
RUN --mount=type=secret,id=token,required=true ["/server", "copy", "/run/secrets/token", "/token"]
RUN --mount=type=cache,target=/cache ["/server", "copy", "/token", "/cache/kept"]

FROM base AS unused
RUN ["/server", "exit", "1"]

FROM base
ARG WHO
LABEL who=$WHO
`

func TestBuildSupportsBuildKitFeatures(t *testing.T) {
	e := kit.New(t)
	dir := t.TempDir()
	for name, text := range map[string]string{
		"src/wanted": "yes", "src/ignored": "no", "src/.dockerignore": "*\n", "web.Dockerfile.dockerignore": "*\n!wanted\n", "token": "secret", "web.Dockerfile": fmt.Sprintf(recipe, e.Image),
	} {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	var mu sync.Mutex
	var told []string
	tag := enginetest.Name("built") + ":1"
	o := build.Options{
		Context: filepath.Join(dir, "src"), Dockerfile: "../web.Dockerfile", Tags: []string{tag},
		Args: map[string]string{"WHO": "web"}, Secrets: map[string]string{"token": filepath.Join(dir, "token")},
		Tell: func(line string) { mu.Lock(); defer mu.Unlock(); told = append(told, line) },
		// A secret is no part of the cache key, so an earlier run would supply its own.
		NoCache: true,
	}
	id, err := build.Image(t.Context(), "", o)
	if err != nil {
		t.Fatalf("%v\n%s", err, strings.Join(told, "\n"))
	}
	t.Cleanup(func() {
		if _, err := e.Docker.ImageRemove(context.WithoutCancel(t.Context()), tag, image.RemoveOptions{PruneChildren: true}); err != nil {
			t.Error(err)
		}
	})
	made, err := e.Docker.ImageInspect(t.Context(), id)
	if err != nil || made.Config.Labels["who"] != "web" {
		t.Fatalf("%v: %v", made.Config, err)
	}
	files := contents(t, e, id)
	if f := files["wanted"]; f.text != "yes" || f.mode != 0o751 {
		t.Errorf("wanted is %+v", f)
	}
	if files["token"].text != "secret" {
		t.Errorf("the secret is %+v", files["token"])
	}
	for _, name := range []string{"ignored", "run/secrets/token", "cache/kept"} {
		if f, ok := files[name]; ok && f.text != "" {
			t.Errorf("the image has %s", name)
		}
	}
	if all := strings.Join(told, "\n"); !strings.Contains(all, "COPY --chmod=0751 wanted /wanted") || strings.Contains(all, "exit") {
		t.Errorf("it said:\n%s", all)
	}

	// A secret can come from a variable.
	fromVariable := o
	fromVariable.Tags = nil
	fromVariable.Secrets, fromVariable.SecretValues, fromVariable.NoCache = nil, map[string]string{"token": "value"}, true
	if id, err = build.Image(t.Context(), "", fromVariable); err != nil {
		t.Fatal(err)
	}
	if got := contents(t, e, id)["token"].text; got != "value" {
		t.Errorf("the secret from a variable is %q", got)
	}
	if _, err := e.Docker.ImageRemove(t.Context(), id, image.RemoveOptions{}); err != nil {
		t.Error(err)
	}

	// The error names an unreadable secret.
	o.Secrets["token"] = filepath.Join(dir, "nowhere")
	o.NoCache = true
	if _, err := build.Image(t.Context(), "", o); err == nil || !strings.Contains(err.Error(), "nowhere: no such file") {
		t.Errorf("a secret without its file: %v", err)
	}
	o = build.Options{Context: o.Context, Inline: "FROM scratch\nCOPY ignored /\n"}
	if _, err := build.Image(t.Context(), "", o); err == nil || !strings.Contains(err.Error(), "ignored") {
		t.Errorf("a file that is not sent: %v", err)
	}
}

func TestBuildFollowsALinkToTheDockerfile(t *testing.T) {
	e := kit.New(t)
	for _, target := range []string{"ignored.Dockerfile", "../outside.Dockerfile"} {
		dir := filepath.Join(t.TempDir(), "src")
		err := errors.Join(os.Mkdir(dir, 0o755), os.Symlink(target, filepath.Join(dir, "link")))
		for name, text := range map[string]string{
			target: "FROM " + e.Image + "\nCOPY . /src/\n", "link.dockerignore": "*\n!wanted\n", "wanted": target, "ignored": "no",
		} {
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
		}
		if err != nil {
			t.Fatal(err)
		}
		id, err := build.Image(t.Context(), "", build.Options{Context: dir, Dockerfile: "link"})
		if err != nil {
			t.Fatalf("%s: %v", target, err)
		}
		if files := contents(t, e, id); files["src/wanted"].text != target || files["src/ignored"].text != "" {
			t.Errorf("%s: wanted is %+v, and ignored is %+v", target, files["src/wanted"], files["src/ignored"])
		}
		if _, err := e.Docker.ImageRemove(t.Context(), id, image.RemoveOptions{}); err != nil {
			t.Error(err)
		}
	}
}

type file struct {
	text string
	mode int64
}

// contents returns the files of an image.
func contents(t *testing.T, e *enginetest.Env, id string) map[string]file {
	t.Helper()
	c, err := e.Docker.ContainerCreate(t.Context(), &container.Config{Image: id}, nil, nil, nil, "")
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := e.Docker.ContainerRemove(t.Context(), c.ID, container.RemoveOptions{}); err != nil {
			t.Error(err)
		}
	}()
	archive, err := e.Docker.ContainerExport(t.Context(), c.ID)
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	files := map[string]file{}
	for in := tar.NewReader(archive); ; {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		if err != nil {
			t.Fatal(err)
		}
		text := []byte(nil)
		if h.Size < 1<<10 {
			if text, err = io.ReadAll(in); err != nil {
				t.Fatal(err)
			}
		}
		files[h.Name] = file{string(text), h.Mode & 0o777}
	}
}
