package resolve_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/decide/diff"
	"github.com/supervisord/supervisord/internal/project/deploy"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/redact"
)

const sideFile = `name: shop
services:
  web:
    image: web:1
    environment: {PASSWORD: "${PASSWORD:?}"}
    secrets: [token]
    volumes: ["./conf:/conf:ro"]
    x-ingress: {hosts: ["${COMPOSE_PROJECT_NAME}.example.test"], port: 80}
secrets: {token: {file: ./token}}
`

// sideFiles returns a project whose values all end in its name.
func sideFiles(name string) map[string]string {
	return map[string]string{
		composeFile: sideFile, ".env": "PASSWORD=password-of-" + name, "token": "token-of-" + name, "conf/a": "a", "conf/b": "b",
	}
}

// withMain returns a host that runs a main project.
func withMain(t *testing.T, files map[string]string) *host {
	h := newHost(t, replicatest.New(t, "a"), "a", nil)
	h.environ = []string{"PASSWORD=password-of-shop"}
	h.cluster.Must(t, state.RegisterHost{Name: "a", Server: "a", Format: state.Format, CPUs: 8, Memory: 32 << 30})
	h.start().releases.SideProjects = func(p state.Project, restricted bool) deploy.SideProject {
		return h.project.Side(p, restricted)
	}
	h.deploy(newDirectory(t, files).request())
	return h
}

func preview(restricted bool) state.DeployTarget {
	return state.DeployTarget{Project: "pr-1", Options: state.ProjectOptions{Expire: new(time.Hour)}, Restricted: restricted}
}

// deployTo returns the view of the target's project after a deploy.
func (h *host) deployTo(target state.DeployTarget, d exchange.Deploy) state.Cluster {
	h.t.Helper()
	_, err := h.releases.In(target).Deploy(h.t.Context(), d)
	must(h.t, err)
	c, _ := h.cluster.Current()
	return c.In(target.Project)
}

func (h *host) wantRejected(target state.DeployTarget, d exchange.Deploy, want string) {
	h.t.Helper()
	if _, err := h.releases.In(target).Deploy(h.t.Context(), d); err == nil || !strings.Contains(err.Error(), want) {
		h.t.Errorf("deploying %q (restricted: %v): got %v, want %q", d.Text, target.Restricted, err, want)
	}
}

func webWith(keys string) string { return "services: {web: {image: web, " + keys + "}}\n" }

func TestSideProjectHasItsOwnFiles(t *testing.T) {
	h, client := withMain(t, sideFiles("shop")), newDirectory(t, sideFiles("pr-1"))
	var secrets redact.Cache
	before, _ := h.cluster.Current()
	secrets.Of(before)
	spec, _, err := h.releases.In(preview(true)).Preview(t.Context(), before, client.request(), tags{}.pins())
	must(t, err)
	d, err := diff.Deploy(before.In("pr-1"), spec, diff.Request{})
	must(t, err)
	if len(d.Services) != 1 || d.Services[0].Name != "pr-1.web" || d.Services[0].Instances.Start != 1 {
		t.Errorf("the dry run reports %+v", d)
	}
	h.deployTo(preview(true), client.request())
	for _, name := range []string{".env", "token", "conf/b"} {
		must(t, os.Remove(client.path(name)))
	}
	h.deployTo(preview(true), client.request())
	c := h.deployTo(preview(true), exchange.Deploy{Images: map[string]string{"web": "web:2"}})
	wantVariable(t, c.Spec, "pr-1.web", "PASSWORD=password-of-pr-1")
	web := c.Spec.Services["pr-1.web"].Container
	conf, err := h.copies.Source(web.Mounts[0])
	must(t, err)
	token, err := h.copies.Source(web.Mounts[1])
	must(t, err)
	root := directory{t, "/"}
	got := fmt.Sprintln(web.Named, root.read(conf+"/a"), root.read(conf+"/b"), root.read(token), c.Spec.Revision, h.spec().Revision)
	if want := "web:2 a missing token-of-pr-1 3 1\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	if text := secrets.Of(c.Main()).Text("token-of-pr-1 token-of-shop"); strings.Contains(text, "token") {
		t.Errorf("not redacted: %s", text)
	}
	// A preview's failures must not reveal whether they contain production's secrets.
	failure := state.Fail{ID: "pr-1.web-1", Reason: "token-of-pr-1 token-of-shop"}
	if got := redact.Commands(c.Main(), []state.Command{failure})[0].(state.Fail).Reason; got != redact.Mark+" token-of-shop" {
		t.Errorf("the preview's failure is %q", got)
	}
	longer := preview(false)
	longer.Options.Expire = new(2 * time.Hour)
	if p, _ := h.deployTo(longer, exchange.Deploy{}).Projects.Get("pr-1"); p.Expire != 2*time.Hour || p.Spec.Revision != 3 {
		t.Errorf("an unchanged deploy left revision %d with a lifetime of %v", p.Spec.Revision, p.Expire)
	}
}

func TestSideProjectNeverGetsMainFiles(t *testing.T) {
	h := withMain(t, sideFiles("shop"))
	h.write(".projects/pr-1/data/own.env", "A=1")
	must(t, os.Symlink(h.dir, h.path(".projects/pr-1/data/link")))
	for name, want := range map[string]string{".env": "PASSWORD", "token": "does not exist"} {
		files := sideFiles("pr-1")
		delete(files, name)
		h.wantRejected(preview(false), newDirectory(t, files).request(), want)
	}
	h.wantRejected(preview(false), h.request(), "deploy from another directory")
	for _, dir := range []string{h.dir, "../..", "./data/link"} {
		for text, restricted := range map[string]string{
			webWith("env_file: " + dir + "/.env"):                               "does not exist",
			webWith("secrets: [a]") + "secrets: {a: {file: " + dir + "/token}}": "does not exist",
			"include: [" + dir + "/" + composeFile + "]":                        "does not exist",
			webWith(`volumes: ["` + dir + `/conf:/conf:ro"]`):                   "host path",
		} {
			h.wantRejected(preview(false), newDirectory(t, map[string]string{composeFile: text}).request(), "another project")
			h.wantRejected(preview(true), exchange.Deploy{Text: text}, restricted)
		}
	}
	onHost := exchange.Deploy{Text: webWith("env_file: data/own.env")}
	h.wantRejected(preview(true), onHost, "does not exist")
	wantVariable(t, h.deployTo(preview(false), onHost).Spec, "pr-1.web", "A=1")
}

func TestSideProjectDirectory(t *testing.T) {
	h := withMain(t, sideFiles("shop"))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	identity, err := age.GenerateHybridIdentity()
	must(t, err)
	first, second := "# first\n"+identity.String(), "# second\n"+identity.String()
	for _, key := range []string{first, second} {
		c := h.deployTo(state.DeployTarget{Project: "staging"}, newDirectory(t, map[string]string{
			composeFile: webWith(`volumes: ["./data:/data"]`) + "x-supervisor: {backup: {age_identity_file: key}}", "key": key,
		}).request())
		if got := c.Spec.Services["staging.web"].Container.Mounts[0].Source; got != h.path(".projects/staging/data") {
			t.Errorf("the data is in %s", got)
		}
		if err := follow.Watch(ctx, h.cluster, h.copies.NewStep(h.cluster.Settled)); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
	}
	must(t, h.project.RemoveSide("staging", false))
	if got := h.saved(".projects/staging/key*"); !slices.Equal(got, []string{second, first}) {
		t.Errorf("the keys are %q", got)
	}
	must(t, errors.Join(h.project.RemoveSide("staging", true), h.project.RemoveSide("staging", true)))
	if h.project.RemoveSide("..", true) == nil || len(h.saved(".projects/*")) > 0 || h.read("token") != "token-of-shop" {
		t.Error("the removal must delete exactly the project's directory")
	}
}

func TestPreviewsHaveASeparateServiceLimit(t *testing.T) {
	h := withMain(t, sideFiles("shop"))
	services := func(count int) exchange.Deploy {
		text := "services:\n"
		for n := range count {
			text += fmt.Sprintf("  s%d: {image: web}\n", n)
		}
		return exchange.Deploy{Text: text}
	}
	staging, second := state.DeployTarget{Project: "staging"}, preview(false)
	second.Project = "pr-2"
	h.deployTo(preview(false), services(240))
	h.wantRejected(second, services(161), "previews together would have 401 services, and the limit is 400")
	h.wantRejected(staging, services(200), "permanent projects together would have 201 services, and the limit is 200")
	h.deployTo(staging, services(199))
}

func TestSideDeployRejections(t *testing.T) {
	const shared = "networks: {default: {name: proxy, external: true}}\n"
	const device = "volumes: {data: {driver_opts: {type: none, o: bind, device: /srv/data}}}\n"
	h := withMain(t, map[string]string{composeFile: shared + device + `services:
  web: {image: "shop-web:latest-0123456789ab", x-ingress: {port: 80, hosts: [shop.test, "*.shop.test", _]}}
  db: {image: "store:1"}
x-supervisor: {nginx: {trusted_proxies: [127.0.0.1/32]}}`})
	site := func(host string) string { return webWith("x-ingress: {port: 80, hosts: [" + host + "]}") }
	for text, want := range map[string]string{
		site("shop.test"): "belongs to project", webWith("") + device: "same device",
		shared + "services: {app: {image: web}, db: {image: store}}": "would also resolve",
	} {
		h.wantRejected(preview(false), exchange.Deploy{Text: text}, want)
	}
	for text, want := range map[string]string{
		site("pr-1.SHOP.test"): "*.shop.test", site("other.test"): "catch-all",
		"services: {web: {image: docker.io/library/shop-web}}": "another project",
	} {
		h.wantRejected(preview(true), exchange.Deploy{Text: text}, want)
	}
	plain := exchange.Deploy{Text: site("api-pr-1.test")}
	h.wantRejected(preview(false), exchange.Deploy{Text: plain.Text, Canary: 0.1}, "canaries")
	h.wantRejected(state.DeployTarget{Restricted: true}, plain, "requires --project")
	h.wantRejected(state.DeployTarget{Options: preview(false).Options}, plain, "require --project")

	// A token can neither change nor restore what only an administrator may deploy.
	h.deployTo(preview(false), exchange.Deploy{Text: webWith("privileged: true")})
	h.wantRejected(preview(true), exchange.Deploy{Images: map[string]string{"pr-1.web": "web:2"}}, "not allowed")
	h.deployTo(preview(true), plain)
	must(t, h.releases.In(preview(false)).Reachable(t.Context(), 1))
	must(t, h.releases.In(preview(true)).Reachable(t.Context(), 2))
	if err := h.releases.In(preview(true)).Reachable(t.Context(), 1); !strings.Contains(fmt.Sprint(err), "not allowed") {
		t.Errorf("a rollback to a privileged revision gives %v", err)
	}

	// Neither a cache nor a digest of production's tag needs a rejection.
	cached := webWith("x-ingress: {port: 80, hosts: [pr-1.test], static: [{path: /a/, max_age: 1h}]}")
	h.deployTo(preview(true), exchange.Deploy{Text: cached})
	h.releases.Pin = tags{}.pins().Pin
	byDigest := exchange.Deploy{Text: `services: {web: {image: "store:1@sha256:01"}}`}
	first := h.deployTo(preview(true), byDigest).Spec
	if image := first.Services["pr-1.web"].Container.Source(); image != "store:1-01@sha256:01" {
		t.Errorf("the preview fetches %s", image)
	}
	for _, d := range []exchange.Deploy{byDigest, {}} {
		if again := h.deployTo(preview(false), d).Spec; again.Revision != first.Revision {
			t.Errorf("deploying %q again creates a revision", d.Text)
		}
	}
}

// tags is a host that has every image.
type tags struct{ images }

func (tags) Look(_ context.Context, name string) (state.NamedImage, bool, error) {
	return state.NamedImage{Pin: state.Pin{Image: name + "-0123456789ab"}}, true, nil
}

func (n tags) pins() deploy.Pins { return deploy.Pins{Names: n} }

func TestSidePullLeavesProductionAlone(t *testing.T) {
	h := withMain(t, map[string]string{composeFile: webWith("")})
	h.releases.Pin = tags{}.pins().Pin
	h.releases.Pull = func(context.Context, string) (state.Pin, error) { return state.Pin{}, errors.New("the tag would move") }
	h.releases.Digest = func(context.Context, string) (string, error) {
		// Production deploys while the preview waits for the registry.
		h.deploy(exchange.Deploy{Text: webWith("user: app")})
		return "sha256:01", nil
	}
	for _, pull := range []bool{true, false, true} {
		spec := h.deployTo(preview(true), exchange.Deploy{Text: webWith(""), Pull: pull}).Spec
		if got := spec.Services["pr-1.web"].Container.Source(); got != "web@sha256:01" || spec.Revision != 1 || h.spec().Revision != 2 {
			t.Errorf("pull %v: revision %d has %s, and production has revision %d", pull, spec.Revision, got, h.spec().Revision)
		}
	}
}

func TestSideProjectKeepsItsBuilds(t *testing.T) {
	const text = "services:\n  web:\n    image: shop\n    build: .\n  worker:\n    image: shop\n"
	const first, second = "pr-1.web:latest-111111111111", "pr-1.web:latest-222222222222"
	h := withMain(t, map[string]string{composeFile: text})
	for n, step := range []struct {
		images map[string]string
		web    string
	}{{map[string]string{"web": first}, first}, {nil, first}, {map[string]string{"web": second}, second}, {nil, second}} {
		all := h.deployTo(preview(true), exchange.Deploy{Text: text, Images: step.images, Only: n > 0}).Spec.Services
		if web, worker := all["pr-1.web"].Container.Named, all["pr-1.worker"].Container.Named; web != step.web || worker != first {
			t.Errorf("step %d: web has %s, and worker has %s", n, web, worker)
		}
	}
}

func TestExamplesDeployAsPreviews(t *testing.T) {
	paths, err := filepath.Glob("../../../examples/*/" + composeFile)
	if err != nil || len(paths) == 0 {
		t.Fatalf("no examples: %v", err)
	}
	for _, file := range append(paths, "../../../"+composeFile) {
		example := directory{t, filepath.Dir(file)}
		files := map[string]string{
			composeFile: example.read(composeFile), "nginx.conf": example.read("nginx.conf"),
			".env": "DB_PASSWORD=a\nDB_ROOT_PASSWORD=b", "secrets/postgres_password": "a", "secrets/redis.conf": "b",
		}
		main := files
		if !slices.Contains(paths, file) {
			// As the main project, the reference file also needs backup keys.
			main = sideFiles("shop")
		}
		h := withMain(t, main)
		files[composeFile] = regexp.MustCompile(`hosts: \[.*\]`).ReplaceAllString(files[composeFile], "hosts: [pr-1.test]")
		// WordPress shares a host directory with nginx, which a project token may not do.
		restricted := !strings.Contains(file, "wordpress")
		if spec := h.deployTo(preview(restricted), newDirectory(t, files).request()).Spec; spec.Revision != 1 || len(spec.BackedUp()) > 0 {
			t.Errorf("%s: revision %d backs up %v", file, spec.Revision, spec.BackedUp())
		}
	}
}
