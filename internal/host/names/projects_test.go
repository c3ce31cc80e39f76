package names

import (
	"context"
	"errors"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

// sideProject returns a project whose services share one network.
func sideProject(project string, services ...string) state.Project {
	spec := state.Spec{Project: project, Revision: 1, Services: map[string]state.Service{}}
	for _, local := range services {
		s := state.Service{Name: state.Qualify(project, local), Project: project}
		s.Container.Networks = []state.Attachment{{Network: project + "_default", Aliases: []string{local}}}
		spec.Services[s.Name] = s
	}
	return state.Project{Name: project, Spec: spec}
}

func prepareUnlessBroken(_ context.Context, spec state.Spec) error {
	if spec.Project == "broken" {
		return errors.New("no subnet is free")
	}
	return nil
}

func TestEachProjectGetsItsOwnBalancers(t *testing.T) {
	h := newHost(t)
	h.Prepare = prepareUnlessBroken
	h.expect("without instances", "")
	for n, name := range []string{"broken", "staging"} {
		h.state.Projects = h.state.Projects.Put(name, sideProject(name, "web", "proxy"))
		h.state.ProjectChanges++
		h.put(name+".web", n+1, state.Assigned, false)
	}
	web, _ := h.state.Service("staging.web")
	if balanced, err := h.Await(t.Context(), web.Name, web.Container.Networks); !balanced || err == nil {
		t.Fatalf("balanced: %v, error %v; want a load balancer despite the other project's error", balanced, err)
	}
	h.remove("broken.web-1")
	h.put("staging.web", 2, state.Ready, true)
	h.expect("while staging runs", "staging.proxy tcp[] other[]; staging.web tcp[2] other[2]")
	h.remove("staging.web-2")
	h.expect("after staging has stopped", "")
}
