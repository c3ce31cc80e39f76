package setup

import (
	"fmt"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func TestRestartWaitsForOperations(t *testing.T) {
	for want, operation := range map[string]func(*view){
		"h9 is lost":                     func(v *view) { v.Hosts = []api.Host{{Name: "h9", State: api.HostLost}} },
		"h9 is in maintenance":           func(v *view) { v.Hosts = []api.Host{{Name: "h9", Maintenance: "draining"}} },
		"restore of web is running":      func(v *view) { v.Services[0].Backup = &api.BackupStatus{Task: &state.Task{}} },
		"restore of blog.web is running": func(v *view) { v.Services[2].Backup = &api.BackupStatus{Task: &state.Task{}} },
	} {
		hosts := form(bare(1), "0.9.0")
		hosts[0].Shell = &fakeHost{status: *hosts[0].Status, earlier: operation, defect: func(*view) {}}
		if changed, err := runSetup(t, hosts); len(changed) > 0 || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("changed %v with error %v, want %q", changed, err, want)
		}
	}
}

func TestIdleClusterAllowsARestart(t *testing.T) {
	for name, s := range map[string]api.Status{
		"the host itself is lost": {Host: "h1", Hosts: []api.Host{{Name: "h1", State: api.HostLost}}},
		"a pool host is lost":     {Host: "h1", Hosts: []api.Host{{Name: "p1", State: api.HostLost, Pool: true}}},
		"no backup is running":    {Services: []api.Service{{Name: "db", Backup: &api.BackupStatus{}}}},
	} {
		if err := checkIdle(s); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestSetupFailsIfPortsAreUnfiltered(t *testing.T) {
	for key, fails := range map[problems.Key]bool{problems.PortsUnfiltered: true, problems.InstancesPublic: false} {
		hosts := form(bare(2), current)
		hosts[1].Status.Problems = []problems.Problem{{Key: key, Summary: "the summary"}}
		_, err := upgrade(t, hosts, nil)
		if (err != nil) != fails || (fails && !strings.Contains(err.Error(), "the summary")) {
			t.Errorf("%s: %v", key, err)
		}
	}
}
