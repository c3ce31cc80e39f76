package resolve_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/project/compose"
	"github.com/supervisord/supervisord/internal/project/deploy"
	"github.com/supervisord/supervisord/internal/state"
)

// rejected returns the message and hint with which a deploy is rejected.
func (h *host) rejected(d exchange.Deploy, want ...string) string {
	h.t.Helper()
	_, err := h.releases.Deploy(h.t.Context(), d)
	e, ok := errors.AsType[*exchange.Error](err)
	if !ok {
		h.t.Fatalf("got %v, want a rejection", err)
	}
	text := e.Message + "; " + e.Hint
	wantText(h.t, text, want...)
	return text
}

func wantText(t *testing.T, text string, want ...string) {
	t.Helper()
	for _, part := range want {
		if !strings.Contains(text, part) {
			t.Errorf("%q lacks %q", text, part)
		}
	}
}

func TestConflictOmitsTheLinesOfAWrappedSecret(t *testing.T) {
	t.Parallel()
	files := shop()
	files[".env"] += "KEY=bWFya2Vy\nMk7qAAAA\nMk7qBB==\nMk7qCCC=\nDEBUG=\n"
	a := newHost(t, replicatest.New(t, "a"), "a", files).start()
	a.revision(1)
	text := a.rejected(newDirectory(t, shop()).request(), "DEBUG in .env, KEY in .env, a line without a value in .env (")
	if strings.Contains(text, "Mk7q") {
		t.Errorf("%q has a part of the secret", text)
	}
}

func TestUserRedeploysAnEarlierReleaseDirectory(t *testing.T) {
	t.Parallel()
	a := newHost(t, replicatest.New(t, "a"), "a", shop()).start()
	a.revision(1)
	first, second := newDirectory(t, shop()), newDirectory(t, shop())
	// An older client identifies only its directory. The user inherits what it has deployed.
	older := first.request()
	older.Project.Checkout.Person = ""
	a.deploy(older)
	first.write(".env", "COLOR=two\n")
	second.write(".env", "COLOR=three\n")
	for _, d := range []directory{first, second, first} {
		a.deploy(d.request("HOME=/home/ann"))
	}
	a.rejected(second.request("HOME=/home/bob"), "someone else")
}

func TestDeployKeepsValuesSetOnAHost(t *testing.T) {
	t.Parallel()
	a := newHost(t, replicatest.New(t, "a"), "a", shop()).start()
	a.revision(1)
	dev := newDirectory(t, shop())
	dev.write(".env", "COLOR=marker\n")
	dev.write("password.txt", "marker")
	d := dev.request()
	if text := a.rejected(d, "COLOR in .env, password.txt (last set on a host)", "--overwrite .env"); strings.Contains(text, "marker") {
		t.Errorf("%q has a value", text)
	}
	d.Project.Checkout = nil
	a.rejected(d, "project.checkout.overwrite")
	d = dev.request()
	d.Project.Checkout.Overwrite = []string{"COLOR", "password.txt"}
	a.deploy(d)
	if saved := a.saved("password.txt.replaced-*"); len(saved) != 1 || saved[0] != "first" {
		t.Errorf("saved %q", saved)
	}
	a.rollBack(1)
	a.deploy(dev.request())
}

func TestDeployDoesNotBringBackAReplacedValue(t *testing.T) {
	t.Parallel()
	a, alice, _ := deployed(t)
	alice.write("web.env", "KEY=two\n")
	a.deploy(alice.request())
	bob := newDirectory(t, shop())
	bob.write("web.env", "KEY=one\nOTHER=1\n")
	a.rejected(bob.request(), "KEY in web.env (someone else")
	// The spelling of a value does not matter.
	bob.write("web.env", "\ufeffexport KEY=\"two\"\r\nOTHER=1\r\n")
	a.deploy(bob.request())
	a.rejected(alice.request(), "OTHER in web.env (added by someone else)")
}

func TestOnePlaceIsNeverAsked(t *testing.T) {
	t.Parallel()
	a := newHost(t, replicatest.New(t, "a"), "a", shop()).start()
	a.revision(1)
	client := newDirectory(t, shop())
	if spec, _ := a.deploy(client.request()); spec.Revision != 1 {
		t.Fatalf("an unchanged deploy made revision %d", spec.Revision)
	}
	for _, color := range []string{"blue", "red", "blue"} {
		client.write(".env", "COLOR="+color+"\n")
		a.deploy(client.request())
		a.deploy(client.request("COLOR=shell"))
	}
	a.rollBack(1)
	a.deploy(client.request())
}

const confFile = `{name: shop, services: {web: {image: app, volumes: ["./conf.d:/conf:ro"]}}}`

func TestDirectoryTravels(t *testing.T) {
	t.Parallel()
	a := newHost(t, replicatest.New(t, "a"), "a", nil).start()
	client := newDirectory(t, map[string]string{composeFile: confFile, "conf.d/a": "1", "conf.d/sub/b": "2", "conf.d/a~": "x"})
	want := func(files ...string) {
		t.Helper()
		d := directory{t, a.mounted("web", "/conf")}
		var got []string
		for _, name := range []string{"a", "a~", "sub/b", "c"} {
			got = append(got, d.read(name))
		}
		if strings.Join(got, " ") != strings.Join(files, " ") {
			t.Errorf("the container sees %q, want %q", got, files)
		}
	}
	first, _ := a.deploy(client.request())
	want("1", "missing", "2", "missing")
	for _, d := range []exchange.Deploy{client.request(), a.request(), {Text: confFile}} {
		if spec, _ := a.deploy(d); spec.Revision != 1 {
			t.Fatalf("an unchanged deploy made revision %d", spec.Revision)
		}
	}
	// This is the daemon's temporary file for conf.d/a.
	a.write("conf.d/.a5906003764039742439", "partial")
	if spec, _ := a.deploy(client.request()); spec.Revision != 1 {
		t.Fatalf("a temporary file made revision %d", spec.Revision)
	}
	a.write("conf.d/c", "3")
	wantRolled(t, first, a.revision(2), "web")
	must(t, os.RemoveAll(client.path("conf.d/sub")))
	_, warnings := a.deploy(client.request())
	wantText(t, warnings, "conf.d/c")
	want("1", "missing", "missing", "3")
	a.await("conf.d/sub/b", "missing")
	a.rollBack(1)
	want("1", "missing", "2", "missing")
	a.await("conf.d/c", "missing")
}

func TestDirectoryThatCannotTravelIsCompared(t *testing.T) {
	t.Parallel()
	a := newHost(t, replicatest.New(t, "a"), "a", nil).start()
	spec, _ := a.deploy(exchange.Deploy{Text: `{name: shop, services: {web: {image: app}}}`})
	a.cluster.Must(t, state.Place{Service: "web", Slot: 1, Host: "a", Revision: spec.Services["web"].Hash})
	c, _ := a.cluster.Current()
	for i := range c.Of("web") {
		a.cluster.Must(t, state.Observe{ID: i.ID, Phase: state.Starting, Container: "c1"}, state.Observe{ID: i.ID, Phase: state.Ready, Container: "c1"})
	}
	client := newDirectory(t, map[string]string{composeFile: confFile, "conf.d/big": strings.Repeat("x", 300<<10)})
	p, err := compose.Load(t.Context(), client.path(composeFile), compose.Options{WarnUnstored: true})
	if err != nil || len(p.Warnings) != 1 || !strings.Contains(p.Warnings[0].Text, "larger than 256 KiB") {
		t.Errorf("validation: %+v, %v", p, err)
	}
	a.rejected(client.request(), "empty directory: conf.d for web on a")
	a.write("conf.d/big", strings.Repeat("y", 300<<10))
	_, warnings := a.deploy(client.request())
	wantText(t, warnings, "your copy differs")
}

func TestServiceKeepsItsLastBuild(t *testing.T) {
	t.Parallel()
	a := newHost(t, replicatest.New(t, "a"), "a", nil).start()
	d := exchange.Deploy{Text: "services:\n  web: {image: app, build: .}\n  worker: {image: app}\n"}
	built := d
	built.Images = map[string]string{"web": "app:latest-aaaaaaaaaaaa"}
	first, _ := a.deploy(built)
	second, warnings := a.deploy(d)
	wantRolled(t, first, second)
	wantText(t, warnings, "web keeps its last build")
}

// noImages is a host without images.
type noImages struct{ images }

func (noImages) Look(context.Context, string) (state.NamedImage, bool, error) {
	return state.NamedImage{}, false, nil
}

func TestDryRunHasTheWarningsOfTheDeploy(t *testing.T) {
	t.Parallel()
	a := newHost(t, replicatest.New(t, "a"), "a", nil).start()
	client := newDirectory(t, map[string]string{composeFile: `services:
  web:
    image: app
    build: .
    pull_policy: never
    volumes: [./conf.d:/conf:ro]
  worker: {image: other, pull_policy: never}
`, "conf.d/big": strings.Repeat("x", 300<<10)})
	d := client.request()
	d.Images = map[string]string{"web": "app:latest-aaaaaaaaaaaa"}
	a.deploy(d)
	a.releases.Names = noImages{}
	client.write(composeFile, strings.Replace(client.read(composeFile), "other", "another", 1))
	c, _ := a.cluster.Current()
	_, previewed, err := a.releases.Preview(t.Context(), c, client.request(), deploy.Pins{Names: noImages{}, Log: slog.New(slog.DiscardHandler)})
	must(t, err)
	_, warnings := a.deploy(client.request())
	wantText(t, warnings, "keeps its last build", "missing or empty on a", "worker has pull_policy: never")
	if got := strings.Join(previewed, "\n"); got != warnings {
		t.Errorf("the dry run warns:\n%s\nand the deploy:\n%s", got, warnings)
	}
}

func TestRevisionHasUsersAndKnownContentIsOmitted(t *testing.T) {
	t.Parallel()
	a := newHost(t, replicatest.New(t, "a"), "a", nil).start()
	spec, _ := a.deploy(newDirectory(t, map[string]string{
		composeFile: `services: {web: {image: app, volumes: ["./big.txt:/big:ro"], x-ingress: {hosts: [_], port: 80, basic_auth: users}}}`,
		"users":     "\ufeffu:hash \n", "big.txt": strings.Repeat("x", 200<<10),
	}).request())
	if got := spec.Services["web"].Ingress.Users.Text; got != "u:hash\n" {
		t.Errorf("the users are %q", got)
	}
	c, _ := a.cluster.Current()
	spec.Source += "\n"
	data, err := state.Encode(state.Proposal{Commands: []state.Command{c.OmitKnown(state.SetSpec{Spec: spec, Base: 1, By: "a test"})}})
	must(t, err)
	p, err := state.Decode(data)
	must(t, err)
	a.cluster.Must(t, p.Commands...)
	before, _ := spec.Inputs.File("big.txt")
	if after, _ := a.revision(2).Inputs.File("big.txt"); len(data) > 10<<10 || &after.Data[0] != &before.Data[0] {
		t.Errorf("the entry has %d bytes, or the content is in memory twice", len(data))
	}
}

func TestWritableFileIsNotCreatedOutsideTheProject(t *testing.T) {
	t.Parallel()
	a, outside := newHost(t, replicatest.New(t, "a"), "a", nil).start(), t.TempDir()
	must(t, os.Symlink(outside, a.path("conf")))
	spec, warnings := a.deploy(newDirectory(t, map[string]string{
		composeFile: `services: {app: {image: app, volumes: ["./conf/b.conf:/o"]}}`, "conf/b.conf": "b",
	}).request())
	wantText(t, warnings, "outside the project directory")
	_, err := a.copies.Source(spec.Services["app"].Container.Mounts[0])
	if _, missing := os.Stat(filepath.Join(outside, "b.conf")); err == nil || missing == nil {
		t.Errorf("the mount's error is %v, and the file's %v", err, missing)
	}
}

func TestUsersShareADirectory(t *testing.T) {
	t.Parallel()
	a := newHost(t, replicatest.New(t, "a"), "a", shop()).start()
	a.revision(1)
	shared := newDirectory(t, shop())
	a.deploy(shared.request("HOME=/home/ann"))
	for _, step := range [][2]string{{"two", "/home/ann"}, {"three", "/home/ann"}, {"two", "/root"}} {
		shared.write(".env", "COLOR="+step[0]+"\n")
		a.deploy(shared.request("HOME=" + step[1]))
	}
}

func TestFileWithByteOrderMarkIsNoEdit(t *testing.T) {
	t.Parallel()
	a, client, _ := deployed(t)
	const utf16 = "\xff\xfea\x00"
	client.write("conf/my.conf", utf16)
	client.write("web.env", "\ufeffKEY=two\r\n")
	spec, _ := a.deploy(client.request())
	c, _ := a.cluster.Current()
	if edits, err := a.project.Edits(c); edits != "" || err != nil || c.Spec.Revision != spec.Revision {
		t.Errorf("revision %d has the edits %q: %v", c.Spec.Revision, edits, err)
	}
	a.wantMounted("web", "/conf", utf16, 0o644)
}
