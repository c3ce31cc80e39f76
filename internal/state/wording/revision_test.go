package wording_test

import (
	"testing"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/wording"
)

func TestRevision(t *testing.T) {
	spec := func() state.Spec {
		return state.Spec{Hash: "1", Services: map[string]state.Service{"web": {Hash: "1", Replicas: 2, Container: state.Container{Named: "acme/web:1", Image: "a"}}}}
	}
	for want, change := range map[string]func(*state.Spec, *state.Service){
		"only comments or formatting":        func(*state.Spec, *state.Service) {},
		"web: image acme/web:2":              func(_ *state.Spec, s *state.Service) { s.Container.Named = "acme/web:2" },
		"web: another build of acme/web:1":   func(_ *state.Spec, s *state.Service) { s.Container.Image = "b" },
		"web: container settings, 1 replica": func(_ *state.Spec, s *state.Service) { s.Hash, s.Replicas = "2", 1 },
		"web: x-autoscale":                   func(_ *state.Spec, s *state.Service) { s.Autoscale = &autoscale.Policy{Max: 3} },
		"added db; x-supervisor.notify": func(all *state.Spec, _ *state.Service) {
			all.Services["db"], all.Notify.UIURL = state.Service{}, "https://ops.test"
		},
	} {
		now := spec()
		web := now.Services["web"]
		change(&now, &web)
		now.Services["web"] = web
		if got := wording.Revision(spec(), now); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
