package plan_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// surveyed returns a world whose host reports its docker compose containers.
func surveyed(t testing.TB, services ...state.Service) *world {
	w := &world{t: t, Cluster: state.New(), now: epoch}
	w.must(state.CreateCluster{ID: "c1"}, state.RegisterHost{Name: "a", Address: "10.0.0.1", CPUs: 4, Memory: 8 << 30, Surveys: true, Format: state.Format})
	w.spec(services...)
	// The specs in these tests have no project by default.
	s := w.Spec
	s.Project, s.Hash = "shop", "shop"
	w.must(state.SetSpec{Spec: s, Base: w.Spec.Revision})
	return w
}

func (w *world) sees(names ...string) {
	cmd := state.Survey{Host: "a", Project: "shop"}
	for _, name := range names {
		cmd.Foreign = append(cmd.Foreign, state.Foreign{Container: "c-" + name, Name: "shop_" + name + "_1", Service: name})
	}
	w.must(cmd)
}

func (w *world) adopts(names ...string) {
	cmd := state.Adopt{By: "root"}
	for _, name := range names {
		cmd.Containers = append(cmd.Containers, state.Adoptee{Service: name, Host: "a", Container: "c-" + name, Name: "shop_" + name + "_1"})
	}
	w.must(cmd)
}

var (
	webOf2 = state.Service{Name: "web", Hash: "w1", Replicas: 2}
	dbOf1  = state.Service{Name: "db", Hash: "d1", Replicas: 1, Stateful: true}
)

func TestPendingAdoptionBlocksStart(t *testing.T) {
	w := surveyed(t, webOf2, dbOf1)
	const unknown = "waiting for host a to report what docker compose runs there"
	w.wants(w.round(), "pending db: "+unknown, "pending web: "+unknown)
	w.sees("web")
	const waits = "pending web: docker compose is running it: shop_web_1 on a; adopt those containers (supervisord adopt), or start the service alongside them (supervisord adopt --ignore web)"
	w.wants(w.round(), "place db-1 d1 on a", waits)
	w.wants(w.round(), waits)
	w.must(state.IgnoreForeign{Services: []string{"web"}, By: "root"})
	w.wants(w.round(), "place web-1 w1 on a", "place web-2 w1 on a")
}

func TestPendingAdoptionEndsWhenContainersAreGone(t *testing.T) {
	w := surveyed(t, webOf2)
	w.sees("web")
	w.round()
	w.sees()
	w.wants(w.round(), "place web-1 w1 on a", "place web-2 w1 on a")
}

// A lost host, or one with an older daemon, does not block anything.
func TestAdoptionSurveySkipsLostAndOldHosts(t *testing.T) {
	w := surveyed(t, webOf2)
	w.sees()
	w.must(state.RegisterHost{Name: "b", Address: "10.0.0.2", CPUs: 1, Memory: 1 << 30, Format: state.Format},
		state.RegisterHost{Name: "c", Address: "10.0.0.3", CPUs: 1, Memory: 1 << 30, Surveys: true, Format: state.Format}, state.LoseHost{Name: "c"})
	w.wants(w.round(), "place web-1 w1 on a", "place web-2 w1 on b")
}

func TestWhatIsAdoptedStaysUntilItIsFinished(t *testing.T) {
	w := surveyed(t, webOf2, dbOf1)
	w.sees("web", "db")
	w.adopts("web", "db")
	// One of the two desired instances exists.
	w.wants(w.round(), "place web-2 w1 on a")
	// The adopted instance does not move even when another host joins.
	w.must(state.RegisterHost{Name: "b", Address: "10.0.0.2", CPUs: 9, Memory: 9 << 30, Format: state.Format})
	w.ready()
	w.now = w.now.Add(time.Minute)
	w.wants(w.round())
	w.must(state.FinishAdoption{By: "root"})
	// The stateful service is replaced stop-first, and the others start-first.
	w.wants(w.round(), "drain db-1 adopted", "place web-3 w1 on b", "pending db: waiting for the previous instance to stop")
	w.ready()
	w.wants(w.round(), "drain web-1 adopted", "pending db: waiting for the previous instance to stop")
	w.gone()
	w.wants(w.round(), "place db-1 d1 on a")
	w.ready()
	w.wants(w.round())
}

// An edit just before an adopted instance is marked ready must not stop it.
func TestAnEditDoesNotStopWhatHasJustBeenAdopted(t *testing.T) {
	w := surveyed(t, state.Service{Name: "web", Hash: "w1", Replicas: 1})
	w.sees("web")
	w.adopts("web")
	s := w.Spec
	s.Hash, s.Services = "2", map[string]state.Service{"web": {Name: "web", Hash: "w2", Replicas: 1}}
	w.must(state.SetSpec{Spec: s, Base: w.Spec.Revision})
	w.wants(w.round(), "place web-2 w2 on a")
}

func TestScaleInKeepsAdoptedInstances(t *testing.T) {
	w := surveyed(t, webOf2)
	w.sees("web")
	w.adopts("web")
	w.round()
	w.ready()
	one := 1
	w.must(state.Hold{Service: "web", Count: &one})
	w.wants(w.round(), "drain web-2 w1")
}

func TestReturnedAdoptionBlocksStart(t *testing.T) {
	w := surveyed(t, webOf2)
	w.sees("web")
	w.adopts("web")
	w.round()
	w.ready()
	w.must(state.ReturnAdopted{By: "root"})
	w.gone()
	r := plan.Round(plan.View{Now: w.now, Cluster: w.Cluster})
	if len(r.Steps) > 0 || r.Pending["web"] == "" {
		t.Errorf("%v, pending %v", r.Steps, r.Pending)
	}
}

// shop releases services in the project that docker compose runs.
func (w *world) shop(services ...state.Service) {
	s := state.Spec{Project: "shop", Hash: fmt.Sprint(services), Services: map[string]state.Service{}}
	for _, service := range services {
		s.Services[service.Name] = service
	}
	w.must(state.SetSpec{Spec: s, Base: w.Spec.Revision, By: "a test"})
}

// Docker compose has already run the migration for its containers. Our run
// precedes the first replacement and uses the new database instance, which has
// the old one's data.
func TestAJobRunsBeforeAdoptedContainersAreReplaced(t *testing.T) {
	db := state.Dependency{Service: "db", Healthy: true}
	job, waiting := migration("v1", 1), app("v1")
	job.DependsOn, waiting.DependsOn = []state.Dependency{db}, append(waiting.DependsOn, db)
	w := surveyed(t, dbOf1)
	w.shop(waiting, job, dbOf1)
	w.sees("web", "db")
	const decide = "adopt those containers (supervisord adopt), or start the service alongside them (supervisord adopt --ignore "
	w.wants(w.round(), "pending db: docker compose is running it: shop_db_1 on a; "+decide+"db)",
		"pending migrate: waiting along with web: docker compose is running it: shop_web_1 on a; "+decide+"web)",
		"pending web: docker compose is running it: shop_web_1 on a; "+decide+"web)")
	w.adopts("web", "db")
	const later = "pending migrate: runs before the adopted containers of web are replaced (supervisord adopt finish)"
	w.wants(w.round(), "place web-2 v1 on a", later)
	w.ready()
	w.now = w.now.Add(state.DefaultMonitor)
	w.wants(w.round(), "state.FinishRollout", later)

	w.must(state.FinishAdoption{By: "root"})
	const open = "pending web: waiting for migrate, which has not completed"
	w.wants(w.round(), "drain db-1 adopted", "pending db: waiting for the previous instance to stop",
		"pending migrate: waiting for db-1 to be replaced: its container was adopted from docker compose", open)
	w.gone()
	w.wants(w.round(), "place db-1 d1 on a", "pending migrate: waiting for db, which is not ready", open)
	w.ready()
	w.wants(w.round(), "place migrate-1 v1 on a", open)
	w.wants(w.round(), open)
	w.complete("migrate")
	w.wants(w.round(), "place web-3 v1 on a")
	w.ready()
	w.wants(w.round(), "drain web-1 adopted")
	w.gone()
	w.wants(w.round())
}

// A release during an adoption runs its job, so no run remains for the end of
// the adoption.
func TestAJobOfALaterReleaseDoesNotWaitForTheEndOfAnAdoption(t *testing.T) {
	w := surveyed(t, dbOf1)
	w.shop(migration("v1", 1), app("v1"))
	w.sees("web")
	w.adopts("web")
	w.round()
	w.ready()
	w.now = w.now.Add(time.Minute)
	w.shop(migration("v1", 1), app("v2"))
	const open = "pending web: waiting for migrate, which has not completed"
	w.wants(w.round(), "place migrate-1 v1 on a", open)
	w.must(state.FinishAdoption{By: "root"})
	w.wants(w.round(), open)
	w.complete("migrate")
	for range 20 {
		for _, step := range w.round() {
			if strings.HasPrefix(step, "place migrate") {
				t.Error("it runs again")
			}
		}
		w.ready()
		w.gone()
	}
	for i := range w.Instances.Values() {
		if i.Revision != w.Spec.Services[i.Service].Hash || i.IsAdopted() {
			t.Errorf("%+v is left", i)
		}
	}
}
