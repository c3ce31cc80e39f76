package plan_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

var requestToSite = state.WakeService{Service: "p.web", Why: "a request"}

func TestADatabaseSleepsLastAndWakesFirst(t *testing.T) {
	for name, dependsOn := range map[string][]state.Dependency{"undeclared": nil, "no condition": {{Service: "p.db"}}} {
		t.Run(name, func(t *testing.T) {
			site, db := idleStack()
			site.DependsOn = dependsOn
			w := newSleepWorld(t, "p", site, db)
			w.wants(w.after(idleTime), "SleepService", "drain p.web-1 v1")
			w.wants(w.after(0))
			w.gone()
			w.fallAsleep("p.db")
			w.must(requestToSite)
			w.wants(w.after(0), "place p.db-1 v1 on a")
			w.each(state.Assigned, func(id string) state.Command { return state.Observe{ID: id, Phase: state.Starting, Container: id} })
			w.wants(w.after(time.Second))
			starting := w.Cluster
			w.each(state.Starting, func(id string) state.Command { return state.Observe{ID: id, Phase: state.Ready, Container: id} })
			w.wants(w.after(0), "place p.web-1 v1 on a")
			w.Cluster = starting
			w.wants(w.after(site.StartTimeout()/2), "place p.web-1 v1 on a")
		})
	}
}

func TestASiteWakesWithoutItsStoppedDependency(t *testing.T) {
	site, db := idleStack()
	w := newSleepWorld(t, "p", site, db)
	w.must(state.StopService{Service: "p.db", By: "ann"})
	w.fallAsleep("p.web")
	w.must(requestToSite)
	w.wants(w.after(0), "place p.web-1 v1 on a")
}

func TestASiteWakesOnAnotherHost(t *testing.T) {
	for want, cmd := range map[string]state.Command{
		"place p.web-1 v1 on b": state.LoseHost{Name: "a"},
		"place p.db-1 v1 on a":  state.DrainHost{Name: "a"},
	} {
		site, db := idleStack()
		site.DependsOn = nil
		w := newSleepWorld(t, "p", site, db)
		w.fallAsleep("p.db")
		w.must(state.RegisterHost{Name: "b", Address: "10.0.0.2", CPUs: 1, Memory: 1 << 30, Format: state.Format}, cmd)
		w.wants(w.after(0))
		w.must(requestToSite)
		w.wants(w.after(0), want)
		w.ready()
		w.after(0)
		if w.ready(); w.Waking("p.web") || len(w.OnHost("b")) != 1 {
			t.Errorf("after %T, the site does not run on b", cmd)
		}
	}
}

func TestABusyWorkerDelaysTheSleepOfItsProject(t *testing.T) {
	site, db := idleStack()
	w := newSleepWorld(t, "p", site, db, state.Service{Name: "p.worker", Hash: "v1", Replicas: 1})
	w.queues["p.worker"] = plan.Queue{}
	w.wants(w.after(time.Hour))
	w.queues["p.worker"] = plan.Queue{IdleSince: w.now}
	w.wants(w.after(time.Second))
	w.wants(w.after(5*time.Second), "SleepService", "drain p.web-1 v1", "drain p.worker-1 v1")
}

func TestMovedDataIsStartedBeforeItsProjectSleeps(t *testing.T) {
	site, db := idleStack()
	w := newSleepWorld(t, "p", site, db)
	w.fallAsleep("p.db")
	w.must(state.RegisterHost{Name: "b", Address: "10.0.0.2", CPUs: 1, Memory: 1 << 30, Format: state.Format})
	w.must(state.BeginTask{Kind: state.TaskMove, Service: "p.db", Host: "b"})
	task, _ := w.Tasks.Get("p.db")
	w.must(state.VacateService{Task: task.ID, Service: "p.db"})
	w.wants(w.after(time.Hour))
	w.must(state.FinishTask{ID: task.ID, Service: "p.db"})
	w.wants(w.after(0), "place p.db-1 v1 on b")
}

func TestARollbackWakesAService(t *testing.T) {
	w := newSleepWorld(t, "", idleSite("v1"))
	w.must(w.revision(0, idleSite("v2")))
	for range 10 {
		w.after(5 * time.Second)
		w.ready()
		w.gone()
	}
	w.fallAsleep("web")
	w.must(state.RollBack{Revision: 3, To: 2, By: "ann"})
	w.wants(w.after(0), "AdvanceStage", "place web-1 v1 on a")
}
