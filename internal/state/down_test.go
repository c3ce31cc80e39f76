package state_test

import (
	"fmt"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
	"github.com/supervisord/supervisord/internal/state/statetest"
)

func TestUpUndoesOnlyDown(t *testing.T) {
	specOf := func(project string, services ...string) state.Spec {
		spec := state.Spec{Project: project, Hash: fmt.Sprint(project, services), Services: map[string]state.Service{}}
		for _, name := range services {
			spec.Services[name] = state.Service{Name: name, Hash: project, Replicas: 1}
		}
		return spec
	}
	stop := func(name string) state.Command { return state.StopService{Service: name, By: "ann"} }
	down := func(name string) state.Command { return state.StopService{Service: name, By: "ann", Down: true} }
	deploy := func(project string, services ...string) state.Command {
		return state.SetSpec{Spec: specOf(project, services...), Base: 1, By: "ci", Confirm: &state.Confirmation{Project: "shop"}}
	}
	fail := state.RollBack{Revision: 2, To: 1, By: "supervisord", Failed: true, Why: "it crashes"}
	for name, tc := range map[string]struct {
		format   int
		commands []state.Command
		// want lists the services that are stopped, and those that an up starts.
		want string
	}{
		"a stop":                        {state.Format, []state.Command{stop("cron")}, "[cron] []"},
		"a stop of each service":        {state.Format, []state.Command{stop("cron"), stop("web")}, "[cron web] []"},
		"a stop before a down":          {state.Format, []state.Command{stop("cron"), down("web")}, "[cron web] [web]"},
		"a stop after a down":           {state.Format, []state.Command{down("cron"), down("web"), stop("cron")}, "[cron web] [web]"},
		"a stop of an older version":    {stateformat.SafeDefaults, []state.Command{stop("cron")}, "[cron] []"},
		"a down of an older version":    {stateformat.SafeDefaults, []state.Command{stop("cron"), stop("web")}, "[cron web] [cron web]"},
		"a new service after a down":    {state.Format, []state.Command{down("cron"), down("web"), deploy("shop", "api", "web")}, "[api web] [api web]"},
		"a new service after a stop":    {state.Format, []state.Command{stop("web"), deploy("shop", "api", "web")}, "[web] []"},
		"another project":               {state.Format, []state.Command{down("cron"), down("web"), deploy("blog", "api")}, "[] []"},
		"another project that fails":    {state.Format, []state.Command{down("cron"), down("web"), deploy("blog", "api"), fail}, "[cron web] [cron web]"},
		"a removal that is rolled back": {state.Format, []state.Command{stop("cron"), deploy("shop", "api", "web"), fail}, "[cron] []"},
	} {
		c := state.New()
		host := statetest.New().A
		host.Format = tc.format
		c.Hosts = c.Hosts.Put(host.Name, host)
		first := []state.Command{state.SetSpec{Spec: specOf("shop", "cron", "web"), By: "ci"}, state.FinishRollout{Revision: 1}}
		c, errs := state.Apply(c, 1, state.Proposal{At: statetest.New().Time, Commands: append(first, tc.commands...)})
		var stopped []string
		for scale := range c.Scales.Values() {
			if scale.Stopped() {
				stopped = append(stopped, scale.Service)
			}
		}
		if got, err := fmt.Sprint(stopped, c.Down()), state.Refused(errs); got != tc.want || err != nil {
			t.Errorf("%s: got %s, %v, want %s", name, got, err, tc.want)
		}
	}
}

func TestUpStartsStatefulServicesFirst(t *testing.T) {
	got := state.StartOrder([]string{"api", "db", "redis", "web"}, func(name string) bool { return name == "db" || name == "redis" })
	if want := "[db redis api web]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}
