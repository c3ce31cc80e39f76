package plan_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

func postgres(hash string) state.Service {
	s := web(hash, 1)
	s.Name, s.Stateful, s.Database = "db", true, &state.Database{Engine: "postgres"}
	return s
}

func needing(s state.Service, dependency string) state.Service {
	s.DependsOn = []state.Dependency{{Service: dependency}}
	return s
}

func TestDatabaseIsUpdatedBeforeItsClients(t *testing.T) {
	const waits, stops = "pending web: waiting for db to be updated first", "pending db: waiting for the previous instance to stop"
	for name, app := range map[string]func(hash string) state.Service{
		"depends_on": func(hash string) state.Service { return needing(web(hash, 1), "db") },
		"undeclared": func(hash string) state.Service { return web(hash, 1) },
	} {
		t.Run(name, func(t *testing.T) {
			w := visit(t, 1, postgres("v1"), app("v1"))
			w.release(postgres("v2"), app("v2"))
			w.wants(w.round(), "drain db-1 v1", stops, waits)
			w.gone()
			w.wants(w.round(), "place db-1 v2 on a", waits)
			w.each(state.Assigned, func(id string) state.Command { return state.Observe{ID: id, Phase: state.Starting} })
			w.wants(w.round(), waits)
			// The old instance exits without its database. Its replacement may too, which must
			// not fail the release.
			w.failNew("v1", "exit 1")
			w.gone()
			w.wants(w.round(), "place web-1 v1 on a", waits)
			w.each(state.Starting, func(id string) state.Command { return state.Observe{ID: id, Phase: state.Ready} })
			w.ready()
			w.wants(w.round(), "place web-2 v2 on a")
		})
	}
}

func TestUndeclaredDatabaseIsNotAwaitedForever(t *testing.T) {
	w := visit(t, 1, postgres("v1"), web("v1", 1))
	w.release(postgres("v2"), web("v2", 1))
	w.round()
	w.gone()
	w.round()
	w.now = w.now.Add(5 * time.Minute)
	w.wants(w.round(), "place web-2 v2 on a")
}

func TestStatelessDependencyIsUpdatedFirst(t *testing.T) {
	api := func(hash string) state.Service { return shop("api", hash, 1) }
	w := visit(t, 1, api("v1"), needing(web("v1", 1), "api"))
	w.release(api("v2"), needing(web("v2", 1), "api"))
	w.wants(w.round(), "place api-2 v2 on a", "pending web: waiting for api to be updated first")
	// A missing instance does not wait, and does not lift the wait of the others.
	repair := *w.world
	repair.must(state.Hold{Service: "web", Count: new(2)})
	repair.wants(repair.round(), "place web-2 v1 on a", "pending web: waiting for api to be updated first")
	w.ready()
	w.wants(w.round(), "drain api-1 v1", "pending web: waiting for api to be updated first")
	w.wants(w.round(), "place web-2 v2 on a")
}

func TestNewDependencyStartsFirst(t *testing.T) {
	w := visit(t, 1, web("v1", 1))
	w.release(postgres("v1"), needing(web("v2", 1), "db"))
	w.wants(w.round(), "place db-1 v1 on a", "pending web: waiting for db to be updated first")
	w.ready()
	w.wants(w.round(), "place web-2 v2 on a")
}

func TestAdoptedDatabaseIsReplacedBeforeItsClients(t *testing.T) {
	const waits = "pending web: waiting for db to be updated first"
	w := surveyed(t, postgres("v1"), needing(web("v1", 1), "db"))
	w.sees("web", "db")
	w.adopts("web", "db")
	for id := range w.Instances.All() {
		w.must(state.Observe{ID: id, Phase: state.Ready})
	}
	w.sees()
	w.must(state.FinishAdoption{By: "root"})
	w.wants(w.round(), "drain db-1 adopted", "pending db: waiting for the previous instance to stop", waits)
	w.gone()
	w.wants(w.round(), "place db-1 v1 on a", waits)
	w.ready()
	w.wants(w.round(), "place web-2 v1 on a")
}
