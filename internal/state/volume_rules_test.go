package state_test

import (
	"fmt"
	"testing"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

func TestAnonymousVolumeIsRemovedOnlyIfItIsScratchSpace(t *testing.T) {
	volume := state.Mount{Type: "volume", Source: "f00d", Target: "/files"}
	single := func(s *scene) {
		s.Web.Replicas = 1
		s.WebScale.Desired = 1
	}
	expect := statetest.Rules(t, statetest.With(statetest.New, single), func(s *scene) string {
		if s.Build().KeepsVolume("web", "1", volume) {
			return "kept"
		}
		return "removed"
	})
	scaled := func(s *scene) { s.WebScale.Desired = 2 }
	declared := func(m state.Mount) func(*scene) {
		m.Target = volume.Target
		return func(s *scene) { s.Web.Container.Mounts = []state.Mount{m} }
	}
	expect("one instance", "kept")
	expect("scaled out", "removed", scaled)
	expect("scaled out with a record", "kept", scaled, withRecord(state.Storage{Service: "web", Type: "volume", Source: volume.Source}))
	expect("a database that was scaled out", "kept", scaled, func(s *scene) { s.Web.Database = s.DB.Database })
	expect("replicas", "removed", func(s *scene) { s.Web.Replicas = 2 })
	expect("autoscaling", "removed", func(s *scene) { s.Web.Autoscale = &autoscale.Policy{Min: 1, Max: 2} })
	expect("a job", "removed", func(s *scene) { s.Web.Job = &state.Job{} })
	expect("a global service", "removed", func(s *scene) { s.Web.Global = true })
	expect("instances that share a host", "removed", func(s *scene) { s.Web.OneHost = true })
	expect("declared without a source", "kept", declared(state.Mount{Type: "volume"}))
	expect("declared read-only", "removed", declared(state.Mount{Type: "volume", ReadOnly: true}))
	expect("declared with a name", "removed", declared(state.Mount{Type: "volume", Source: "files"}))
	expect("declared as a tmpfs", "removed", declared(state.Mount{Type: "tmpfs"}))
	expect("listed under tmpfs", "removed", func(s *scene) { s.Web.Container.Tmpfs = map[string]string{"/files/": ""} })
}

func withRecord(v state.Storage) func(*scene) {
	return func(s *scene) { s.Storage = s.Storage.Put(v.Key(), v) }
}

func dataVolume(host, source string) state.Storage {
	return state.Storage{Service: "db", Host: host, Type: "volume", Source: source, Target: "/data"}
}

func TestForgettingStorageLeavesAllOtherData(t *testing.T) {
	forget := resultOf(state.ForgetStorage{Host: "a", Source: "data"}, func(c state.Cluster) string {
		return fmt.Sprintf("records=%d homes=%d", c.Storage.Len(), c.Homes.Len())
	})
	expect := statetest.Rules(t, statetest.With(statetest.New, (*scene).NoStandby), forget)
	data := withRecord(dataVolume("a", "data"))
	replaced := func(s *scene) {
		v := dataVolume("a", "data")
		v.Replaced = s.Time
		withRecord(v)(s)
	}
	noContainer := func(s *scene) { s.Primary.Container = "" }
	stateless := func(s *scene) { s.DB.Stateful = false }
	expect("no record", "no recorded storage")
	expect("mounted", "in use", data)
	expect("no container", "records=0 homes=1", data, noContainer)
	expect("replaced", "records=0 homes=1", replaced)
	expect("the same name on another host", "records=1", data, noContainer, withRecord(dataVolume("b", "data")))
	expect("another volume", "records=1 homes=1", data, noContainer, stateless, withRecord(dataVolume("a", "other")))
	expect("no data is left", "records=0 homes=0", data, noContainer, stateless)
}

func TestStorageIsInUseOnlyIfItIsCurrentAndMounted(t *testing.T) {
	s := statetest.New()
	replaced := dataVolume("b", "data")
	replaced.Replaced = s.Time
	for v, want := range map[state.Storage]bool{dataVolume("a", "data"): true, dataVolume("a", "other"): false, replaced: false} {
		if got := s.Build().InUse(v); got != want {
			t.Errorf("%s: got %t, want %t", v.Key(), got, want)
		}
	}
}

func TestUnrelatedMountsShareNoData(t *testing.T) {
	if unnamed := (state.Mount{Type: "volume"}); unnamed.Contains(unnamed) {
		t.Error("two volumes without a name count as the same volume")
	}
	if named := (state.Mount{Type: "volume", Source: "data"}); named.Contains(state.Mount{Type: "bind", Source: "data"}) {
		t.Error("a volume and a directory count as the same storage")
	}
}
