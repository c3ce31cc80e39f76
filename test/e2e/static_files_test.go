package e2e_test

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/demo/rig"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// filesImage returns an image that serves /srv/public, and has the given files in /srv. A text that starts
// with "->" is the target of a symbolic link.
func filesImage(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	files["../Dockerfile"] = "FROM " + buildApp(t) + "\nCOPY srv /srv\nENV APPLICATION=/srv/public CACHEABLE=1\n"
	for name, text := range files {
		file := filepath.Join(dir, "srv", name)
		err := os.MkdirAll(filepath.Dir(file), 0o755)
		if target, isLink := strings.CutPrefix(text, "->"); isLink {
			err = errors.Join(err, os.Symlink(target, file))
		} else {
			err = errors.Join(err, os.WriteFile(file, []byte(text), 0o644))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	image := "127.0.0.1:1/supervisord-test-files:" + strings.ToLower(rand.Text()[:8])
	if _, err := rig.Docker(t.Context(), "build", "--quiet", "--tag", image, dir); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { removeImages(t, image) })
	return image
}

// fetchFrom sends a GET for a hostname over HTTP, and returns the response and its body.
func (s *site) fetchFrom(host, path string) (*http.Response, string) {
	s.t.Helper()
	r, err := http.NewRequestWithContext(s.ctx, http.MethodGet, "http://"+s.Public+path, nil)
	if err != nil {
		s.t.Fatal(err)
	}
	r.Host = host
	response, err := (&http.Transport{DisableKeepAlives: true}).RoundTrip(r)
	if err != nil {
		s.t.Fatal(err)
	}
	body, err := io.ReadAll(response.Body)
	if err := errors.Join(err, response.Body.Close()); err != nil {
		s.t.Fatal(err)
	}
	return response, string(body)
}

// servesFiles checks the content of some paths.
func (s *site) servesFiles(when string, want map[string]string) {
	s.t.Helper()
	for path, text := range want {
		if response, body := s.fetchFrom("", path); response.StatusCode != http.StatusOK || body != text {
			s.t.Errorf("%s, %s has %s and %.60q, want %q", when, path, response.Status, body, text)
		}
	}
}

// writeInto writes a file as a service's container would.
func (s storageSite) writeInto(service, path, text string) {
	s.t.Helper()
	file := filepath.Join(s.t.TempDir(), "file")
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		s.t.Fatal(err)
	}
	s.docker("cp", file, s.container(service)+":"+path)
}

func filesSite(project, image, keys string) string {
	return fmt.Sprintf("name: %s\nservices:\n  web:\n    image: %s\n    deploy: {update_config: {monitor: 10ms}}\n    %s\n", project, image, keys)
}

func TestServedVolumeFollowsTheImage(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	first := filesImage(t, map[string]string{"public/index.html": "1", "public/app.css": "1", "public/logo.svg": "1", "public/old.js": "1"})
	second := filesImage(t, map[string]string{"public/index.html": "2", "public/app.css": "2", "public/logo.svg": "2", "public/js/worker.mjs": "2"})
	const keys = "volumes: [\"static:/srv/public\"]\n    x-ingress: {hosts: [_], port: 4000, drain: 1s, files: [{path: /s/, dir: static}]}\nvolumes: {static: {}}"
	s := startStorageSite(t, func(project string) string { return filesSite(project, first, keys) })
	s.writeInto("web", "/srv/public/upload.png", "mine")
	s.writeInto("web", "/srv/public/logo.svg", "mine")
	s.servesFiles("at first", map[string]string{"/s/": "1", "/s/app.css": "1", "/s/upload.png": "mine"})

	s.deploys(filesSite(s.project(), second, keys), 0, "is healthy")
	s.servesFiles("after the deploy", map[string]string{
		"/s/": "2", "/s/app.css": "2", "/s/js/worker.mjs": "2", "/s/old.js": "1", "/s/upload.png": "mine", "/s/logo.svg": "mine",
	})
	if response, _ := s.fetchFrom("", "/s/js/worker.mjs"); !strings.HasPrefix(response.Header.Get("Content-Type"), "application/javascript") {
		t.Errorf("a module has the type %s", response.Header.Get("Content-Type"))
	}

	s.run("", 0, []string{"is healthy"}, "rollback")
	s.servesFiles("after the rollback", map[string]string{
		"/s/": "1", "/s/app.css": "1", "/s/js/worker.mjs": "2", "/s/upload.png": "mine", "/s/logo.svg": "mine",
	})

	// A request waits for a daemon that restarts.
	if err := s.Stop(); err != nil {
		t.Fatal(err)
	}
	started := make(chan error, 1)
	time.AfterFunc(300*time.Millisecond, func() { started <- s.Start(s.ctx) })
	s.servesFiles("during a restart", map[string]string{"/s/upload.png": "mine"})
	if err := <-started; err != nil {
		t.Fatal(err)
	}
}

func TestCacheFollowsTheRelease(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	image := func(text string) string {
		return filesImage(t, map[string]string{"public/index.html": text, "public/assets/app.js": text})
	}
	first, second := image("1"), image("2")
	const keys = "x-ingress: {hosts: [_], port: 4000, drain: 1s, static: [{path: /assets/, max_age: 24h}]}"
	s := startStorageSite(t, func(project string) string { return filesSite(project, first, keys) })
	cached := func(when, text string) {
		t.Helper()
		s.servesFiles(when, map[string]string{"/assets/app.js": text, "/assets/app.js?v=2": text})
		s.eventually("the script is cached "+when, func() string {
			response, body := s.fetchFrom("", "/assets/app.js")
			if h := response.Header; h.Get("X-Cache-Status") != "HIT" || h.Get("Cache-Control") != "max-age=86400" {
				return fmt.Sprint(h)
			} else if body != text {
				t.Errorf("%s, the cache has %q", when, body)
			}
			return ""
		})
	}
	cached("at first", "1")
	workers := func() string {
		generation, err := os.Readlink(filepath.Join(s.Dir, "nginx", "supervisord.d", "current"))
		return fmt.Sprint(generation, err)
	}
	before := workers()
	for deploy := s.background(filesSite(s.project(), second, keys), "deploy", "-f", "-"); ; {
		if deploy.hasEnded() {
			deploy.exits(0, "is healthy")
			break
		}
		// A page of the new release may get its script from an old instance, and no cache may keep that.
		if _, page := s.fetchFrom("", "/"); page == "2" {
			if response, script := s.fetchFrom("", "/assets/app.js?v=2"); script != "2" && response.Header.Get("Cache-Control") != "no-cache" {
				t.Fatalf("a new page got the old script with %v", response.Header)
			}
		}
	}
	s.eventually("the old instance is gone", func() string {
		if n := len(s.instances()); n > 1 {
			return fmt.Sprint(n, " instances")
		}
		return ""
	})
	cached("after the deploy", "2")
	s.run("", 0, []string{"is healthy"}, "rollback")
	cached("after the rollback", "1")
	if after := workers(); after != before {
		t.Errorf("nginx was reloaded from %s to %s", before, after)
	}
}

func TestLinksInAnImageDir(t *testing.T) {
	testenv.CI(t)
	t.Parallel()
	image := filesImage(t, map[string]string{
		"public/index.html": "page", "public/same.html": "->index.html", "public/loop": "->..",
		"public/vendor": "->../packages", "packages/lib/a.js": "a", "packages/b.js": "->/srv/shared.js", "shared.js": "b",
		"public/storage": "->/srv/storage/app/public", "storage/app/public/.gitignore": "", "storage/app/secret.txt": "secret",
	})
	keys := func(more string) string {
		return "volumes: [\"storage:/srv/storage\"]\n    x-ingress: {hosts: [_], port: 4000, drain: 1s" + more + "}\nvolumes: {storage: {}}"
	}
	s := startStorageSite(t, func(project string) string { return filesSite(project, image, keys("")) })
	const public, uploads = "{path: /, image_dir: /srv/public}", "{path: /storage/, dir: storage, subpath: app/public}"
	s.deploys(filesSite(s.project(), image, keys(", files: ["+public+"]")), 1, "add "+uploads+" to x-ingress.files")
	s.deploys(filesSite(s.project(), image, keys(", files: ["+public+", "+uploads+"]")), 0, "is healthy")
	s.writeInto("web", "/srv/storage/app/public/cat.png", "cat")
	s.servesFiles("with both entries", map[string]string{"/same.html": "page", "/vendor/lib/a.js": "a", "/vendor/b.js": "b", "/storage/cat.png": "cat"})
	for _, path := range []string{"/loop/shared.js", "/storage/%2e%2e/secret.txt", "/storage/.gitignore"} {
		if response, body := s.fetchFrom("", path); response.StatusCode != http.StatusNotFound {
			t.Errorf("%s has %s and %q", path, response.Status, body)
		}
	}
}
