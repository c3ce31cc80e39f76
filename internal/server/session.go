package server

import (
	"cmp"
	"context"
	"net/http"

	"github.com/supervisord/supervisord/internal/cluster/session"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// serveSession serves POST /v1/session, which runs a command in an instance or
// copies files. The request and response bodies carry frames of package session
// in both directions concurrently. The order specifies an instance or a
// service.
func (s *server) serveSession() http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		q := session.NewRequest(w, r)
		defer q.Close()
		if err := q.Accept(); err != nil {
			s.fail(w, r, invalid("%v", err))
			return
		}
		callerOf(r).admitSession(&q.Order)
		if q.Order.Once != nil {
			s.serveOnce(w, r, q)
			return
		}
		c, _ := s.backend.Current()
		i, err := resolveInstance(c, q.Order, s.backend.Local().Host)
		if err != nil {
			s.fail(w, r, err)
			return
		}
		q.Order.Instance = i.ID
		ctx, cancel := untilStopped(r.Context(), s.Stopping)
		defer cancel()
		err = q.Run(ctx, func(ctx context.Context, in <-chan session.Frame, out *session.Writer) (int, error) {
			return s.backend.Session(ctx, q.Order, in, out)
		})
		if err != nil {
			s.Log.DebugContext(r.Context(), "session client disconnected", "instance", i.Name, "err", err)
		}
	}
}

// resolveInstance returns the instance that an order refers to: the instance with that
// name, or else the service's first ready instance, preferring instances on
// this host.
func resolveInstance(c state.Cluster, o session.Order, host string) (state.Instance, error) {
	for i := range c.Instances.Values() {
		if i.Name == o.Instance || i.ID == o.Instance || (i.IsAdopted() && i.Adopted.Name == o.Instance) {
			if i.Container == "" {
				return i, &api.Error{Status: http.StatusConflict, Message: i.Name + " has no container yet", Hint: "it is " + string(i.Phase)}
			}
			return i, nil
		}
	}
	if _, ok := c.Service(o.Instance); !ok {
		return state.Instance{}, &api.Error{Status: http.StatusNotFound, Message: `instance or service "` + o.Instance + `" not found`, Hint: "run supervisord ps to list the instances"}
	}
	var best state.Instance
	for i := range c.Of(o.Instance) {
		better := cmp.Or(-cmpBool(i.Host == host, best.Host == host), cmp.Compare(i.Slot, best.Slot)) < 0
		if i.Phase == state.Ready && (best.ID == "" || better) {
			best = i
		}
	}
	if best.ID == "" {
		return best, &api.Error{Status: http.StatusConflict, Message: "no instance of " + o.Instance + " is ready", Hint: "run supervisord ps " + o.Instance + " and specify an instance by name"}
	}
	return best, nil
}

func cmpBool(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}
