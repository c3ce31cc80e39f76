// Package preflight decides what a new revision must know from the hosts, and what follows from their responses:
// where data is that precedes a service's first start, and which settings Docker or nginx would not honor.
package preflight

import (
	"maps"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// Query is what a host is asked before a revision is committed.
type Query struct {
	// Projects lists the names that docker compose may have given the project. Dir is the directory in which it
	// may have run, or "".
	Projects []string `json:"projects,omitempty"`
	Dir      string   `json:"dir,omitempty"`
	// Storage lists the volumes and host paths to look for.
	Storage []state.Mount `json:"storage,omitempty"`
	// Changed has only the mounts, volumes and networks that the revision adds or changes on the host.
	Changed state.Spec `json:"changed"`
	// GRPC is set if the revision gives a service the protocol grpc, which every host's nginx must then serve.
	GRPC bool `json:"grpc,omitempty"`
}

// IsEmpty reports whether there is nothing to ask.
func (q Query) IsEmpty() bool {
	return !q.GRPC && len(q.Projects)+len(q.Storage)+len(q.Changed.Services)+len(q.Changed.Volumes)+len(q.Changed.Networks) == 0
}

// Findings is a host's response to a Query.
type Findings struct {
	// Filled lists the storage that has data, from the query and from Containers.
	Filled []state.Mount `json:"filled,omitempty"`
	// Containers lists docker compose's containers of the project, running or not, newest first.
	Containers []Container `json:"containers,omitempty"`
	// Unenforced describes the settings without which a service would use other storage, or reach other networks,
	// than the file specifies.
	Unenforced []string `json:"unenforced,omitempty"`
	// LacksGRPC is the reason why nginx cannot serve gRPC, if the query has asked.
	LacksGRPC string `json:"lacks_grpc,omitempty"`
}

// Container is a container of docker compose.
type Container struct {
	Service  string `json:"service"`
	Hostname string `json:"hostname,omitempty"`
	// Mounts are the writable mounts.
	Mounts []state.Mount `json:"mounts,omitempty"`
}

// Revision is a spec that is about to replace the active spec of a cluster's view.
type Revision struct {
	Cluster state.Cluster
	Spec    state.Spec
	// Dir is the directory that a client deploys from, or "".
	Dir string
	// Confirmed lists the services that may start without their data.
	Confirmed []string
	// MayRun reports whether a service may run on a host.
	MayRun func(s state.Service, h state.Host) bool
}

// QueryFor returns the query for a host.
func (r Revision) QueryFor(h state.Host) Query {
	q := Query{Dir: r.Dir, Changed: r.changedOn(h), GRPC: r.addsGRPC()}
	for _, s := range r.newcomers() {
		q.Projects = r.projects()
		for _, m := range r.Cluster.NewStorage(r.Spec, s.Name) {
			q.Storage = append(append(q.Storage, m), r.underCompose(m)...)
		}
	}
	return q
}

// addsGRPC returns the value of Query.GRPC. A site that already serves gRPC can still be deployed.
func (r Revision) addsGRPC() bool {
	isGRPC := func(s state.Service) bool { return s.Ingress != nil && s.Ingress.Protocol == lbconfig.ProtocolGRPC }
	for name, s := range r.Spec.Services {
		if isGRPC(s) && !isGRPC(r.Cluster.Spec.Services[name]) {
			return true
		}
	}
	return false
}

// changedOn returns the value of Query.Changed. It has no variables or files.
func (r Revision) changedOn(h state.Host) state.Spec {
	active := r.Cluster.Spec
	changed := state.Spec{
		Project: r.Spec.Project, Services: map[string]state.Service{},
		Volumes: map[string]state.Volume{}, Networks: map[string]state.Network{},
	}
	for name, s := range r.Spec.Services {
		if !r.MayRun(s, h) {
			continue
		}
		hasSubpath := slices.ContainsFunc(s.Container.Mounts, func(m state.Mount) bool { return m.Subpath != "" })
		if hasSubpath && s.Hash != active.Services[name].Hash {
			changed.Services[name] = state.Service{Name: name, Project: s.Project, Container: state.Container{Mounts: s.Container.Mounts}}
		}
		for key, v := range r.Spec.Volumes {
			isMounted := state.Mount{Type: "volume", Source: v.Name}.Within(s.Container.Mounts)
			if old := active.Volumes[key]; isMounted && (old.Name != v.Name || old.Driver != v.Driver || !maps.Equal(old.Options, v.Options)) {
				changed.Volumes[key] = v
			}
		}
	}
	for key, n := range r.Spec.Networks {
		if old := active.Networks[key]; n.Internal && (!old.Internal || old.Name != n.Name) {
			changed.Networks[key] = n
		}
	}
	return changed
}
