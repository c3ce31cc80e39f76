package state_test

import (
	"flag"
	"path/filepath"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

var writeMaintenanceLog = flag.Bool("write-maintenance-log", false, "write testdata/v14-maintenance, which must never change again")

func threeHosts() []state.Command {
	cmds := []state.Command{state.CreateCluster{ID: "c1"}}
	for _, name := range []string{"a", "b", "c"} {
		cmds = append(cmds, state.RegisterHost{Name: name, Address: "127.0.0.1", CPUs: 2, Memory: 4 << 30, Format: 14})
	}
	return cmds
}

func endPhase(c state.Cluster) state.AdvanceMaintenance {
	return state.AdvanceMaintenance{ID: c.Maintenance.ID, Host: c.Maintenance.Host(), Phase: c.Maintenance.Phase, Boot: "old"}
}

// commitMaintenance maintains one host, fails at the next, and reboots the third by hand.
func commitMaintenance(commit func(...state.Command), c *state.Cluster) {
	commit(threeHosts()...)
	settings := &state.MaintenanceSettings{Schedule: "@weekly", Timezone: "Europe/Berlin", Exec: []string{"/bin/true"}}
	commit(state.SetSpec{Spec: state.Spec{Hash: "1", Project: "acme", Maintenance: settings}})
	commit(state.ScheduleMaintenance{Schedule: "@weekly Europe/Berlin", Next: epoch.Add(time.Hour)})
	commit(state.StartMaintenance{By: "root", Hosts: []string{"a", "b"}, Down: "redis"})
	for range 4 {
		commit(endPhase(*c))
	}
	commit(state.ReportBoot{Host: "a", Boot: "new", Works: true})
	commit(endPhase(*c))
	commit(endPhase(*c))
	failure := endPhase(*c)
	failure.Error = "the host is lost"
	commit(failure, state.CancelMaintenance{By: "root"})
	commit(state.AnnounceReboot{Host: "c", Boot: "old"})
}

func TestRoundResumesOnlyHostsThatWork(t *testing.T) {
	if *writeMaintenanceLog {
		keepOldLog(t, filepath.Join("testdata", "v14-maintenance"), commitMaintenance)
	}
	l := &log{Cluster: state.New(), now: epoch}
	commitMaintenance(func(cmds ...state.Command) { l.must(t, cmds...) }, &l.Cluster)
	for name, want := range map[string]bool{"a": false, "b": true, "c": true} {
		if h, _ := l.Hosts.Get(name); h.Draining != want || h.AutoResume != want {
			t.Errorf("%s is draining: %v, until it works: %v; want %v", name, h.Draining, h.AutoResume, want)
		}
	}
}

func TestRoundGuardsItsHost(t *testing.T) {
	l := &log{Cluster: state.New(), now: epoch}
	l.must(t, threeHosts()...)
	l.must(t, state.StartMaintenance{By: "root", Hosts: []string{"a"}})
	stale := endPhase(l.Cluster)
	for range 3 {
		l.must(t, endPhase(l.Cluster))
	}
	l.must(t, state.ReportBoot{Host: "a", Boot: "old", Works: true}, state.AnnounceReboot{Host: "b", Boot: "old"})
	for name, cmd := range map[string]state.Command{
		"a step of an earlier phase": stale,
		"a second round":             state.StartMaintenance{By: "root", Hosts: []string{"c"}},
		"an operator's resume":       state.DrainHost{Name: "a", Off: true},
		"a second reboot":            endPhase(l.Cluster),
	} {
		if _, errs := state.Apply(l.Cluster, l.Index+1, state.Proposal{At: l.now, Commands: []state.Command{cmd}}); errs[0] == nil {
			t.Errorf("%s is accepted", name)
		}
	}
	l.must(t, state.ReportBoot{Host: "b", Boot: "new", Works: true}, state.DrainHost{Name: "a"})
	l.must(t, endPhase(l.Cluster), state.ReportBoot{Host: "a", Boot: "new", Works: true})
	if h, _ := l.Hosts.Get("a"); !h.Draining || l.Maintenance.Phase != state.MaintenanceChecking {
		t.Errorf("after a reboot during an operator's drain, the host is %+v and the round is %+v", h, l.Maintenance)
	}
}
