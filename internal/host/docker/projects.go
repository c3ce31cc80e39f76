package docker

import (
	"context"
	"errors"
	"fmt"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/volume"

	"github.com/supervisord/supervisord/internal/state"
)

var errOtherOwner = errors.New("another project or docker compose created it: choose another name, or declare it external")

// setProject adds the label of a side project. The main project has none.
func setProject(labels map[string]string, project string) {
	if project != "" {
		labels[state.LabelProject] = project
	}
}

// belongsToOther reports whether a side project must not take over the network or volume with the labels.
func belongsToOther(labels map[string]string, project string) bool {
	owned := labels[LabelCluster] != "" || labels[composeProject] != ""
	return project != "" && owned && labels[state.LabelProject] != project
}

// Projects removes what side projects have left in Docker.
type Projects struct{ Engine *Engine }

// Remove removes the one-off containers and the networks of a project that has no instances on this
// host, and its volumes if its removal includes them. It can be repeated. A network that another
// container is attached to is left to NetworkGC.
func (r Projects) Remove(ctx context.Context, c state.Cluster, p state.Project) error {
	networks, volumes := sharedResources(c, p.Name)
	err := r.removeOneOffs(ctx, p.Name)
	if err == nil {
		err = r.removeNetworks(ctx, p.Name, networks)
	}
	if err == nil && p.Removal.Volumes {
		err = r.removeVolumes(ctx, c, p.Name, volumes)
	}
	return err
}

// sharedResources returns the names of the networks and volumes that outlive a project even if it
// has created them: the external ones, and the ones that another project uses.
func sharedResources(c state.Cluster, project string) (networks, volumes map[string]bool) {
	networks = map[string]bool{}
	volumes = map[string]bool{}
	// A project that has taken the name of a preview's volume waits until that volume is deleted.
	discarded := map[string]bool{}
	for _, s := range c.Storage.Prefix(state.Qualify(project, "")) {
		discarded[s.Source] = c.InPreview(s.Service)
	}
	for view := range c.Views() {
		other := view.Scope() != project
		for _, spec := range view.RetainedSpecs() {
			for _, n := range spec.Networks {
				networks[n.Name] = networks[n.Name] || other || n.External
			}
			for _, v := range spec.Volumes {
				volumes[v.Name] = volumes[v.Name] || (other && !discarded[v.Name]) || v.External
			}
		}
	}
	for s := range c.Storage.Values() {
		if c.ProjectOf(s.Service) != project {
			volumes[s.Source] = true
		}
	}
	return networks, volumes
}

func (r Projects) createdFor(project string) filters.Args {
	return filters.NewArgs(
		filters.Arg("label", LabelCluster+"="+r.Engine.cluster), filters.Arg("label", state.LabelProject+"="+project))
}

func (r Projects) removeOneOffs(ctx context.Context, project string) error {
	list, err := r.Engine.oneOffs(ctx)
	if err != nil {
		return failure(ctx, err, "list one-off containers")
	}
	for _, k := range list {
		if k.Labels[state.LabelProject] != project {
			continue
		}
		if err := r.Engine.OneOffs().remove(ctx, k.ID); err != nil {
			return failure(ctx, err, "remove container %s", nameOf(k))
		}
	}
	return nil
}

func (r Projects) removeNetworks(ctx context.Context, project string, shared map[string]bool) error {
	e := r.Engine
	e.preparing.Lock()
	defer e.preparing.Unlock()
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	list, err := e.api().NetworkList(short, network.ListOptions{Filters: r.createdFor(project)})
	if err != nil {
		return failure(ctx, err, "list networks")
	}
	for _, n := range list {
		if shared[n.Name] {
			continue
		}
		if err := e.removeUnusedNetwork(short, n); err != nil {
			return failure(ctx, err, "remove network %s", n.Name)
		}
	}
	return nil
}

// removeVolumes removes the volumes that have the project's label, and its recorded anonymous
// volumes, which have no labels. Neither depends on the project's releases.
func (r Projects) removeVolumes(ctx context.Context, c state.Cluster, project string, shared map[string]bool) error {
	short, cancel := r.Engine.withTimeout(ctx)
	defer cancel()
	list, err := r.Engine.api().VolumeList(short, volume.ListOptions{Filters: r.createdFor(project)})
	if err != nil {
		return failure(ctx, err, "list volumes")
	}
	var names []string
	for _, v := range list.Volumes {
		names = append(names, v.Name)
	}
	for s := range c.Storage.Values() {
		if s.Anonymous && c.ProjectOf(s.Service) == project {
			names = append(names, s.Source)
		}
	}
	var errs []error
	for _, name := range names {
		if shared[name] {
			continue
		}
		if err := r.Engine.removeVolume(short, name); err != nil && !cerrdefs.IsNotFound(err) {
			errs = append(errs, fmt.Errorf("remove volume %s: %w", name, err))
		}
	}
	return errors.Join(errs...)
}
