package e2e_test

import (
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/backup/dump/dbtest"
	"github.com/supervisord/supervisord/internal/testkit/browsertest"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/test/internal/stacks"
)

// These tests take a project from its docker-compose.yml through new, up, an edited file, a deploy and a rollback.
// They edit nothing that new writes.

func readText(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// convert runs new on the project's docker-compose.yml, and starts a daemon without a project.
func (l *laptop) convert() {
	l.t.Helper()
	cmd := exec.CommandContext(l.ctx, l.Binary, "new", "--from", "docker-compose.yml")
	cmd.Dir, cmd.Env = l.dir, l.environ
	out, err := cmd.CombinedOutput()
	if err != nil {
		l.t.Fatalf("%v: %s", err, out)
	}
	l.t.Logf("new:\n%s", out)
	l.startDaemon()
}

// buildImage builds a directory of the project on a base image, as a CI job would.
func (l *laptop) buildImage(t *testing.T, dir, recipe string) string {
	t.Helper()
	l.save(dir, "Dockerfile", recipe)
	image := "127.0.0.1:1/supervisord-test-real:" + strings.ToLower(rand.Text()[:8])
	l.docker("build", "--quiet", "--network", "none", "--tag", image, dir)
	t.Cleanup(func() { removeImages(t, image) })
	return image
}

// blogImage returns WordPress with a plugin and a script in its document root.
func (l *laptop) blogImage(t *testing.T, release string) string {
	dir := t.TempDir()
	l.save(dir, "site.php", strings.Replace(readText(t, "testdata/blog/site.php"), `"RELEASE"`, `"`+release+`"`, 1))
	l.save(dir, "app.js", `import { release } from "./part-`+release+`.js"; document.querySelector("#site").append("script " + release);`)
	l.save(dir, "part-"+release+".js", `export const release = "`+release+`";`)
	return l.buildImage(t, dir, "FROM "+stacks.StandIn(t, "wordpress")+"\nCOPY site.php /var/www/html/wp-content/mu-plugins/\nCOPY *.js /var/www/html/site/\n")
}

// WordPress shares its code, its scripts and its uploads with its own nginx in one volume.
func TestWordPressFromNewToRollback(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	// Unlike the official image, Debian's nginx drops the port from the Host that PHP gets.
	conf := strings.Replace(readText(t, "../../examples/wordpress/nginx.conf"), "fastcgi_pass", "fastcgi_param HTTP_HOST $http_host; fastcgi_pass", 1)
	l := newCheckout(t, map[string]string{
		"nginx.conf": conf, "banner.txt": "open",
		".env": "DB_PASSWORD=for-the-application\nDB_ROOT_PASSWORD=for-the-administrator\n",
	})
	first, second := l.blogImage(t, "1"), l.blogImage(t, "2")
	l.save(l.dir, "docker-compose.yml", "name: "+l.project()+"\n"+strings.NewReplacer(
		"nginx:1.28", stacks.StandIn(t, "nginx"), "mariadb:10.11", dbtest.MariaDBImage(t), "wordpress-site:1\n    build: .", first,
		`["/srv/wordpress:/var/www/html"]`, `["html:/var/www/html", "./banner.txt:/etc/banner.txt"]`, "/srv/wordpress:", "html:",
		"${LISTEN:-127.0.0.1:8080}:80", "80:80",
		"define('WPMU_PLUGIN_DIR', '/usr/src/plugins');", "define('WP_HOME', 'http://"+l.Public+"'); define('WP_SITEURL', WP_HOME);",
	).Replace(readText(t, "../../examples/wordpress/docker-compose.yml"))+"  html: {}\n")
	l.convert()
	l.succeeds("is healthy", "up")

	home := "http://" + l.Public + "/"
	tab := browsertest.Open(t, home+"wp-includes/css/classic-themes.css")
	tab.Expect("favicon.ico")
	if result := browsertest.Call[string](tab, readText(t, "testdata/blog/visit.js")); !regexp.MustCompile(`^200 \d+$`).MatchString(result) {
		t.Fatalf("the upload got %.500s", result)
	}
	shows := func(text string) {
		t.Helper()
		// PHP notices changed code within two seconds.
		tab.Until(func() string {
			if response, page := l.fetchFrom("", "/"); !strings.Contains(page, text[:len("code 1")]) {
				return fmt.Sprintf("the page has %s, %v and %.300q", response.Status, response.Header, page)
			}
			return ""
		})
		tab.Go(home)
		tab.Shows("#site", text)
		if width := browsertest.Call[int](tab, `async () => { const p = document.querySelector(".upload"); await p.decode(); return p.naturalWidth }`); width != 40 {
			t.Errorf("the uploaded picture is %d pixels wide", width)
		}
	}
	shows("code 1, open, script 1")

	l.save(l.dir, "banner.txt", "sale")
	l.succeeds("banner.txt", "up")
	shows("code 1, sale, script 1")

	l.succeeds("is healthy", "deploy", "--image", "wordpress="+second)
	shows("code 2, sale, script 2")

	l.succeeds("is healthy", "rollback")
	shows("code 1, sale, script 1")
}

// The host's nginx speaks FastCGI to WordPress, and serves the volume that only Docker can enter.
func TestWordPressInAVolumeWithoutItsOwnProxy(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	l := newCheckout(t, map[string]string{"banner.txt": "open", ".env": "DB_PASSWORD=for-the-application\nDB_ROOT_PASSWORD=for-the-administrator\n"})
	file := strings.NewReplacer(
		"name: wordpress", "name: "+l.project(), "wordpress-site:1", l.blogImage(t, "1"), "mariadb:10.11", dbtest.MariaDBImage(t),
		`{type: bind, source: "/srv/${COMPOSE_PROJECT_NAME}", target: /var/www/html, x-shared: host}`, "html:/var/www/html\n      - ./banner.txt:/etc/banner.txt:ro",
		`"/srv/${COMPOSE_PROJECT_NAME}"}`, "html}", "wordpress.example.com", "_", "      health: {path: /health}\n", "", "min: 2", "min: 1",
		"/var/backups/supervisord", filepath.Join(l.Dir, "backups"), "define('WPMU_PLUGIN_DIR', '/usr/src/plugins');", "",
	).Replace(readText(t, "../../examples/wordpress/docker-compose.prod.yml"))
	l.save(l.dir, "docker-compose.prod.yml", file+"  html: {x-shared: host}\n")
	l.startDaemon()
	l.succeeds("is healthy", "up")
	home := "http://" + l.Public + "/"
	tab := browsertest.Open(t, home+"wp-includes/css/classic-themes.css")
	tab.Expect("favicon.ico")
	if result := browsertest.Call[string](tab, readText(t, "testdata/blog/visit.js")); !regexp.MustCompile(`^200 \d+$`).MatchString(result) {
		t.Fatalf("the upload got %.500s", result)
	}
	l.succeeds("is healthy", "deploy", "--image", "wordpress="+l.blogImage(t, "2"))
	tab.Go(home)
	tab.Shows("#site", "code 2, open, script 2")
	browsertest.Call[bool](tab, `async () => (await document.querySelector(".upload").decode(), true)`)
	if _, text := l.fetchFrom("", "/wp-config.php"); strings.Contains(text, "DB_PASSWORD") {
		t.Errorf("the source code is served: %s", text)
	}

	// The pages do not depend on the daemon.
	if err := l.Stop(); err != nil {
		t.Fatal(err)
	}
	if response, page := l.fetchFrom(l.Public, "/"); !strings.Contains(page, "code 2") {
		t.Errorf("without the daemon, the page has %s and %.300q", response.Status, page)
	}
}

// spaImage returns an nginx with one build of testdata/spa, whose page shows a mounted setting.
func (l *laptop) spaImage(t *testing.T, release string) string {
	dir := t.TempDir()
	dist := filepath.Join(dir, "dist")
	page := bundle(t, release, dist) + `<aside></aside><script type="module">
		document.querySelector("aside").append((await (await fetch("/config.json", {cache: "no-cache"})).json()).banner)</script>`
	l.save(dist, "index.html", page)
	l.save(dir, "site.conf", "server { listen 80; root /srv/dist; location /assets/ {} location / { expires epoch; try_files $uri /index.html; } }")
	return l.buildImage(t, dir, "FROM "+stacks.StandIn(t, "nginx")+"\nCOPY site.conf /etc/nginx/conf.d/\nCOPY dist /srv/dist\n")
}

func TestBundledApplicationFromNewToRollback(t *testing.T) {
	testenv.Release(t)
	t.Parallel()
	l := newCheckout(t, map[string]string{"config.json": `{"banner": "open"}`})
	first, second := l.spaImage(t, "a"), l.spaImage(t, "b")
	l.save(l.dir, "docker-compose.yml", fmt.Sprintf(`name: %s
services:
  frontend:
    image: %s
    ports: ["80:80"]
    volumes: ["./config.json:/srv/dist/config.json"]
`, l.project(), first))
	l.convert()
	l.succeeds("is healthy", "up")
	home := "http://" + l.Public + "/cart"
	tab := browsertest.Open(t, home)
	shows := func(release, banner string) {
		t.Helper()
		tab.Go(home)
		tab.Shows("main", "first view of "+release+" in "+release)
		tab.Shows("aside", banner)
	}
	shows("a", "open")

	l.save(l.dir, "config.json", `{"banner": "sale"}`)
	l.succeeds("config.json", "up")
	shows("a", "sale")

	t.Logf("%d visits during the deploy", l.visitDuring(tab, "", "deploy", "--image", "frontend="+second))
	shows("b", "sale")

	t.Logf("%d visits during the rollback", l.visitDuring(tab, "", "rollback"))
	shows("a", "sale")
}
