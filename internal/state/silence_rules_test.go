package state_test

import (
	"fmt"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

func TestOnlyAnUnchangedHealthyInstanceIsReusable(t *testing.T) {
	expect := statetest.Rules(t, statetest.New, resultOf(state.LoseHost{Name: "c"}, func(c state.Cluster) string {
		i, _ := c.Instances.Get("web-1.1")
		return fmt.Sprint(i.Reusable)
	}))
	expect("it serves", "true")
	expect("it starts", "false", func(s *scene) { s.Web1.Phase = state.Starting })
	expect("a canary", "false", func(s *scene) { s.Web1.Role = state.RoleCanary })
	expect("unhealthy", "false", func(s *scene) { s.Web1.Unhealthy = "timeout" })
	expect("due for a restart", "false", func(s *scene) { s.Web1.Restart = "an operator" })
	expect("being resized", "false", func(s *scene) { s.Web1.Resizing = true })
	expect("not resizable", "false", func(s *scene) { s.Web1.ResizeError = "too small" })
	expect("a sidecar", "false", func(s *scene) { s.Web1.Owner = "proxy-1.1" })
	expect("adopted", "false", func(s *scene) { s.Web1.Adopted.Name = "shop-web-1" })
	expect("an older host", "false", hostFormat(stateformat.DataFacts-1))
}

func TestInstanceIsReusedOnlyIfItCouldBePlacedAgain(t *testing.T) {
	returned := statetest.With(statetest.New, func(s *scene) {
		s.Web1.Phase = state.Failed
		s.Web1.Reusable = true
	})
	phase := func(c state.Cluster) string {
		i, _ := c.Instances.Get("web-1.1")
		return "now " + string(i.Phase)
	}
	expect := statetest.Rules(t, returned, resultOf(state.ReuseInstance{ID: "web-1.1"}, phase))
	global := func(s *scene) { s.Web.Global = true }
	limited := func(s *scene) { s.Web.Placement.MaxPerHost = 1 }
	neighbor := func(s *scene) { s.Web2.Host = "c" }
	crowded := func(s *scene) {
		i := s.Ready("web", 3, "a")
		s.Instances = s.Instances.Put(i.ID, i)
	}
	expect("it is needed", "now ready")
	expect("it is gone", "not found", func(s *scene) { s.Web1 = state.Instance{} })
	expect("it is stopping", "not needed", func(s *scene) { s.Web1.Phase = state.Draining })
	expect("it is outdated", "not needed", func(s *scene) { s.Web.Hash = "2" })
	expect("a release", "not needed", func(s *scene) { s.Rollout.Services = []string{"web"} })
	expect("its data is being replaced", "not needed", func(s *scene) {
		s.Task = state.Task{Service: "web", Kind: state.TaskRestore, Vacant: true}
	})
	expect("it needs a sidecar", "not needed", func(s *scene) { s.DB.Container.Networks = []state.Attachment{{Network: "service:web"}} })
	expect("its host has another instance", "now ready", neighbor)
	expect("global", "now ready", global)
	expect("global and replaced", "not needed", global, neighbor)
	expect("below the host's limit", "now ready", limited)
	expect("at the host's limit", "not needed", limited, neighbor)
	expect("another host is crowded", "now ready", crowded)
	expect("the service is stopped", "not needed", crowded, func(s *scene) { s.WebScale.Desired = 0 })

	expect = statetest.Rules(t, returned, resultOf(state.ReuseInstance{ID: "web-1.1", Unfit: "status 500"}, phase))
	expect("it fails its check", "now failed")
}

func TestMigrationUsesItsDependenciesOrAnyDatabase(t *testing.T) {
	expect := statetest.Rules(t, statetest.With(statetest.New, (*scene).Migrate), func(s *scene) string {
		_, db := s.Build().MigrationUsing("db")
		_, web := s.Build().MigrationUsing("web")
		return fmt.Sprintf("db=%t web=%t", db, web)
	})
	expect("it names nothing", "db=true web=false")
	expect("it is scheduled", "db=false", func(s *scene) { s.Spec.Services["migrate"].Job.Schedule = "@daily" })
	expect("it names another database", "db=false web=true", func(s *scene) {
		s.Web.Database = &state.Database{}
		s.Spec.Services["migrate"] = state.Service{Hash: "1", Job: &state.Job{}, DependsOn: []state.Dependency{{Service: "web"}}}
	})
	expect("it belongs to another project", "db=false", func(s *scene) {
		s.Instances = s.Instances.Delete("migrate-1.1")
		s.Preview()
		s.Web1.Role = state.RoleJob
	})
}

func TestRemovedHostFailsOnlyItsRunningJobs(t *testing.T) {
	start := statetest.With(statetest.New, func(s *scene) {
		s.Rollout = state.Rollout{Revision: 1, Services: []string{"web"}}
		s.Web.Job = &state.Job{Attempts: 1}
		s.Web1.Role = state.RoleJob
	})
	expect := statetest.Rules(t, start, resultOf(state.RemoveHost{Name: "c", Force: true}, func(c state.Cluster) string { return c.Rollout.Last }))
	expect("it runs", "was removed")
	expect("it is done", "", func(s *scene) { s.Web1.Phase = state.Done })
	expect("an older host", "", func(s *scene) { s.B.Format = stateformat.DataFacts - 1 })
}

func TestRecoveryLeavesTheLostHostsOtherServicesAlone(t *testing.T) {
	s := statetest.With(statetest.New, (*scene).NoStandby, loseA)()
	s.Web.Stateful = true
	s.Task = state.Task{ID: "db.90", Kind: state.TaskRecover, Service: "db", Source: "a", Host: "b", Vacant: true}
	c, err := s.Apply(state.FinishTask{ID: "db.90", Service: "db"})
	if i, _ := c.Instances.Get(s.Web2.ID); err != nil || c.HomeOf(s.DB) != "b" || i.Phase != state.Ready {
		t.Errorf("the data is on %s, and the other instance is %s: %v", c.HomeOf(s.DB), i.Phase, err)
	}
}
