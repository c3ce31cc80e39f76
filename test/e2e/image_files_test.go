package e2e_test

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/browsertest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// bundle writes one build of testdata/spa to dist/assets, and returns its page.
func bundle(t *testing.T, name, dist string) string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), testenv.Tool(t, "esbuild"), "testdata/spa/main.js", "--bundle", "--splitting", "--format=esm",
		"--minify", "--entry-names=[name]-[hash]", `--define:BUILD="`+name+`"`, "--outdir="+filepath.Join(dist, "assets")).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	scripts, err := filepath.Glob(filepath.Join(dist, "assets", "main-*.js"))
	if err != nil || len(scripts) != 1 {
		t.Fatalf("the bundle has the entries %v, %v", scripts, err)
	}
	return `<!doctype html><link rel="icon" href="data:,"><main></main><script type="module" src="/assets/` + filepath.Base(scripts[0]) + `"></script>`
}

// bundledImage returns an image that serves one build of testdata/spa from /srv/dist. /srv/current links there.
func bundledImage(t *testing.T, name string) string {
	t.Helper()
	dir := t.TempDir()
	dist := filepath.Join(dir, "srv", "dist")
	page := bundle(t, name, dist)
	recipe := "FROM " + buildApp(t) + "\nCOPY srv /srv\nENV APPLICATION=/srv/dist\n"
	for file, text := range map[string]string{filepath.Join(dist, "index.html"): page, filepath.Join(dir, "Dockerfile"): recipe} {
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Symlink("/srv/dist", filepath.Join(dir, "srv", "current")); err != nil {
		t.Fatal(err)
	}
	image := "127.0.0.1:1/supervisord-test-spa:" + strings.ToLower(name+rand.Text()[:8])
	if _, err := rig.Docker(t.Context(), "build", "--quiet", "--tag", image, dir); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { removeImages(t, image) })
	return image
}

// visitDuring loads the site again and again while a command runs. A failed request fails the test.
func (s *site) visitDuring(tab *browsertest.Tab, stdin string, args ...string) (visits int) {
	s.t.Helper()
	command := s.background(stdin, args...)
	for ; !command.hasEnded(); visits++ {
		tab.Go(fmt.Sprintf("http://%s/cart/%d", s.Public, visits%3))
		tab.Shows("main", "first view of")
	}
	command.exits(0, "is healthy")
	return visits
}

// A tab stays open across two deploys and a rollback, and then loads parts that it has not seen.
func TestBundledApplicationKeepsItsFiles(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	binary, _ := build(t)
	images := map[string]string{"a": bundledImage(t, "a"), "b": bundledImage(t, "b"), "c": bundledImage(t, "c")}
	for name, keys := range map[string]string{
		"spa-assets": "deploy: {replicas: 2, update_config: {monitor: 1s}}\n    x-ingress: {hosts: [_], port: 4000, files: [{path: /assets/, image_dir: /srv/dist/assets}]}",
		"spa-static": "deploy: {replicas: 0}\n    x-ingress: {hosts: [_], port: 4000, files: [{path: /, image_dir: /srv/current, fallback: index.html}]}",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			file := func(build string) string {
				return fmt.Sprintf("services:\n  %s:\n    image: %s\n    %s\n", name, images[build], keys)
			}
			s := newSite(t, binary, "1s")
			s.name = name
			if err := s.WriteCompose(file("a")); err != nil {
				t.Fatal(err)
			}
			if err := s.Start(s.ctx); err != nil {
				t.Fatal(err)
			}
			s.event(state.EventReleaseHealthy, "revision 1")
			home := "http://" + s.Public + "/"
			old := browsertest.Open(t, home)
			old.Shows("main", "first view of a in a")
			visitor := old.NewTab(home)
			for n, step := range []struct {
				stdin, build, view string
				args               []string
			}{
				{file("b"), "b", "second", []string{"deploy", "-f", "-"}},
				{file("c"), "c", "third", []string{"deploy", "-f", "-"}},
				{"", "b", "fourth", []string{"rollback"}},
			} {
				t.Logf("%d visits during the change to %s", s.visitDuring(visitor, step.stdin, step.args...), step.build)
				visitor.Go(home)
				visitor.Shows("main", "first view of "+step.build)
				browsertest.Call[bool](old, "(n) => (window.openView(n), true)", n+1)
				old.Shows("main", step.view+" view of a in a")
			}

			for _, wrong := range []string{"/srv/typo", "/app"} {
				text := strings.NewReplacer("/srv/current", wrong, "/srv/dist/assets", wrong).Replace(file("c"))
				s.deploys(text, 1, "image_dir "+wrong+": the image has no such directory")
			}
			visitor.Go(home)
			visitor.Shows("main", "first view of b")
		})
	}
}
