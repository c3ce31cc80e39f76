package network_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/internal/host/network"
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

// fullNetwork is an engine on which no relay can join the network of the project "full".
type fullNetwork struct{ *engine }

func isFull(a state.Attachment) bool { return a.Network == "full_default" }

func (e fullNetwork) Start(ctx context.Context, r network.Relay) error {
	if slices.ContainsFunc(r.Networks, isFull) {
		return errors.New("no address is free")
	}
	return e.engine.Start(ctx, r)
}

func (e fullNetwork) Join(ctx context.Context, id string, more []state.Attachment) error {
	if slices.ContainsFunc(more, isFull) {
		return errors.New("no address is free")
	}
	return e.engine.Join(ctx, id, more)
}

func TestBrokenProjectsDoNotAffectTheRelaysOfOthers(t *testing.T) {
	c, hosts := world(t)
	for _, h := range hosts {
		h.Prepare, h.Engine = prepareUnlessBroken, fullNetwork{h.engine}
	}
	for _, name := range []string{"", "broken", "full", "staging"} {
		if name != "" {
			c.state.Projects = c.state.Projects.Put(name, sideProject(name, "db", "web"))
		}
		c.put(state.Qualify(name, "db"), "a", state.Ready)
		c.put(state.Qualify(name, "web"), "a", state.Ready)
		c.put(state.Qualify(name, "web"), "b", state.Assigned)
	}
	defer run(t, hosts)()
	hosts["b"].eventually("db on data, staging.db on staging_default")
	hosts["a"].eventually("gateway on data+staging_default, staging.web on staging_default, web on data")
}
