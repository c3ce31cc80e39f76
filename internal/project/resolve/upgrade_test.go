package resolve_test

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/state"
)

// upgrade runs a host's own files as an early version did, and then restarts the host with this version.
func (h *host) upgrade() (*host, state.Spec) {
	h.storesOnlyTheFile = true
	h.start()
	eventually(h.t, func() bool { return h.spec().Revision == 1 }, h.problem)
	h.cluster.Must(h.t, state.FinishRollout{Revision: 1})
	if h.spec().Inputs != nil {
		h.t.Fatal("the early revision has inputs")
	}
	h.stop()
	h.storesOnlyTheFile = false
	return h, h.start().revision(1)
}

func upgraded(t *testing.T) (*host, state.Spec) {
	return newHost(t, replicatest.New(t, "a"), "a", shop()).upgrade()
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
	a, _ := newHost(t, k, "a", files).upgrade()
	outside.write("syslog", "two")
	c, _ := k.Current()
	if edits, err := a.project.Edits(c); edits != "" || err != nil {
		t.Errorf("edits %q, %v", edits, err)
	}
}
