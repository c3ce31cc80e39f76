package frontpage

import (
	"context"
	"net/http"
	"testing"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

func TestBrokenSkipsOnlyASiteThatServesMostVisitors(t *testing.T) {
	const id = "web-1.1"
	c := state.New()
	c.Spec.Services = map[string]state.Service{"web": {Name: "web", Ingress: &lbconfig.Ingress{Hosts: []string{"shop.test"}}}}
	c.Scales = c.Scales.Put("web", state.Scale{Desired: 1})
	c.Instances = c.Instances.Put(id, state.Instance{ID: id, Service: "web", Phase: state.Ready})
	hangs := func(context.Context, state.Service, state.Instance) (plan.Visit, error) {
		return plan.Visit{Path: "/"}, nil
	}
	fails := func(context.Context, state.Service, state.Instance) (plan.Visit, error) {
		return plan.Visit{Path: "/", Status: http.StatusInternalServerError}, nil
	}
	for name, tc := range map[string]struct {
		visit             Visitor
		responses, errors float64
		broken            bool
	}{
		"every request still waits":    {hangs, 0, 0, true},
		"most wait, and the rest fail": {fails, 17, 17, true},
		"most wait, and most succeed":  {fails, 17, 2, false},
		"only the front page hangs":    {hangs, 100, 0, false},
	} {
		// An instance's rate includes the requests that wait.
		samples := map[string]autoscale.Sample{id: {Errors: tc.errors, Use: autoscale.Use{autoscale.Requests: 100}}}
		if tc.responses > 0 {
			traffic.EncodeSample(samples, "web", autoscale.Sample{Errors: tc.errors, Use: autoscale.Use{autoscale.Requests: tc.responses}})
		}
		if got := Broken(t.Context(), tc.visit, c, samples, 0); (len(got) > 0) != tc.broken {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
