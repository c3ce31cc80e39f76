package plan_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// sitesAndWorker returns shopAt with two sites and a worker.
func sitesAndWorker(version string) []state.Service {
	all := shopAt(version)
	all[2].Container.Expose = []string{"80"}
	admin, worker := all[2], web(version, 1)
	admin.Name, worker.Name = "admin", "worker"
	return append(all, admin, worker)
}

// loadedRollback returns a world whose rollback with data from v3 to v2 has just activated its revision.
func loadedRollback(t *testing.T) *world {
	w := migrated(t, sitesAndWorker("v2")...)
	w.release(sitesAndWorker("v3")...)
	w.finishRelease()
	w.prepareRollback(0)
	w.round()
	w.reportLoaded()
	w.round()
	w.wantCode("v2")
	return w
}

// serving returns the definitions of the instances that get a service's requests.
func (w *world) serving(service string) (all []string) {
	for i := range w.Replicas(service) {
		if i.Phase == state.Ready && !w.IdlesUntilSwap(i) {
			all = append(all, i.Revision)
		}
	}
	return all
}

func (w *world) wantServed(want string, services ...string) {
	w.t.Helper()
	for _, name := range services {
		if got := w.serving(name); !slices.Equal(got, []string{want, want}) {
			w.t.Fatalf("%s is served by %v, want two of %s", name, got, want)
		}
	}
}

func TestSitesChangeTogetherWithTheSwap(t *testing.T) {
	w := loadedRollback(t)
	for i := range w.Of("worker") {
		if i.Revision == "v2" {
			w.must(state.Observe{ID: i.ID, Phase: state.Ready})
		}
	}
	w.round()
	for i := range w.Of("worker") {
		if left, isLimited := w.TimeBeforeSwap(i); i.Revision == "v3" && (i.Phase != state.Draining || !isLimited || left != state.DefaultStopGrace) {
			t.Errorf("the replaced worker is %s, and has %s", i.Phase, left)
		}
	}
	for i := range w.Of("web") {
		if i.Revision == "v2" {
			w.must(state.Observe{ID: i.ID, Phase: state.Ready})
		}
	}
	w.round()
	w.wantServed("v3", "web", "admin")
	w.gone()
	w.round()
	// The earlier code of admin is still starting.
	w.wantServed("v3", "web", "admin")
	w.ready()
	w.round()
	w.wantServed("v2", "web", "admin")
	if w.task().Committed {
		t.Fatal("the swap is committed while the replaced code drains")
	}
	w.gone()
	if w.round(); !w.task().Committed {
		t.Errorf("the task is %+v", w.task())
	}
}

func TestStopFirstSiteServesUntilTheSwap(t *testing.T) {
	for _, tc := range []struct{ replicas, parallelism, wantServing int }{{1, 1, 0}, {2, 1, 1}, {2, 2, 0}, {5, 1, 2}, {6, 2, 3}} {
		t.Run(fmt.Sprintf("%d at a time of %d", tc.parallelism, tc.replicas), func(t *testing.T) {
			at := func(version string) []state.Service {
				all := shopAt(version)
				site := &all[2]
				site.Container.Expose, site.Replicas = []string{"80"}, tc.replicas
				site.Update.StopFirst, site.Update.Parallelism = true, tc.parallelism
				return all
			}
			w := migrated(t, at("v2")...)
			w.release(at("v3")...)
			w.finishRelease()
			w.prepareRollback(0)
			w.round()
			w.reportLoaded()
			for n := 0; !w.task().Committed; n++ {
				if n == 15 {
					t.Fatalf("the swap waits: %v", w.round())
				}
				w.round()
				serving := w.serving("web")
				if len(serving) < tc.wantServing || len(slices.Compact(serving)) > 1 {
					t.Fatalf("round %d: web is served by %v, want at least %d of one revision", n, w.serving("web"), tc.wantServing)
				}
				if containers := len(slices.Collect(w.Replicas("web"))); containers > tc.replicas {
					t.Fatalf("round %d: web has %d containers", n, containers)
				}
				w.ready()
				w.gone()
			}
		})
	}
}

func TestSurplusOfReplacedCodeDoesNotHoldUpTheSwap(t *testing.T) {
	at := func(version string, replicas int) []state.Service {
		all := shopAt(version)
		all[2].Container.Expose, all[2].Replicas = []string{"80"}, replicas
		return all
	}
	w := migrated(t, at("v2", 2)...)
	w.release(at("v3", 5)...)
	w.finishRelease()
	w.prepareRollback(0)
	w.round()
	w.reportLoaded()
	for n := 0; !w.task().Committed; n++ {
		if n == 15 {
			t.Fatalf("the swap waits: %v", w.round())
		}
		if w.round(); len(w.serving("web")) < 2 {
			t.Fatalf("round %d: web is served by %v", n, w.serving("web"))
		}
		w.ready()
		w.gone()
	}
	w.wantServed("v2", "web")
}

func TestGlobalSiteServesUntilTheSwap(t *testing.T) {
	for name, tc := range map[string]struct {
		stopFirst bool
		// replicas is the count of the replaced revision, or 0 if that is global too.
		replicas, wantServing int
	}{
		"start-first":                     {false, 0, 3},
		"stop-first":                      {true, 0, 1},
		"start-first, from many replicas": {false, 7, 3},
		"stop-first, from many replicas":  {true, 7, 1},
	} {
		t.Run(name, func(t *testing.T) {
			at := func(version string, replicas int) []state.Service {
				all := shopAt(version)
				site := &all[2]
				site.Container.Expose, site.Global, site.Replicas = []string{"80"}, replicas == 0, max(replicas, 1)
				site.Update.StopFirst, site.Update.Parallelism = tc.stopFirst, 1
				return all
			}
			w := migrated(t, at("v2", 0)...)
			w.host("b")
			w.host("c")
			w.release(at("v3", tc.replicas)...)
			w.finishRelease()
			w.prepareRollback(0)
			w.round()
			w.reportLoaded()
			for n := 0; !w.task().Committed; n++ {
				if n == 20 {
					t.Fatalf("the swap waits: %v", w.round())
				}
				w.round()
				if serving := w.serving("web"); len(serving) < tc.wantServing || len(slices.Compact(serving)) > 1 {
					t.Fatalf("round %d: web is served by %v, want at least %d of one revision", n, w.serving("web"), tc.wantServing)
				}
				w.ready()
				w.gone()
			}
		})
	}
}

func TestSurplusOfGlobalSiteLeavesOnlyTheDrainedHost(t *testing.T) {
	at := func(version string) []state.Service {
		all := shopAt(version)
		all[2].Container.Expose = []string{"80"}
		admin := all[2]
		admin.Name, all[2].Global = "admin", true
		return append(all, admin)
	}
	for _, drained := range []string{"b", "c"} {
		t.Run(drained, func(t *testing.T) {
			w := migrated(t, at("v2")...)
			w.host("b")
			w.host("c")
			w.release(at("v3")...)
			w.finishRelease()
			w.prepareRollback(0)
			w.round()
			w.reportLoaded()
			w.must(state.DrainHost{Name: drained})
			// The earlier code is still starting.
			for range 3 {
				w.round()
				w.gone()
				w.wantServed("v3", "web")
			}
		})
	}
}

func (w *world) cancel(service string) error {
	k, err := plan.ChooseCancellation(w.Cluster, service, "a test")
	if err != nil {
		return err
	}
	next, errs := state.Apply(w.Cluster, w.Index+1, state.Proposal{At: w.now, Commands: []state.Command{k.Command}})
	if err = errors.Join(errs...); err == nil {
		w.must(k.Command)
	} else if next.Tasks.Len() != w.Tasks.Len() {
		w.t.Error("a rejected cancellation has ended a task")
	}
	return err
}

func TestRollbackCanBeCanceledUntilItsSwap(t *testing.T) {
	for name, start := range map[string]func(*testing.T) *world{"loading": loadingRollback, "starting its code": loadedRollback} {
		t.Run(name, func(t *testing.T) {
			w := start(t)
			if err := w.cancel("web"); err == nil {
				t.Error("the rollback was canceled by the name of a service whose data it does not replace")
			}
			mistyped, _ := errors.AsType[*plan.Refusal](w.cancel("bd"))
			if mistyped == nil || mistyped.Reason != plan.RefusalUnknown || !strings.Contains(mistyped.Hint, "supervisord cancel db") {
				t.Errorf("a mistyped service: %#v", mistyped)
			}
			if err := w.cancel(""); err != nil {
				t.Fatal(err)
			}
			w.converge()
			w.wantNoRestore()
			w.wantCode("v3")
			w.wantServed("v3", "web")
			if err := w.cancel(""); err == nil {
				t.Error("a second cancellation has found something")
			}
		})
	}
	w := loadedRollback(t)
	w.awaitCommit()
	if err := w.cancel("db"); !errors.Is(err, state.ErrRefused) {
		t.Errorf("a committed swap was canceled: %v", err)
	}
}

func TestRepeatedRollbackFollowsTheFirst(t *testing.T) {
	w := loadedRollback(t)
	target, _ := w.Releases.Get(state.ReleaseKey(w.Spec.Revision))
	id := w.task().Backup
	expect := func(want bool, revision uint64, withData bool, backups ...string) {
		t.Helper()
		if got := plan.RepeatsRollback(w.Cluster, revision, withData, backups); got != want {
			t.Errorf("to %d, with data %t and %v: repeated is %t", revision, withData, backups, got)
		}
	}
	expect(true, 0, true)
	expect(true, target.Back, true, id)
	expect(false, target.Back, true, "db-other")
	expect(false, target.Back+1, true)
	expect(false, 0, false)

	w.awaitCommit()
	w.now = w.now.Add(time.Second)
	w.finish("")
	expect(true, 0, true, id)
	w.finishRelease()
	w.now = w.now.Add(24 * time.Hour)
	expect(true, 0, true)
	expect(true, target.Back, true)
	expect(false, 0, true, id)
	expect(true, target.Back, false)
	expect(false, 0, false)

	w.deployShop("v4")
	expect(false, 0, true)
	w.rollBack(0, false)
	expect(true, 0, false)
	expect(false, 0, true)
	w.round()
	w.failNew("v2", "no such column")
	expect(false, 0, false)
}

func TestRepeatedRestoreIsRejectedForHalfAnHour(t *testing.T) {
	w := migrated(t, shopAt("v2")...)
	w.deployShop("v3")
	var ids []string
	for _, version := range []string{"v4", "v5"} {
		w.release(shopAt(version)...)
		ids = append(ids, w.startMigration(version))
		w.finishRelease()
	}
	restore := func(id string) {
		t.Helper()
		w.must(state.BeginTask{Kind: state.TaskRestore, Service: "db", Host: "a", Backup: id, Once: true})
		w.finish("")
	}
	isRepeated := func(id string) bool {
		_, errs := state.Apply(w.Cluster, w.Index+1, state.Proposal{At: w.now, Commands: []state.Command{
			state.BeginTask{Kind: state.TaskRestore, Service: "db", Host: "a", Backup: id, Once: true},
		}})
		return errors.Join(errs...) != nil
	}
	restore(ids[0])
	if !isRepeated(ids[0]) || isRepeated(ids[1]) {
		t.Error("only the same backup must be rejected")
	}
	restore(ids[1])
	restore(ids[0])
	if w.now = w.now.Add(31 * time.Minute); isRepeated(ids[0]) {
		t.Error("a restore on a schedule is rejected")
	}
}

// pauseOnceReplaced releases v3 of a site with four instances, and pauses it once at most left instances of v2 serve.
func pauseOnceReplaced(t *testing.T, left int) *world {
	at := func(version string) []state.Service {
		all := sitesAndWorker(version)
		all[2].Replicas = 4
		return all
	}
	w := migrated(t, at("v2")...)
	w.release(at("v3")...)
	for n := 0; strings.Count(fmt.Sprint(w.serving("web")), "v2") > left; n++ {
		if w.round(); w.Tasks.Len() > 0 {
			w.finish("")
		}
		w.complete("migrate")
		w.ready()
		if w.gone(); n == 50 {
			t.Fatal("the release does not advance")
		}
	}
	w.must(state.PauseRollout{Revision: w.Spec.Revision})
	w.passMinutes(3)
	w.prepareRollback(0)
	w.round()
	w.reportLoaded()
	w.round()
	return w
}

func (w *world) passMinutes(n int) {
	for range n {
		w.round()
		w.ready()
		w.gone()
		w.now = w.now.Add(time.Minute)
	}
}

func TestEarlierCodeThatServesKeepsItsClientsUntilTheSwap(t *testing.T) {
	w := pauseOnceReplaced(t, 3)
	if got := fmt.Sprint(w.serving("web")); strings.Count(got, "v2") != 3 {
		t.Errorf("web is served by %s", got)
	}
}

func TestCanceledSwapKeepsTheCodeThatFitsTheData(t *testing.T) {
	w := pauseOnceReplaced(t, 0)
	w.ready()
	if err := w.cancel(""); err != nil {
		t.Fatal(err)
	}
	w.passMinutes(5)
	if got := w.serving("web"); !slices.Equal(got, slices.Repeat([]string{"v3"}, 4)) {
		t.Errorf("web is served by %v", got)
	}
}

func TestWorkerRunsUntilItsSuccessorIsReady(t *testing.T) {
	w := loadedRollback(t)
	w.gone()
	if w.round(); w.Working("worker") == 0 {
		t.Error("no worker runs, although the site may call it")
	}
}

func TestOnlyADatabaseStaysInARollbackWithData(t *testing.T) {
	w := migrated(t, sitesAndWorker("v2")...)
	w.release(sitesAndWorker("v3")...)
	w.finishRelease()
	p, err := plan.ChooseRollback(w.Cluster, 0, true, w.now)
	obstacle := &state.PartialRollbackError{Stays: map[string]string{"worker": "its image is missing"}, ChangesOthers: true}
	if _, isPossible := p.Without(w.Cluster, obstacle); isPossible || err != nil {
		t.Errorf("the replaced worker would write to the restored data: %v", err)
	}
}

func TestChangedCacheDoesNotHoldUpTheSwap(t *testing.T) {
	behind := func(edit func(store *state.Service)) func(string, *state.Service, *state.Service) []state.Service {
		return func(version string, _, cache *state.Service) []state.Service {
			store := web("s"+version, 1)
			store.Name, cache.DependsOn = "store", []state.Dependency{{Service: "store"}}
			edit(&store)
			return []state.Service{store}
		}
	}
	for name, edit := range map[string]func(version string, site, cache *state.Service) (more []state.Service){
		"it needs the site's memory": func(version string, site, cache *state.Service) []state.Service {
			*site, *cache = withMemory(*site, 2), withMemory(*cache, map[string]int64{"v2": 4, "v3": 1}[version])
			site.Replicas = map[string]int{"v2": 1, "v3": 3}[version]
			return nil
		},
		"it depends on a stateful service":   behind(func(store *state.Service) { store.Stateful = true }),
		"it depends on a stop-first service": behind(func(store *state.Service) { store.Update.StopFirst = true }),
	} {
		t.Run(name, func(t *testing.T) {
			at := func(version string) []state.Service {
				all, cache := shopAt(version), statefulDB("c"+version)
				all[2].Container.Expose = []string{"80"}
				cache.Name, cache.Database, cache.Container.Mounts = "cache", &state.Database{}, nil
				more := edit(version, &all[2], &cache)
				return append(append(all, cache), more...)
			}
			w := migrated(t, at("v2")...)
			w.release(at("v3")...)
			w.finishRelease()
			w.prepareRollback(0)
			w.round()
			w.reportLoaded()
			for n := 0; !w.task().Committed; n++ {
				if n == 15 {
					t.Fatalf("the swap waits: %v", w.round())
				}
				w.round()
				w.ready()
				w.gone()
			}
		})
	}
}
