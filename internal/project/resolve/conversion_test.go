package resolve_test

import (
	"os"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/state"
)

// withHostsDirectory returns a host whose revision has inputs but mounts the hosts' own directories, as the revisions
// of format 9 do. The cluster has a second host named old.
func withHostsDirectory(t *testing.T, files map[string]string, old directory) *host {
	k := replicatest.New(t, "a", "old")
	a := newHost(t, k, "a", files)
	a.peers = map[string]directory{"old": old}
	a.upgrade()
	if spec, _ := a.deploy(newDirectory(t, files).request()); spec.Revision > 1 {
		k.Must(t, state.FinishRollout{Revision: spec.Revision})
	}
	a.wantDirect(true)
	return a
}

func overwriting(d exchange.Deploy, names ...string) exchange.Deploy {
	d.Project.Checkout.Overwrite = names
	return d
}

func (h *host) wantDirect(want bool) {
	h.t.Helper()
	if path := h.mounted("web", "/conf"); (path == h.path("conf.d")) != want {
		h.t.Fatalf("revision %d mounts %s; want the host's directory: %v", h.spec().Revision, path, want)
	}
}

func TestMountedDirectoryIsConvertedOnlyOnRequest(t *testing.T) {
	t.Parallel()
	files := map[string]string{composeFile: confFile, "conf.d/key": "host"}
	a := withHostsDirectory(t, files, newDirectory(t, files))
	first := a.spec()
	a.stop()
	a.start().revision(first.Revision)
	client := newDirectory(t, files)
	if spec, _ := a.deploy(client.request()); spec.Revision != first.Revision {
		t.Fatalf("an unchanged deploy made revision %d", spec.Revision)
	}

	must(t, os.Remove(client.path("conf.d/key")))
	client.write("conf.d/README", "client")
	second, warnings := a.deploy(client.request())
	wantRolled(t, first, second)
	wantText(t, warnings, "your copy differs", "--overwrite conf.d")
	a.wantDirect(true)

	third, _ := a.deploy(overwriting(client.request(), "conf.d"))
	wantRolled(t, first, third, "web")
	a.wantDirect(false)
	if got := a.read("conf.d/key"); got != "host" {
		t.Errorf("the instances that still serve see %q", got)
	}
	a.cluster.Must(t, state.FinishRollout{Revision: third.Revision})
	fourth, _ := a.deploy(client.request())
	wantRolled(t, third, fourth)
}

func TestMountedDirectoryIsConvertedIfNoHostHasFiles(t *testing.T) {
	t.Parallel()
	old := newDirectory(t, map[string]string{"conf.d/key": "old"})
	a := withHostsDirectory(t, map[string]string{composeFile: confFile}, old)
	client := newDirectory(t, map[string]string{composeFile: confFile, "conf.d/README": "client"})
	_, warnings := a.deploy(client.request())
	wantText(t, warnings, "missing or empty on a", "differs from "+a.path("conf.d")+" on old")
	a.wantDirect(true)
	must(t, os.Remove(old.path("conf.d/key")))
	a.deploy(client.request())
	a.wantDirect(false)
}

func TestWritableDirectoryKeepsItsFiles(t *testing.T) {
	t.Parallel()
	for _, mount := range []string{"./conf.d:/conf", "./conf.d/sub:/conf", ".:/conf"} {
		writable := strings.Replace(confFile, "./conf.d:/conf:ro", mount, 1)
		a := newHost(t, replicatest.New(t, "a"), "a", map[string]string{composeFile: writable, "conf.d/sub/live": "data"}).start()
		a.revision(1)
		client := newDirectory(t, map[string]string{composeFile: confFile, "conf.d/a": "1"})
		d := overwriting(client.request(), "conf.d")
		d.Confirm = &state.Confirmation{Storage: []string{"web"}}
		_, warnings := a.deploy(d)
		wantText(t, warnings, "conf.d is not overwritten")
		a.wantDirect(true)
		a.deploy(client.request())
		a.wantDirect(true)
		if got := a.read("conf.d/sub/live"); got != "data" {
			t.Errorf("after %s, the live file is %q", mount, got)
		}
	}
}

func TestRollbackToAStoredDirectoryLeavesData(t *testing.T) {
	t.Parallel()
	a := newHost(t, replicatest.New(t, "a"), "a", nil).start()
	client := newDirectory(t, map[string]string{composeFile: confFile, "conf.d/a": "1"})
	a.deploy(client.request())
	client.write(composeFile, strings.Replace(confFile, ":ro", "", 1))
	d := client.request()
	d.Confirm = &state.Confirmation{Storage: []string{"web"}}
	a.deploy(d)
	a.write("conf.d/a", "changed")
	a.write("conf.d/live", "data")
	a.cluster.Must(t, state.RollBack{Revision: 2, To: 1, Failed: true})
	a.revision(3)
	copied := directory{t, a.mounted("web", "/conf")}
	if got := a.read("conf.d/a") + " " + a.read("conf.d/live") + " " + copied.read("a"); got != "changed data 1" {
		t.Errorf("the host's files and the revision's are %q", got)
	}
}
