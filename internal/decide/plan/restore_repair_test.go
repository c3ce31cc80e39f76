package plan_test

import (
	"testing"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

func TestRestoreWithoutServer(t *testing.T) {
	volume := state.Container{Mounts: []state.Mount{{Type: "volume", Source: "data", Target: "/data"}}}
	fails := func(count int) func(*state.Cluster) {
		return func(c *state.Cluster) {
			c.Failures = c.Failures.Put("db", state.FailureStreak{Service: "db", Count: count, Last: epoch})
		}
	}
	shares := func(c *state.Cluster) {
		fails(3)(c)
		c.Spec.Services["web"] = state.Service{Name: "web", Stateful: true, Replicas: 1, Container: volume}
	}
	for name, tc := range map[string]struct {
		change  func(*state.Cluster)
		repairs bool
		want    string
	}{
		"it keeps failing":                {fails(2), true, "a"},
		"it is starting":                  {func(*state.Cluster) {}, true, ""},
		"it is starting after one crash":  {fails(1), true, ""},
		"another service has files there": {shares, true, ""},
		"a rollback repairs it by itself": {fails(2), false, ""},
	} {
		c := state.New()
		c.Time = epoch
		c.Hosts = c.Hosts.Put("a", state.Host{Name: "a"})
		c.Homes = c.Homes.Put("db", state.Home{Service: "db", Host: "a"})
		c.Spec.Services = map[string]state.Service{"db": {
			Name: "db", Stateful: true, Replicas: 1, Container: volume, Database: &state.Database{Engine: "redis"}, Backup: &state.Backup{Engine: "redis"},
		}}
		c.Instances = c.Instances.Put("db-1.1", state.Instance{ID: "db-1.1", Service: "db", Host: "a", Phase: state.Starting})
		c.Backups = c.Backups.Put(state.BackupKey("db", "db-1"), state.BackupRecord{ID: "db-1", Service: "db", Host: "a", Copies: []string{"/backups"}})
		tc.change(&c)
		if _, host, err := plan.TaskHost(c, plan.TaskOrder{Kind: state.TaskRestore, Backup: "db-1", Repairs: tc.repairs}); host != tc.want {
			t.Errorf("%s: host %q (%v), want %q", name, host, err, tc.want)
		}
	}
}
