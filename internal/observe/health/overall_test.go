package health

import (
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

func TestSideProjectsDoNotMakeAHostUnhealthy(t *testing.T) {
	c := state.New()
	c.Spec.Services = map[string]state.Service{"db": {Container: state.Container{Image: "shared"}}}
	c.Projects = c.Projects.Put("pr", state.Project{Name: "pr", Spec: state.Spec{Services: map[string]state.Service{
		"pr.db":  {Project: "pr", Container: state.Container{Image: "shared"}},
		"pr.web": {Project: "pr", Container: state.Container{Image: "own"}},
	}}})
	for name, want := range map[string]string{
		"database:pr.db-1": exchange.Healthy, "recovery:pr.db": exchange.Healthy, "image:own": exchange.Healthy,
		"database:db-1": exchange.Unhealthy, "image:shared": exchange.Unhealthy, "engine": exchange.Unhealthy,
	} {
		if got := overall(c, []exchange.Component{{Name: name, Status: exchange.Unhealthy}}); got != want {
			t.Errorf("if %s fails, the host is %s, want %s", name, got, want)
		}
	}
}
