package resolve_test

import (
	"os"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
)

func TestDirectoryWithDataIsNotStored(t *testing.T) {
	t.Parallel()
	const web = `{name: shop, services: {web: {image: app, volumes: ["./conf.d:/conf:ro"]}, `
	for name, file := range map[string]string{
		"a volume": web + `app: {image: app, volumes: ["files:/files"]}},
			volumes: {files: {driver_opts: {type: none, o: bind, device: "DIR/conf.d"}}}}`,
		"a volume inside": web + `app: {image: app, volumes: ["files:/files"]}},
			volumes: {files: {driver_opts: {type: none, o: bind, device: "DIR/conf.d/sub"}}}}`,
		"backups": web + `db: {image: "postgres:16", volumes: ["db:/var/lib/postgresql/data"], x-backup: {to: [DIR/conf.d]}}}, volumes: {db: {}}}`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newHost(t, replicatest.New(t, "a"), "a", map[string]string{"conf.d/sub/live": "data"}).start()
			file = strings.NewReplacer("DIR", a.dir, "\t", " ").Replace(file)
			a.deploy(newDirectory(t, map[string]string{composeFile: file, "conf.d/README": "client"}).request())
			a.wantDirect(true)
			if got := a.read("conf.d/sub/live"); got != "data" {
				t.Errorf("the live file is %q", got)
			}
		})
	}
}

// From /etc/supervisord, a client's ../ssl is the host's /etc/ssl.
func TestDirectoryOutsideTheProjectTakesNothingFromTheHost(t *testing.T) {
	t.Parallel()
	a := newHost(t, replicatest.New(t, "a"), "a", map[string]string{"../ssl/host.key": "host", "../ssl/ca.pem": "host", "../ssl/private/other.key": "host"}).start()
	client := newDirectory(t, map[string]string{
		composeFile: strings.Replace(confFile, "./conf.d", "../ssl", 1), "../ssl/ca.pem": "1", "../ssl/private/app.key": "2",
	})
	want := func(files string) {
		t.Helper()
		d := directory{t, a.mounted("web", "/conf")}
		var got []string
		for _, name := range []string{"ca.pem", "private/app.key", "host.key", "private/other.key"} {
			got = append(got, d.read(name))
		}
		if strings.Join(got, " ") != files {
			t.Errorf("the container sees %q, want %s", got, files)
		}
	}
	a.deploy(client.request())
	want("1 2 missing missing")

	must(t, os.Symlink("host.key", a.path("../ssl/link")))
	client.write("../ssl/ca.pem", "3")
	must(t, os.Remove(client.path("../ssl/private/app.key")))
	a.deploy(client.request())
	want("3 missing missing missing")

	a.write(composeFile, a.read(composeFile)+"\n# edited\n")
	a.revision(3)
	want("3 missing missing missing")
	if got := a.read("../ssl/host.key") + a.read("../ssl/ca.pem"); got != "hosthost" {
		t.Errorf("the host's directory has changed: %s", got)
	}
}

func TestFileAndSubdirectoryChangePlaces(t *testing.T) {
	t.Parallel()
	a := newHost(t, replicatest.New(t, "a"), "a", nil).start()
	client := newDirectory(t, map[string]string{composeFile: confFile, "conf.d/a/x/b": "1", "conf.d/f": "2"})
	a.deploy(client.request())
	must(t, os.RemoveAll(client.path("conf.d")))
	client.write("conf.d/a", "3")
	client.write("conf.d/f/g", "4")
	a.deploy(client.request())
	if d := (directory{t, a.mounted("web", "/conf")}); d.read("a") != "3" || d.read("f/g") != "4" {
		t.Errorf("the container sees %q and %q", d.read("a"), d.read("f/g"))
	}
	a.await("conf.d/a", "3")
	a.await("conf.d/f/g", "4")
}

func TestLastBuildFollowsTheImageName(t *testing.T) {
	t.Parallel()
	a := newHost(t, replicatest.New(t, "a"), "a", nil).start()
	const build = "app:latest-aaaaaaaaaaaa"
	a.deploy(exchange.Deploy{Text: "{name: shop, services: {web: {image: app, build: .}}}", Images: map[string]string{"web": build}})
	spec, _ := a.deploy(exchange.Deploy{Text: "{name: shop, services: {renamed: {image: app, build: .}}}"})
	if got := spec.Services["renamed"].Container.Named; got != build {
		t.Errorf("the renamed service runs %s, want %s", got, build)
	}

	const text = "name: shop\nservices:\n  web: &web {build: .}\n"
	a.deploy(exchange.Deploy{Text: text, Images: map[string]string{"web": "shop-web:latest-aaaaaaaaaaaa"}})
	spec, _ = a.deploy(exchange.Deploy{Text: text + "  added: {<<: *web, build: other}\n"})
	if got := spec.Services["added"].Container.Named; got != "shop-added" {
		t.Errorf("a service that was never built runs %s", got)
	}
}
