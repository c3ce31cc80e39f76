package plan_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// start makes an instance ready without routing it.
func (w *world) start(name string) {
	for id, i := range w.Instances.All() {
		if i.Name == name {
			w.must(state.Observe{ID: id, Phase: state.Ready, Address: id})
		}
	}
}

func TestRenamedServiceServesUntilItsSuccessorDoes(t *testing.T) {
	w := visit(t, 1, shop("web", "v1", 2))
	w.release(shop("api", "v2", 2))
	w.wants(w.round(), "place api-1 v2 on a", "place api-2 v2 on a")
	w.start("api-1")
	w.wants(w.round())
	w.must(w.routes(w.Index)...)
	w.wants(w.round(), "drain web-2 v1")
	w.start("api-2")
	w.must(w.routes(w.Index)...)
	w.wants(w.round(), "drain web-1 v1")
}

func TestFailedRenameKeepsOldInstances(t *testing.T) {
	w := visit(t, 1, shop("web", "v1", 2))
	w.release(shop("api", "v2", 2))
	w.loseRace("v2")
	w.failNew("v2", "exit 1")
	w.wants(w.round(), "state.RollBack")
	if n := w.Working("web"); n != 2 {
		t.Errorf("%d instances of web serve", n)
	}
}

func TestServiceThatLosesItsHostNameIsUpdatedLast(t *testing.T) {
	w := visit(t, 1, shop("web", "v1", 1))
	w.release(web("v2", 1), shop("api", "v2", 1))
	w.wants(w.round(), "place api-1 v2 on a")
	w.start("api-1")
	w.must(w.routes(w.Index)...)
	w.wants(w.round(), "place web-2 v2 on a")
}

func TestRenameWithFixedPortStopsFirst(t *testing.T) {
	old, next := shop("web", "v1", 1), shop("api", "v2", 1)
	old.Container.Ports = []state.Port{{Published: "2222", Target: 22}}
	next.Container.Ports = old.Container.Ports
	w := visit(t, 1, old)
	w.release(next)
	if said := w.round(); said[0] != "drain web-1 v1" {
		t.Errorf("the old instance keeps the port: %q", said)
	}
}

func TestSiteOnlyReleaseWaitsForNginx(t *testing.T) {
	w := visit(t, 1, shop("web", "v1", 1))
	next := shop("web", "v1", 1)
	next.Ingress.MaxBody = 1 << 30
	w.release(next)
	w.wants(w.round())
	w.must(state.ConfirmRoutes{Host: "a", Index: w.Index, Rejected: map[string]string{"web": "unknown directive"}})
	w.wants(w.round(), "state.PauseRollout")
	if _, why := w.stands(w.Spec.Revision); !strings.Contains(why, "nginx on a rejected the site of web: unknown directive") {
		t.Errorf("the reason is %q", why)
	}
	w.wants(w.round())
	w.must(w.routes(w.Index)...)
	w.resume()
	w.wants(w.round(), "state.FinishRollout")
}

func TestSiteOnlyReleasePausesWhileNginxCannotBeUpdated(t *testing.T) {
	w := visit(t, 1, shop("web", "v1", 1))
	next := shop("web", "v1", 1)
	next.Ingress.MaxBody = 1 << 30
	w.release(next)
	w.must(state.ConfirmRoutes{Host: "a", Index: w.Index, Error: "disk full"})
	w.wants(w.round())
	w.now = w.now.Add(time.Minute)
	w.wants(w.round(), "state.PauseRollout")
	if _, why := w.stands(w.Spec.Revision); !strings.Contains(why, "nginx on a cannot be updated: disk full") {
		t.Errorf("the reason is %q", why)
	}
	w.must(w.routes(w.Index)...)
	w.resume()
	w.wants(w.round(), "state.FinishRollout")
}

func TestRemovedServiceStopsIfItsSuccessorsDependencyNeedsItsVolume(t *testing.T) {
	old, store, front := shop("web", "v1", 1), shop("api", "v2", 1), shop("proxy", "v2", 1)
	old.Stateful, old.Container.Mounts = true, []state.Mount{{Type: "volume", Source: "data", Target: "/data"}}
	store.Stateful, store.Container.Mounts, store.Ingress = true, old.Container.Mounts, nil
	front.DependsOn = []state.Dependency{{Service: "api"}}
	w := visit(t, 1, old)
	w.release(store, front)
	if said := w.round(); !slices.Contains(said, "drain web-1 v1") {
		t.Errorf("the old instance keeps the volume: %q", said)
	}
}
