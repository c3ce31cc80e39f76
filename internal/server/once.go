package server

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/supervisord/supervisord/internal/cluster/session"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// serveOnce serves a session whose order is a one-off container.
func (s *server) serveOnce(w http.ResponseWriter, r *http.Request, q *session.Request) {
	c, _ := s.backend.Current()
	host, err := hostForOnce(c, *q.Order.Once, s.backend.Local().Host)
	if err != nil {
		s.fail(w, r, err)
		return
	}
	q.Order.Once.Host = host
	ctx, cancel := untilStopped(r.Context(), s.Stopping)
	defer cancel()
	err = q.Run(ctx, func(ctx context.Context, in <-chan session.Frame, out *session.Writer) (int, error) {
		return s.backend.Session(ctx, q.Order, in, out)
	})
	if err != nil {
		s.Log.DebugContext(r.Context(), "session client disconnected", "service", q.Order.Once.Service, "err", err)
	}
}

// hostForOnce returns the host for a one-off container: the host with the service's
// data, the requested host, or else the best of the others.
func hostForOnce(c state.Cluster, o session.Once, local string) (string, error) {
	c = c.For(o.Service)
	s, known := c.Spec.Services[o.Service]
	conflict := func(hint, format string, args ...any) (string, error) {
		return "", &api.Error{Status: http.StatusConflict, Message: fmt.Sprintf(format, args...), Hint: hint}
	}
	home := c.HostFor(s)
	switch {
	case !known:
		return "", &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("service %q not found", o.Service), Hint: "run supervisord status to list the services"}
	case len(o.Command.Argv) == 0:
		return "", invalid("a one-off container requires a command")
	case s.HasHome() && c.HomeOf(s) == "":
		return conflict("wait until its first instance has started", "%s has no data yet", s.Name)
	case home != "" && o.Host != "" && o.Host != home:
		return conflict("omit --on", "the data of %s is on %s", s.Name, home)
	}
	name := cmp.Or(home, o.Host, nearestHost(c, c.Spec.Services[cmp.Or(s.SidecarOf(), s.Name)], local))
	switch h, ok := c.Hosts.Get(name); {
	case name == "":
		return conflict("specify a host with --on", "no host is eligible for %s", s.Name)
	case !ok:
		return "", &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("host %q is not part of the cluster", name), Hint: "run supervisord hosts"}
	case h.IsLost():
		return conflict("run supervisord status", "host %s is lost", name)
	}
	return name, nil
}

// nearestHost returns an eligible host, or "" if there is none. It prefers a host
// that has an instance of the service, and therefore its image and the names that
// it resolves, then a host that has a dependency, then a permanent host, then the local host.
func nearestHost(c state.Cluster, s state.Service, local string) string {
	const ownInstance, dependency = 2, 1
	score := map[string]int{}
	for _, d := range s.DependsOn {
		for i := range c.Of(d.Service) {
			score[i.Host] = dependency
		}
	}
	for i := range c.Of(s.Name) {
		if i.Active() {
			score[i.Host] = ownInstance
		}
	}
	hosts := c.EligibleHosts(s)
	if len(hosts) == 0 {
		return ""
	}
	return slices.MaxFunc(hosts, func(a, b string) int {
		return cmp.Or(cmp.Compare(score[a], score[b]), cmpBool(!c.InPool(a), !c.InPool(b)), cmpBool(a == local, b == local))
	})
}
