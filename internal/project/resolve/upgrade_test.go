package resolve_test

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/state"
)

// mixed returns a host that runs the shop from its own files in a cluster with an older host.
func mixed(t *testing.T) (*host, state.Spec) {
	k := replicatest.New(t, "a")
	k.Must(t, state.RegisterHost{Name: "old", Server: "old", Format: 7})
	a := newHost(t, k, "a", shop()).start()
	eventually(t, func() bool { return a.spec().Revision == 1 }, a.problem)
	k.Must(t, state.FinishRollout{Revision: 1})
	if a.spec().Inputs != nil {
		t.Fatal("an older host would drop the inputs")
	}
	return a, a.spec()
}

func upgraded(t *testing.T) (*host, state.Spec) {
	a, first := mixed(t)
	a.cluster.Must(t, state.RegisterHost{Name: "old", Server: "old", Format: state.Format})
	a.revision(1)
	return a, first
}

func TestMixedClusterReadsTheHostsFiles(t *testing.T) {
	t.Parallel()
	a, _ := mixed(t)
	client := newDirectory(t, shop())
	client.write(".env", "COLOR=blue\n")
	done, err := a.releases.Deploy(t.Context(), client.request())
	if err != nil || done.Revision != 1 || !strings.Contains(strings.Join(done.Warnings, "\n"), "until all hosts are upgraded") {
		t.Errorf("%+v, %v", done, err)
	}
}

func TestFirstDeployAfterUpgradeReplacesNothing(t *testing.T) {
	t.Parallel()
	a, first := upgraded(t)
	second, _ := a.deploy(exchange.Deploy{Images: map[string]string{"web": "acme/web:2"}})
	wantRolled(t, first, second, "web")
	third, _ := a.deploy(newDirectory(t, shop()).request("TAG=2"))
	wantRolled(t, second, third)
	a.wantMounted("db", "/run/secrets/password", "first", 0o644)
	a.write("conf/my.conf", "level 2")
	wantRolled(t, third, a.revision(4), "web")
}

func TestFirstEditAfterUpgradeReplacesOnlyItsUsers(t *testing.T) {
	t.Parallel()
	a, first := upgraded(t)
	a.write("conf/my.conf", "level 2")
	wantRolled(t, first, a.revision(2), "web")
}

// The revision from before the upgrade mounts the host's files, so they must outlast a
// release that may be rolled back to it.
func TestFailedFirstDeployLeavesTheHostsFiles(t *testing.T) {
	t.Parallel()
	a, first := upgraded(t)
	client := newDirectory(t, shop())
	client.write("conf/my.conf", "broken")
	second, _ := a.deploy(overwriting(client.request(), "conf/my.conf"))
	wantRolled(t, first, second, "web")
	a.wantMounted("web", "/conf", "broken", 0o644)
	a.cluster.Must(t, state.RollBack{Revision: 2, To: 1, Failed: true})
	a.revision(3)
	a.wantMounted("web", "/conf", "level 1", 0o644)

	a.cluster.Must(t, state.FinishRollout{Revision: 3})
	client.write("conf/my.conf", "level 2")
	a.deploy(client.request())
	a.cluster.Must(t, state.FinishRollout{Revision: 4})
	a.await("conf/my.conf", "level 2")
}

func TestDaemonsVariableIsAnEditOnlyIfItChanges(t *testing.T) {
	t.Parallel()
	a := newHost(t, replicatest.New(t, "a"), "a", shop())
	a.environ = []string{"TAG=5", "INVOCATION_ID=1"}
	first := a.start().revision(1)
	a.stop()
	a.environ = []string{"TAG=6", "INVOCATION_ID=2"}
	second := a.start().revision(2)
	a.stop()
	a.environ = []string{"TAG=6", "INVOCATION_ID=3"}
	a.start().synced()
	c, _ := a.cluster.Current()
	edits, err := a.project.Edits(c)
	if first.Services["web"].Container.Named != "acme/web:5" || second.Services["web"].Container.Named != "acme/web:6" || edits != "" || err != nil {
		t.Errorf("images %s and %s, edits %q, %v", first.Services["web"].Container.Named, second.Services["web"].Container.Named, edits, err)
	}
}

func TestHostFileOutsideTheProjectIsNoEdit(t *testing.T) {
	t.Parallel()
	outside, files := newDirectory(t, map[string]string{"syslog": "one"}), shop()
	files[composeFile] = strings.Replace(shopFile, `"./conf/my.conf:/conf:ro"`, "{type: bind, source: "+outside.path("syslog")+", target: /log, read_only: true}", 1)
	k := replicatest.New(t, "a")
	k.Must(t, state.RegisterHost{Name: "old", Server: "old", Format: 7})
	a := newHost(t, k, "a", files).start()
	eventually(t, func() bool { return a.spec().Revision == 1 }, a.problem)
	k.Must(t, state.RegisterHost{Name: "old", Server: "old", Format: state.Format})
	a.revision(1)
	outside.write("syslog", "two")
	c, _ := k.Current()
	if edits, err := a.project.Edits(c); edits != "" || err != nil {
		t.Errorf("edits %q, %v", edits, err)
	}
}
