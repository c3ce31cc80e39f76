package problems_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

func TestFailingSiteNamesItsUnbalancedBackend(t *testing.T) {
	const named = "; the cause may be in api, whose responses nginx does not see: if it serves HTTP, set "
	public := &lbconfig.Ingress{Hosts: []string{"api.example.com"}, Port: 4000}
	for name, tc := range map[string]struct {
		link func(web, api *state.Service)
		want string
	}{
		"expose": {func(_, api *state.Service) { api.Container.Expose = []string{"4000"} }, named + "x-ingress: {internal: true, port: 4000}"},
		"depends_on": {func(web, _ *state.Service) {
			web.DependsOn = []state.Dependency{{Service: "api"}}
		}, named + "x-ingress.internal"},
		"a public backend": {func(web, api *state.Service) {
			api.Ingress, web.Container.Environment = public, []string{"API=http://api:4000"}
		}, named + "x-ingress.internal"},

		"a worker":     {link: func(_, _ *state.Service) {}},
		"another site": {link: func(_, api *state.Service) { api.Ingress, api.Container.Expose = public, []string{"4000"} }},
		"a data store": {link: func(_, api *state.Service) {
			api.Container.Image, api.Container.Expose = "memcached", []string{"11211"}
		}},
		"it has the key": {link: func(_, api *state.Service) {
			api.Ingress = &lbconfig.Ingress{Port: 4000, Internal: &lbconfig.Internal{}}
		}},
	} {
		v := healthy()
		web, api := v.Cluster.Spec.Services["web"], state.Service{Name: "api"}
		for _, s := range []*state.Service{&web, &api} {
			s.Container.Networks = []state.Attachment{{Network: "shop", Aliases: []string{s.Name}}}
		}
		tc.link(&web, &api)
		v.Cluster.Spec.Services["web"], v.Cluster.Spec.Services["api"] = web, api
		clients(&v, 10, 8)
		failingFor(&v, time.Hour)
		all := problems.Find(v)
		at := slices.IndexFunc(all, func(p problems.Problem) bool { return p.Key == problems.ErrorRatio })
		if at < 0 || strings.TrimPrefix(all[at].Hint, "supervisord logs web") != tc.want {
			t.Errorf("%s: got %+v", name, all)
		}
	}
}
