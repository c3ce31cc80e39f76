package sim

import (
	"net/http"

	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// breaksRoute fails /checkout, which gets too few requests to show in the site's error rate.
const breaksRoute flaw = "route"

// sampleRoute assigns an attempt to a route, and returns it with the status that the route has.
func (m *machine) sampleRoute(b *box, a accesslog.Attempt) accesslog.Attempt {
	if b == nil {
		return a
	}
	path := "/items/412"
	if a.Client%33 == 0 {
		path = "/checkout"
		if flawOf(b.definition) == breaksRoute {
			a.Status = http.StatusInternalServerError
		}
	}
	m.routeSampler.Add(b.definition.Name, b.instance, []byte(http.MethodGet), []byte(path), a)
	return a
}

// takeRoutes implements node.Parts.Routes.
func (m *machine) takeRoutes() traffic.RouteReport {
	m.world.guard.Lock()
	defer m.world.guard.Unlock()
	return m.routeSampler.Take()
}

// checkHealthyRoutes checks that a release that becomes healthy breaks no route.
func (w *world) checkHealthyRoutes(c state.Cluster) {
	for _, name := range c.Rollout.Services {
		if flawOf(c.Spec.Services[name]) == breaksRoute {
			w.fail("bad-release-fails", "revision %d is healthy, and %s fails a route", c.Spec.Revision, name)
		}
	}
}
