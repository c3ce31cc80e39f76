package state_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state"
)

const pgData = "/var/lib/postgresql/data"

func volume(name, target string) state.Mount {
	return state.Mount{Type: "volume", Source: name, Target: target}
}

// anonymous returns the nth volume that Docker might generate for pgData.
func anonymous(n int) state.Mount { return volume(fmt.Sprintf("%064x", n), pgData) }

// database returns a PostgreSQL service whose hash follows its name and mounts.
func database(name string, mounts ...state.Mount) state.Service {
	return state.Service{
		Name: name, Hash: fmt.Sprint(name, mounts), Replicas: 1, Stateful: len(mounts) > 0 && mounts[0].Source != "",
		Database: &state.Database{Engine: "postgres"}, Container: state.Container{Image: "postgres:15", Mounts: mounts},
	}
}

func project(name string, services ...state.Service) state.Spec {
	spec := state.Spec{Project: name, Hash: fmt.Sprint(name, services), Services: map[string]state.Service{}}
	for _, s := range services {
		spec.Services[s.Name] = s
	}
	return spec
}

// storageCluster drives a cluster of hosts a and b as their agents would.
type storageCluster struct {
	*log
	t *testing.T
}

// withDatabase returns a cluster in which db is ready on host a with the mounts.
func withDatabase(t *testing.T, db state.Service, mounts ...state.Mount) storageCluster {
	c := storageCluster{&log{Cluster: state.New(), now: epoch}, t}
	c.ok(state.CreateCluster{ID: "c1"})
	for _, name := range []string{"a", "b"} {
		c.ok(state.RegisterHost{Name: name, Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: state.Format})
	}
	c.ok(c.set(project("shop", db), nil))
	c.run(db.Name, mounts...)
	c.ok(state.FinishRollout{Revision: 1})
	return c
}

func (c storageCluster) ok(cmds ...state.Command) {
	c.t.Helper()
	if err := errors.Join(c.apply(cmds...)...); err != nil {
		c.t.Fatal(err)
	}
}

func (c storageCluster) set(spec state.Spec, confirm *state.Confirmation) state.SetSpec {
	return state.SetSpec{Spec: spec, Base: c.Spec.Revision, By: "a test", Confirm: confirm}
}

// start replaces the instances of a service with one that has the mounts.
func (c storageCluster) start(service string, mounts ...state.Mount) (id string) {
	c.t.Helper()
	c.halt(service)
	c.ok(state.Place{Service: service, Slot: 1, Host: "a", Revision: c.Spec.Services[service].Hash})
	id = state.InstanceID(service, 1, c.index)
	c.observe(id, state.Starting, mounts)
	return id
}

// run is start with an instance that becomes ready.
func (c storageCluster) run(service string, mounts ...state.Mount) {
	c.t.Helper()
	c.observe(c.start(service, mounts...), state.Ready, mounts)
}

func (c storageCluster) observe(id string, phase state.Phase, mounts []state.Mount) {
	c.t.Helper()
	c.ok(state.Observe{ID: id, Phase: phase, Container: "c"})
	i, _ := c.Instances.Get(id)
	if c.NeedsRecord(i, mounts) {
		c.ok(state.RecordStorage{ID: id, Mounts: mounts, Checked: c.ChecksFiles(i), Filled: targets(mounts)})
	}
	if c.NeedsRecord(i, mounts) {
		c.t.Fatal("the agent would record the same storage forever")
	}
}

func (c storageCluster) halt(service string) {
	c.t.Helper()
	for i := range c.Of(service) {
		c.ok(state.Drain{ID: i.ID}, state.Gone{ID: i.ID})
	}
}

// wantData checks the storage that the next container of a service gets.
func (c storageCluster) wantData(service string, want ...state.Mount) {
	c.t.Helper()
	if got := c.Spec.DataOf(service); fmt.Sprint(got) != fmt.Sprint(want) || c.Spec.Services[service].Stateful != (len(want) > 0) {
		c.t.Errorf("%s has %v (stateful: %t), want %v", service, got, c.Spec.Services[service].Stateful, want)
	}
}

func TestAnonymousVolumeFollowsItsService(t *testing.T) {
	for name, db := range map[string]state.Service{
		"declared by the image": database("db"),
		"declared by the file":  database("db", volume("", pgData)),
	} {
		t.Run(name, func(t *testing.T) {
			c := withDatabase(t, db, anonymous(1))
			c.wantData("db", anonymous(1))
			if c.Spec.Revision != 1 || c.Spec.Services["db"].Hash != db.Hash {
				t.Errorf("recording changed the revision to %d and the hash to %s", c.Spec.Revision, c.Spec.Services["db"].Hash)
			}
			changed := db
			changed.Hash = "changed"
			c.ok(c.set(project("shop", changed), nil))
			c.wantData("db", anonymous(1))
			// Revision 1 was stored before the volume was known.
			c.ok(state.RollBack{Revision: 2, To: 1})
			c.wantData("db", anonymous(1))
			c.halt("db")
			c.ok(c.set(project("shop", state.Service{Name: "web", Hash: "w"}), nil))
			c.ok(c.set(project("shop", db), nil))
			c.wantData("db", anonymous(1))
			if !c.KeepsVolume("db", db.Hash, anonymous(1)) {
				t.Error("the volume would be deleted with its container")
			}
		})
	}
}

func TestScratchVolumesAreNotRecorded(t *testing.T) {
	for name, change := range map[string]func(*state.Service, *state.Mount){
		"replicas":     func(s *state.Service, _ *state.Mount) { s.Replicas = 2 },
		"autoscaled":   func(s *state.Service, _ *state.Mount) { s.Autoscale = &autoscale.Policy{Min: 1, Max: 3} },
		"job":          func(s *state.Service, _ *state.Mount) { s.Job = &state.Job{Attempts: 1} },
		"/tmp":         func(_ *state.Service, m *state.Mount) { m.Target = "/tmp" },
		"node_modules": func(_ *state.Service, m *state.Mount) { m.Target = "/app/node_modules" },
	} {
		t.Run(name, func(t *testing.T) {
			s, m := database("web"), anonymous(1)
			s.Database = nil
			change(&s, &m)
			c := withDatabase(t, s, m)
			c.wantData("web")
			if c.KeepsVolume("web", s.Hash, m) {
				t.Error("the volume would outlive its container")
			}
		})
	}
}

func TestStorageChangeNeedsConfirmation(t *testing.T) {
	data := volume("shop_db", pgData)
	withPGData := database("db", data)
	withPGData.Container.Environment = []string{"PGDATA=" + pgData + "/pgdata"}
	scaled := database("db")
	scaled.Replicas = 2
	subpath := data
	subpath.Subpath = "sub"
	parent := volume("shop_db", "/var/lib/postgresql")
	for _, tc := range []struct {
		name string
		has  state.Mount
		next state.Service
		want string
	}{
		{"another volume", data, database("db", volume("other", pgData)), "db would use volume other at " + pgData + " instead of volume shop_db at " + pgData},
		{"a directory", data, database("db", state.Mount{Type: "bind", Source: "/srv/db", Target: pgData}), "would use directory /srv/db"},
		{"tmpfs", data, database("db", state.Mount{Type: "tmpfs", Target: pgData}), "would use tmpfs at"},
		{"another target", data, database("db", parent), "would use volume shop_db at /var/lib/postgresql instead"},
		{"a subpath", data, database("db", subpath), "(subpath sub)"},
		{"no mount", data, database("db"), "db would start without volume shop_db"},
		{"PGDATA", data, withPGData, "PGDATA=" + pgData + "/pgdata"},
		{"a volume that hides the data", parent, database("db", parent, volume("new", pgData)), "would use volume new"},
		{"a rename with a new volume", data, database("pg", volume("shop_pg", pgData)), "pg would take the place of db without its volume shop_db"},
		{"anonymous to named", anonymous(1), database("db", data), "would use volume shop_db"},
		{"anonymous and renamed", anonymous(1), database("pg"), "pg would take the place of db"},
		{"anonymous and scaled", anonymous(1), scaled, "db would start without volume 0000"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			db := database("db", tc.has)
			if tc.has.IsAnonymous() {
				db = database("db")
			}
			c, next := withDatabase(t, db, tc.has), project("shop", tc.next)
			e := c.CheckChange(next, nil)
			if e == nil || !strings.Contains(e.Error(), tc.want) || e.Flags() != "--change-storage db" {
				t.Fatalf("got %v, want %q", e, tc.want)
			}
			for _, confirm := range []*state.Confirmation{nil, {Storage: []string{"web"}}} {
				if err := c.apply(c.set(next, confirm))[0]; !errors.Is(err, state.ErrRefused) || c.Spec.Revision != 1 {
					t.Fatalf("confirmed with %v: revision %d, %v", confirm, c.Spec.Revision, err)
				}
			}
			c.ok(c.set(next, &state.Confirmation{Storage: []string{"db"}}))
			if !c.KeepsVolume("db", db.Hash, tc.has) {
				t.Error("the old storage is not recorded any more")
			}
		})
	}
}

func TestStorageOfARemovedServiceIsStillProtected(t *testing.T) {
	c := withDatabase(t, database("db", volume("shop_db", pgData)), volume("shop_db", pgData))
	c.ok(c.set(project("shop", state.Service{Name: "web", Hash: "w"}), nil))
	if e := c.CheckChange(project("shop", database("db", volume("other", pgData))), nil); e == nil {
		t.Error("the service can return with other storage")
	}
}

func TestStorageIsProtectedBeforeItIsRecorded(t *testing.T) {
	c := withDatabase(t, database("db", volume("shop_db", pgData)))
	if e := c.CheckChange(project("shop", database("db", volume("other", pgData))), nil); e == nil {
		t.Error("the change needs no confirmation")
	}
}

func TestRenamedServiceKeepsItsStorageAndHost(t *testing.T) {
	data := volume("shop_db", pgData)
	c := withDatabase(t, database("db", data), data)
	c.ok(c.set(project("shop", database("pg", data)), nil))
	if host := c.HomeOf(c.Spec.Services["pg"]); host != "a" {
		t.Errorf("the home of pg is %q, want a", host)
	}
	if all := c.ExpectedStorage("a"); len(all) != 1 || all[0].Service != "pg" || !all[0].Filled {
		t.Errorf("storage: %+v", all)
	}
}

func TestProjectChangeNeedsConfirmation(t *testing.T) {
	c := withDatabase(t, database("db"), anonymous(1))
	next := project("blog", database("db"))
	e := c.CheckChange(next, &state.Confirmation{Project: "blog"})
	if e == nil || e.Flags() != "--replace-project shop --change-storage db" {
		t.Fatalf("got %v", e)
	}
	confirm := &state.Confirmation{Project: "shop", Storage: []string{"db"}}
	if e := c.CheckChange(next, confirm); e != nil {
		t.Fatal(e)
	}
	c.ok(c.set(next, confirm))
	c.wantData("db")

	plain := func(name string) state.Service {
		return state.Service{Name: name, Hash: name, Container: state.Container{Image: name + ":1"}}
	}
	c.ok(c.set(project("blog", plain("web"), plain("worker")), nil))
	if e := c.CheckChange(project("blog", plain("wiki")), nil); e == nil || !strings.Contains(e.Error(), "would remove web, worker") {
		t.Errorf("another application under the same name: %v", e)
	}
}

func TestRollbackAcrossAStorageChange(t *testing.T) {
	old, next := volume("old", pgData), volume("new", pgData)
	changed := func(t *testing.T) storageCluster {
		c := withDatabase(t, database("db", old), old)
		c.ok(c.set(project("shop", database("db", next)), &state.Confirmation{Storage: []string{"db"}}))
		return c
	}
	automatic := state.RollBack{Revision: 2, To: 1, Failed: true, Why: "web failed"}
	t.Run("automatic if the new storage never served", func(t *testing.T) {
		c := changed(t)
		c.start("db", next)
		c.ok(automatic)
		c.wantData("db", old)
		if all := c.ExpectedStorage("a"); len(all) != 1 || all[0].Source != "old" {
			t.Errorf("expected storage: %+v", all)
		}
	})
	t.Run("paused if it may hold writes", func(t *testing.T) {
		c := changed(t)
		c.run("db", next)
		c.ok(automatic)
		c.wantData("db", next)
		if r, _ := c.Releases.Get(state.ReleaseKey(2)); r.State != state.ReleasePaused || !strings.Contains(r.Why, "rollback --change-storage db") {
			t.Errorf("the release is %s: %s", r.State, r.Why)
		}
		if err := c.apply(state.RollBack{Revision: 2, To: 1})[0]; !errors.Is(err, state.ErrRefused) {
			t.Errorf("an unconfirmed rollback: %v", err)
		}
		c.ok(state.RollBack{Revision: 2, To: 1, Confirm: &state.Confirmation{Storage: []string{"db"}}})
		c.wantData("db", old)
	})
}

func TestForgetStorage(t *testing.T) {
	c := withDatabase(t, database("db"), anonymous(1))
	forget := state.ForgetStorage{Host: "a", Source: anonymous(1).Source}
	if err := c.apply(forget)[0]; !errors.Is(err, state.ErrRefused) {
		t.Errorf("while the service runs: %v", err)
	}
	c.halt("db")
	c.ok(forget)
	c.wantData("db")
	c.run("db", anonymous(2))
	c.wantData("db", anonymous(2))
}

func TestAnonymousVolumeMovesWithItsService(t *testing.T) {
	c := withDatabase(t, database("db"), anonymous(1))
	c.moveToB()
	c.ok(state.RemoveHost{Name: "a"})
	c.wantData("db", anonymous(1))
	if all := c.ExpectedStorage("b"); len(all) != 1 || !all[0].Filled {
		t.Errorf("storage on b: %+v", all)
	}
}

func targets(mounts []state.Mount) (all []string) {
	for _, m := range mounts {
		all = append(all, m.Target)
	}
	return all
}

// filled returns the targets that must contain files when the next container starts.
func (c storageCluster) filled() (all []string) {
	for _, s := range c.ExpectedStorage("a") {
		if s.Filled {
			all = append(all, s.Target)
		}
	}
	return all
}

func TestOnlyTheDataDirectoryMustKeepItsFiles(t *testing.T) {
	mounts := []state.Mount{volume("db", pgData), volume("socket", "/var/run/postgresql"), volume("dumps", "/backups")}
	c := withDatabase(t, database("db", mounts...), mounts...)
	if got := c.filled(); len(got) != 1 || got[0] != pgData {
		t.Errorf("got %q, want only the data directory", got)
	}
}

func TestForgetStorageAllowsANewImageVolume(t *testing.T) {
	parent := volume("db", "/var/lib/postgresql")
	c := withDatabase(t, database("db", parent), parent, anonymous(1))
	c.halt("db")
	c.ok(state.ForgetStorage{Host: "a", Source: anonymous(1).Source})
	if got := c.filled(); len(got) != 0 {
		t.Errorf("%q would keep the database from starting", got)
	}
}

func TestRollbackReturnsToAReplacedAnonymousVolume(t *testing.T) {
	c := withDatabase(t, database("db"), anonymous(1))
	c.ok(c.set(project("shop", database("db", state.Mount{Type: "tmpfs", Target: pgData})), &state.Confirmation{Storage: []string{"db"}}))
	c.wantData("db")
	c.ok(state.RollBack{Revision: 2, To: 1})
	c.wantData("db", anonymous(1))
	if host := c.HomeOf(c.Spec.Services["db"]); host != "a" || len(c.ExpectedStorage("a")) != 1 {
		t.Errorf("home %q, storage %+v", host, c.ExpectedStorage("a"))
	}
}

func TestAutomaticRollbackReleasesTheVolumeOfTheFailedImage(t *testing.T) {
	c := withDatabase(t, state.Service{Name: "web", Hash: "1", Replicas: 1})
	c.ok(c.set(project("shop", state.Service{Name: "web", Hash: "2", Replicas: 1}), nil))
	c.start("web", anonymous(1))
	c.wantData("web", anonymous(1))
	c.ok(state.RollBack{Revision: 2, To: 1, Failed: true})
	c.wantData("web")
}

func TestStorageChangeNamesTheHostThatHasTheData(t *testing.T) {
	old, next := volume("old", pgData), volume("new", pgData)
	c := withDatabase(t, database("db", old), old)
	c.ok(c.set(project("shop", database("db", next)), &state.Confirmation{Storage: []string{"db"}}))
	c.run("db", next)
	c.moveToB()
	if e := c.CheckChange(project("shop", database("db", old)), nil); e == nil || !strings.Contains(e.Error(), "volume old (empty on b; its data is on a)") {
		t.Errorf("got %v", e)
	}
}

func (c storageCluster) moveToB() {
	c.t.Helper()
	c.ok(state.BeginTask{Kind: state.TaskMove, Service: "db", Host: "b"})
	task, _ := c.Tasks.Get("db")
	c.halt("db")
	c.ok(state.FinishTask{ID: task.ID, Service: "db"})
}
