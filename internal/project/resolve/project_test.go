package resolve_test

import (
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/state"
)

const shopFile = `name: shop
services:
  web:
    image: acme/web:${TAG:-1}
    env_file: web.env
    environment: {COLOR: "${COLOR}"}
    volumes: ["./conf/my.conf:/conf:ro"]
  db:
    image: postgres:16
    environment: {POSTGRES_PASSWORD_FILE: /run/secrets/password}
    secrets: [password]
    volumes: ["./data:/var/lib/postgresql/data"]
secrets:
  password: {file: password.txt}
x-supervisor:
  notify: {heartbeat: {url_file: heartbeat}}
`

func shop() map[string]string {
	return map[string]string{
		composeFile: shopFile, ".env": "COLOR=red\n", "web.env": "KEY=one\n", "conf/my.conf": "level 1", "password.txt": "first", "heartbeat": "http://127.0.0.1/a",
	}
}

// deployed returns a host on which a client has deployed the shop.
func deployed(t *testing.T, others ...string) (*host, directory, state.Spec) {
	h := newHost(t, replicatest.New(t, append(others, "a")...), "a", nil).start()
	client := newDirectory(t, shop())
	spec, _ := h.deploy(client.request())
	return h, client, spec
}

func TestClientResolvesTheProject(t *testing.T) {
	t.Parallel()
	a, client, first := deployed(t, "b")
	wantVariable(t, first, "web", "COLOR=red")
	wantVariable(t, first, "web", "KEY=one")
	if got := first.Services["db"].Container.Mounts[0].Source; got != a.path("data") {
		t.Errorf("the data is in %s", got)
	}
	b := newHost(t, a.cluster, "b", nil).start()
	b.synced()
	for _, h := range []*host{a, b} {
		h.wantMounted("web", "/conf", "level 1", 0o644)
		h.wantMounted("db", "/run/secrets/password", "first", 0o644)
		for name, text := range shop() {
			if info, err := os.Stat(h.path(name)); err != nil || h.read(name) != text || (name != composeFile && info.Mode() != 0o600) {
				t.Errorf("%s on %s: %q, %v, %v", name, h.name, h.read(name), info, err)
			}
		}
	}

	// Neither the directory, the umask nor unused variables of a client matter.
	other := newDirectory(t, shop())
	must(t, os.Chmod(other.path("password.txt"), 0o664))
	for _, d := range []exchange.Deploy{other.request("UNUSED=1"), a.request()} {
		if spec, _ := a.deploy(d); spec.Revision != 1 {
			t.Fatalf("the same project made revision %d: %+v", spec.Revision, state.ChangedInputs(first, spec))
		}
	}

	second, _ := a.deploy(client.request("TAG=2"))
	wantRolled(t, first, second, "web")
	if got := second.Services["web"].Container.Named; got != "acme/web:2" {
		t.Errorf("the image is %s", got)
	}
	client.write("password.txt", "second")
	third, warnings := a.deploy(client.request("TAG=2"))
	wantRolled(t, second, third, "db")
	if change := state.ChangedInputs(second, third); !slices.Equal(change.Files, []string{"password.txt"}) || !strings.Contains(warnings, "keeps its current password") {
		t.Errorf("%+v, warnings %q", change, warnings)
	}
	b.await("password.txt", "second")
}

func TestMissingFilesComeFromTheCluster(t *testing.T) {
	t.Parallel()
	a, _, first := deployed(t)
	ci := newDirectory(t, map[string]string{composeFile: strings.Replace(shopFile, "${COLOR}", "${COLOR:?}", 1), "conf/my.conf": "level 2"})
	second, warnings := a.deploy(ci.request())
	wantRolled(t, first, second, "web")
	wantVariable(t, second, "web", "COLOR=red")
	if !strings.Contains(warnings, "not sent: .env, password.txt, web.env") {
		t.Errorf("warnings %q", warnings)
	}
	// An older client sends only the text.
	third, _ := a.deploy(exchange.Deploy{Text: ci.read(composeFile)})
	wantRolled(t, second, third)
}

func TestEditOnAnyHostSurvivesImageDeploy(t *testing.T) {
	t.Parallel()
	a, client, _ := deployed(t, "b")
	first, _ := a.deploy(client.request("COLOR=green"))
	b := newHost(t, a.cluster, "b", nil).start()
	b.synced()
	b.stop()

	a.write("web.env", "KEY=two\n")
	second := a.revision(3)
	wantRolled(t, first, second, "web")
	wantVariable(t, second, "web", "COLOR=green")
	a.write("password.txt", "second")
	third := a.revision(4)
	wantRolled(t, second, third, "db")
	a.wantMounted("db", "/run/secrets/password", "second", 0o644)

	// The directory of b is outdated.
	_, err := b.releases.Deploy(t.Context(), exchange.Deploy{Images: map[string]string{"web": "acme/web:3"}})
	must(t, err)
	fourth := a.revision(5)
	wantRolled(t, third, fourth, "web")
	want := third.Services["web"].Container
	if got := fourth.Services["web"].Container; got.Named != "acme/web:3" || !slices.Equal(got.Environment, want.Environment) || !slices.Equal(got.Mounts, want.Mounts) {
		t.Errorf("got %+v, want the image changed in %+v", got, want)
	}
	b.start().await("password.txt", "second")
	if saved := b.saved("*.conflict-*"); len(saved) > 0 {
		t.Errorf("outdated files were saved as conflicts: %q", saved)
	}

	// An edit of .env replaces the value from the client's shell.
	a.write(".env", "COLOR=blue\n")
	wantVariable(t, a.revision(6), "web", "COLOR=blue")
}

func TestConflictingEditIsSavedAside(t *testing.T) {
	t.Parallel()
	a, client, _ := deployed(t, "b")
	b := newHost(t, a.cluster, "b", map[string]string{"password.txt": "stale"}).start()
	b.synced()
	b.stop()
	b.write("web.env", "KEY=edited\n")
	client.write("web.env", "KEY=deployed\n")
	a.deploy(client.request())
	b.start().await("web.env", "KEY=deployed\n")
	wantVariable(t, b.revision(2), "web", "KEY=deployed")
	if saved := b.saved("*.conflict-*"); !slices.Equal(saved, []string{"stale", "KEY=edited\n"}) {
		t.Errorf("saved %q", saved)
	}
}

func TestRollbackTakesFilesBack(t *testing.T) {
	t.Parallel()
	a, _, first := deployed(t)
	a.write(".env", "COLOR=blue\n")
	a.revision(2)
	a.write("heartbeat", "http://127.0.0.1/b")
	edited := a.revision(3)
	back := a.rollBack(1)
	wantRolled(t, first, back)
	if change := state.ChangedInputs(edited, back); !slices.Equal(change.Variables, []string{"COLOR"}) || !slices.Equal(change.Files, []string{".env", "heartbeat"}) {
		t.Errorf("%+v", change)
	}
	if a.read(".env") != "COLOR=red\n" || !slices.Equal(a.saved("*.replaced-*"), []string{"COLOR=blue\n", "http://127.0.0.1/b"}) {
		t.Errorf(".env has %q, saved %q", a.read(".env"), a.saved("*-*"))
	}
	next, _ := a.deploy(exchange.Deploy{Images: map[string]string{"web": "acme/web:2"}})
	wantVariable(t, next, "web", "COLOR=red")
}

func TestDeletedOrEmptiedSecretIsNoEdit(t *testing.T) {
	t.Parallel()
	a, _, _ := deployed(t)
	must(t, os.Remove(a.path("password.txt")))
	a.await("password.txt", "first")
	a.write("password.txt", "")
	eventually(t, func() bool { return strings.Contains(a.problem(), "password.txt is empty") }, a.problem)
	a.write("password.txt", "second")
	a.revision(2)
	a.wantMounted("db", "/run/secrets/password", "second", 0o644)
}

func TestWrittenFileIsNeverReplaced(t *testing.T) {
	t.Parallel()
	a := newHost(t, replicatest.New(t, "a"), "a", nil).start()
	client := newDirectory(t, map[string]string{
		composeFile: `services:
  app: {image: app, volumes: ["./state.json:/state.json", "./dev.sqlite:/db.sqlite", "./out:/out"]}
  reader: {image: app, volumes: ["./state.json:/state.json:ro", "./out/report.txt:/report:ro"]}
`, "state.json": "{}", "dev.sqlite": "SQLite format 3\x00", "out/report.txt": "old",
	})
	first, _ := a.deploy(client.request())
	if files := first.Inputs.Files; len(files) != 1 || files[0].Kind != state.InputSeed {
		t.Fatalf("the revision has %v", files)
	}
	a.wantMounted("app", "/state.json", "{}", 0o644)
	a.write("state.json", `{"written": true}`)
	client.write("state.json", `{"deployed": true}`)
	a.rejected(client.request(), "state.json has changed both in your directory and on a", "--overwrite state.json")
	a.wantMounted("app", "/state.json", `{"written": true}`, 0o644)
	a.wantMounted("reader", "/state.json", `{"written": true}`, 0o644)
}

func TestFilesThatStayOnTheHost(t *testing.T) {
	t.Parallel()
	outside := newDirectory(t, map[string]string{"machine-id": "1"})
	a := newHost(t, replicatest.New(t, "a"), "a", map[string]string{"host.key": "of a", "large.txt": strings.Repeat("x", 300<<10)}).start()
	client := newDirectory(t, map[string]string{
		composeFile: `services:
  app:
    image: app
    build: {context: ., secrets: [npm]}
    secrets: [own, {source: shared, mode: 0o440}]
    volumes: ["` + outside.path("machine-id") + `:/id:ro", "./large.txt:/large:ro", "../up.conf:/up:ro", "./start.sh:/start:ro"]
secrets: {own: {file: host.key, x-local: true}, npm: {file: npm.txt}, shared: {file: shared.txt}}
`, "host.key": "of the client", "large.txt": strings.Repeat("y", 300<<10), "npm.txt": "token", "../up.conf": "up", "start.sh": "#!/bin/sh", "shared.txt": "s",
	})
	must(t, os.Chmod(client.path("start.sh"), 0o775))
	d := client.request()
	var sent []string
	for _, f := range d.Project.Files {
		sent = append(sent, f.Name)
	}
	if slices.Sort(sent); !slices.Equal(sent, []string{"../up.conf", "shared.txt", "start.sh"}) {
		t.Errorf("sent %v", sent)
	}
	if _, warnings := a.deploy(d); !strings.Contains(warnings, "larger than 256 KiB") {
		t.Errorf("warnings %q", warnings)
	}
	a.wantMounted("app", "/run/secrets/own", "of a", 0o644)
	a.wantMounted("app", "/run/secrets/shared", "s", 0o440)
	a.wantMounted("app", "/up", "up", 0o644)
	a.wantMounted("app", "/start", "#!/bin/sh", 0o755)
	if a.mounted("app", "/id") != outside.path("machine-id") || !strings.HasPrefix(a.mounted("app", "/start"), a.copies.ProgramDir) || a.read("../up.conf") != "missing" {
		t.Errorf("mounts %s and %s; outside the project: %s", a.mounted("app", "/id"), a.mounted("app", "/start"), a.read("../up.conf"))
	}
}

func TestFilesArePrunedWithTheirRevisions(t *testing.T) {
	t.Parallel()
	a, client, _ := deployed(t)
	copyOfConf := a.mounted("web", "/conf")
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() { _ = follow.Watch(t.Context(), a.copies.Cluster, a.copies.NewStep(func() bool { return true })) })
	client.write(composeFile, strings.Replace(shopFile, `["./conf/my.conf:/conf:ro"]`, "[]", 1))
	for n := range 11 {
		if _, err := os.Stat(copyOfConf); n < 10 && (err != nil || a.read("conf/my.conf") != "level 1") {
			t.Fatalf("the file of a retained revision is gone after %d deploys: %v", n, err)
		}
		a.cluster.Must(t, state.FinishRollout{Revision: a.spec().Revision})
		a.deploy(client.request("TAG=x" + strings.Repeat("x", n)))
	}
	a.await("conf/my.conf", "missing")
	eventually(t, func() bool { _, err := os.Stat(copyOfConf); return err != nil }, func() string { return "the copy is still there" })
}

func TestFileInMountedDirectoryIsNotPruned(t *testing.T) {
	t.Parallel()
	a, client, _ := deployed(t)
	a.await("conf/my.conf", "level 1")
	client.write(composeFile, strings.Replace(shopFile, `["./conf/my.conf:/conf:ro"]`, `["./conf:/conf:ro"]`, 1))
	for n := range 12 {
		a.cluster.Must(t, state.FinishRollout{Revision: a.spec().Revision})
		a.deploy(client.request("TAG=x" + strings.Repeat("x", n)))
	}
	c, _ := a.cluster.Current()
	if _, err := a.project.Follow(c); err != nil || a.read("conf/my.conf") != "level 1" {
		t.Errorf("the mounted directory has %q, error %v", a.read("conf/my.conf"), err)
	}
}

func TestFirstContentDoesNotRecreateLostStorage(t *testing.T) {
	t.Parallel()
	a := newHost(t, replicatest.New(t, "a"), "a", nil).start()
	client := newDirectory(t, map[string]string{
		composeFile: `services: {app: {image: app, volumes: ["./data:/data", "./data/app.json:/app.json"]}}`, "data/app.json": "{}",
	})
	spec, _ := a.deploy(client.request())
	a.wantMounted("app", "/app.json", "{}", 0o644)
	a.cluster.Must(t, state.Place{Service: "app", Slot: 1, Host: "a", Revision: spec.Services["app"].Hash})
	c, _ := a.cluster.Current()
	for i := range c.Of("app") {
		a.cluster.Must(t, state.RecordStorage{ID: i.ID, Mounts: []state.Mount{{Type: "bind", Source: a.path("data"), Target: "/data"}}})
	}
	must(t, os.RemoveAll(a.path("data")))
	a.mounted("app", "/app.json")
	if _, err := os.Stat(a.path("data")); err == nil {
		t.Error("the lost directory was created again")
	}
}

func TestCopiesAreRestoredWithoutALeader(t *testing.T) {
	t.Parallel()
	a, _, _ := deployed(t)
	copyOfConf := a.mounted("web", "/conf")
	a.cluster.Must(t, state.Place{Service: "web", Slot: 1, Host: "a", Revision: a.spec().Services["web"].Hash})
	c, _ := a.cluster.Current()
	for i := range c.Of("web") {
		a.cluster.Must(t, state.Observe{ID: i.ID, Phase: state.Starting, Container: "c1"})
	}
	must(t, os.RemoveAll(a.copies.Dir))
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	wg.Go(func() {
		_ = follow.Watch(t.Context(), a.copies.Cluster, a.copies.NewStep(func() bool { return false }))
	})
	eventually(t, func() bool { _, err := os.Stat(copyOfConf); return err == nil }, func() string { return "the copy is missing" })
}

// Only a new container can give up the service's names for a standby, or get them back.
func TestStandbyKeyReplacesTheDatabase(t *testing.T) {
	t.Parallel()
	a, client, first := deployed(t)
	client.write(composeFile, strings.Replace(shopFile, "    secrets: [password]\n", "    secrets: [password]\n    x-database: {standby: true}\n", 1))
	second, _ := a.deploy(client.request())
	wantRolled(t, first, second, "db")
	client.write(composeFile, shopFile)
	third, _ := a.deploy(client.request())
	wantRolled(t, second, third, "db")
}
