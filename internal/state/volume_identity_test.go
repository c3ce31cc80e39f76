package state_test

import (
	"flag"
	"path/filepath"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

var writeIdentityLog = flag.Bool("write-identity-log", false, "write testdata/v23-identity")

// commitImport commits a database that starts on the anonymous volume of docker compose's container.
func commitImport(commit func(...state.Command), c *state.Cluster) {
	m := anonymous(1)
	commit(state.CreateCluster{ID: "c1"}, state.RegisterHost{Name: "a", Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: state.Format})
	found := state.Storage{Project: "shop", Service: "db", Host: "a", Type: m.Type, Source: m.Source, Target: m.Target, Anonymous: true, Hostname: "old"}
	commit(state.ImportStorage{Storage: []state.Storage{found}}, state.SetSpec{Spec: project("shop", database("db")), By: "root"})
	commit(state.Place{Service: "db", Slot: 1, Host: "a", Revision: c.Spec.Services["db"].Hash})
	id := state.InstanceID("db", 1, c.Index)
	commit(state.Observe{ID: id, Phase: state.Starting, Container: "c"})
	commit(state.RecordStorage{ID: id, Mounts: []state.Mount{m}, Identity: state.Identity{Directories: map[string]string{pgData: "7"}}})
}

func TestImportedStorageIsBoundWithItsHostname(t *testing.T) {
	if *writeIdentityLog {
		keepOldLog(t, filepath.Join("testdata", "v23-identity"), commitImport)
	}
	c := storageCluster{&log{Cluster: state.New(), now: epoch}, t}
	commitImport(c.ok, &c.Cluster)
	db := c.Spec.Services["db"]
	if needed := c.NeededStorage("a", db); c.HomeOf(db) != "a" || c.HostnameOf(db) != "old" || len(needed) != 1 || needed[0].Directory != "7" {
		t.Errorf("db has the home %q, the hostname %q and the storage %+v", c.HomeOf(db), c.HostnameOf(db), needed)
	}
	if errs := c.apply(state.ImportStorage{Storage: []state.Storage{{Service: "db", Host: "a"}}}); errs[0] == nil {
		t.Error("a running service has got other storage")
	}
}

func TestHostnameLastsAsLongAsTheStorage(t *testing.T) {
	data := volume("shop_db", pgData)
	c := withDatabase(t, database("db", data), data)
	// The instance was started by a version that recorded no identity.
	for i := range c.Of("db") {
		id := state.Identity{Hostname: "first"}
		if !c.NeedsIdentity(i, []state.Mount{data}, id) {
			t.Fatal("the hostname of a running instance is not recorded")
		}
		if c.ok(state.RecordStorage{ID: i.ID, Mounts: []state.Mount{data}, Identity: id}); c.NeedsIdentity(i, []state.Mount{data}, id) {
			t.Fatal("the agent would record the same identity forever")
		}
	}
	c.halt("db")
	c.ok(c.set(project("shop", database("renamed", data)), nil))
	if got := c.HostnameOf(c.Spec.Services["renamed"]); got != "first" {
		t.Errorf("the renamed service gets the hostname %q", got)
	}
	c.ok(state.ForgetStorage{Host: "a", Source: data.Source})
	if got := c.HostnameOf(c.Spec.Services["renamed"]); got != "" {
		t.Errorf("new storage gets the hostname %q", got)
	}
}
