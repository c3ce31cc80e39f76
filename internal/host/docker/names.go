package docker

import (
	"slices"

	"github.com/docker/docker/api/types/network"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/state"
)

// instanceEndpoint returns the settings with which an instance joins a network. Every
// instance is listed under tasks.SERVICE.
//
// A balanced instance leaves the service's names to the load balancer. Inside the instance
// they still resolve to the instances, because servers bind to their own name and find their
// peers by it. On a user-defined network, a link is an alias that only its container sees.
func instanceEndpoint(l agent.Launch, a state.Attachment) *network.EndpointSettings {
	e := endpoint(a)
	if len(a.Aliases) == 0 {
		return e
	}
	tasks := "tasks." + a.NameOf(l.SideProject, l.Service)
	if !l.Balanced {
		e.Aliases = append(slices.Clone(a.Aliases), tasks)
		return e
	}
	e.Aliases = []string{tasks}
	for _, name := range a.Aliases {
		e.Links = append(e.Links, tasks+":"+name)
	}
	return e
}
