package plan_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

func TestServiceThatScalesToZeroHasNoHelpers(t *testing.T) {
	c := state.New()
	c.Spec.Services = map[string]state.Service{}
	// Each service runs on a host of the same name.
	for name, idle := range map[string]time.Duration{"api": 0, "wiki": time.Minute} {
		networks := []state.Attachment{{Network: "default", Aliases: []string{name}}}
		c.Spec.Services[name] = state.Service{Name: name, Idle: idle, Container: state.Container{Networks: networks}}
		c.Hosts = c.Hosts.Put(name, state.Host{Name: name, Format: state.Format})
		i := state.Instance{ID: state.InstanceID(name, 1, 1), Service: name, Host: name, Phase: state.Ready}
		c.Instances = c.Instances.Put(i.ID, i)
	}
	if links := plan.Links(c); len(links["api"]) != 0 || len(links["wiki"]) != 1 {
		t.Errorf("the links are %+v, want only the one from wiki to api", links)
	}
	if plan.Balanced(c.Spec, "wiki") || !plan.Balanced(c.Spec, "api") {
		t.Error("only api must have a stable address")
	}
}
