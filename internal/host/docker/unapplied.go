package docker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/versions"

	"github.com/supervisord/supervisord/internal/base/suggest"
	"github.com/supervisord/supervisord/internal/state"
)

// Unapplied describes the settings of a spec that this engine does not apply: changes
// to volumes and to networks that are in use, and settings that its version ignores.
// Each message starts with the compose key. Messages contain no option values, which
// may be passwords.
func (e *Engine) Unapplied(ctx context.Context, spec state.Spec) ([]string, error) {
	// This also negotiates the API version.
	if err := e.Ping(ctx); err != nil {
		return nil, err
	}
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	all := unsupportedSettings(spec, e.api().ClientVersion())
	for _, key := range slices.Sorted(maps.Keys(spec.Networks)) {
		message, err := e.unappliedNetwork(short, spec, spec.Networks[key])
		if err != nil {
			return nil, failure(ctx, err, "inspect network %s", spec.Networks[key].Name)
		}
		if message != "" {
			all = append(all, "networks."+key+": "+message)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(spec.Volumes)) {
		message, err := e.unappliedVolume(short, spec.Volumes[key])
		if err != nil {
			return nil, failure(ctx, err, "inspect volume %s", spec.Volumes[key].Name)
		}
		if message != "" {
			all = append(all, "volumes."+key+": "+message)
		}
	}
	return all, nil
}

// unenforced is like Unapplied, for the settings that decide which storage and networks a container reaches.
func (e *Engine) unenforced(ctx context.Context, spec state.Spec) ([]string, error) {
	spec.Volumes, spec.Networks = maps.Clone(spec.Volumes), maps.Clone(spec.Networks)
	for key, v := range spec.Volumes {
		v.Labels = nil
		spec.Volumes[key] = v
	}
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	for key, want := range spec.Networks {
		got, found, err := e.findNetwork(short, want.Name)
		if err != nil {
			return nil, failure(ctx, err, "inspect network %s", want.Name)
		}
		// After down, the helpers of service names leave a network a moment later than the instances.
		attached := filters.NewArgs(filters.Arg("network", want.Name), filters.Arg("label", LabelInstance))
		instances, err := e.api().ContainerList(short, container.ListOptions{Filters: attached})
		if err != nil {
			return nil, failure(ctx, err, "list the containers of network %s", want.Name)
		}
		willBeReplaced := got.Labels[LabelCluster] == e.cluster && len(instances) == 0
		if !found || got.Internal || willBeReplaced {
			delete(spec.Networks, key)
		}
	}
	return e.Unapplied(ctx, spec)
}

func (e *Engine) unappliedNetwork(ctx context.Context, spec state.Spec, want state.Network) (string, error) {
	got, found, err := e.findNetwork(ctx, want.Name)
	if !found {
		return "", err
	}
	keys := reservationOf(spec, want.Name).differences(want, got)
	if len(keys) == 0 {
		return "", nil
	}
	if _, ok, err := e.replaceable(ctx, got); ok || err != nil {
		return "", err
	}
	down := suggest.Command{Project: spec.SideProject(), Args: "down"}
	up := suggest.Command{Project: spec.SideProject(), Args: "up"}
	steps := fmt.Sprintf("run %s, remove any other containers from the network, and run %s", down, up)
	if got.Labels[LabelCluster] != e.cluster {
		steps = fmt.Sprintf("run %s, docker network rm %s and %s", down, want.Name, up)
	}
	return fmt.Sprintf("network %s keeps its previous %s, because Docker cannot change an existing network; to apply the change, %s",
		want.Name, strings.Join(keys, ", "), steps), nil
}

func (e *Engine) unappliedVolume(ctx context.Context, want state.Volume) (string, error) {
	if want.External {
		return "", nil
	}
	got, err := e.api().VolumeInspect(ctx, want.Name)
	switch {
	case cerrdefs.IsNotFound(err):
		return "", nil
	case err != nil:
		return "", err
	}
	var keys []string
	if driverName(want.Driver, "local") != driverName(got.Driver, "local") {
		keys = append(keys, "driver")
	}
	if !maps.Equal(want.Options, got.Options) {
		keys = append(keys, "driver_opts")
	}
	keys = append(keys, missingEntries("labels", want.Labels, got.Labels)...)
	if len(keys) == 0 {
		return "", nil
	}
	return fmt.Sprintf("volume %s keeps its previous %s, because Docker cannot change an existing volume; to apply the change, use a volume with another name and copy the data",
		want.Name, strings.Join(keys, ", ")), nil
}

// unsupportedSettings describes the settings that Docker drops without an error at an
// API version.
func unsupportedSettings(spec state.Spec, api string) (all []string) {
	for _, name := range slices.Sorted(maps.Keys(spec.Services)) {
		c := spec.Services[name].Container
		name = state.Unqualify(spec.SideProject(), name)
		if len(c.Settings.Annotations) > 0 && versions.LessThan(api, "1.43") {
			all = append(all, "services."+name+".annotations: requires Docker 24 or later")
		}
		for _, m := range c.Mounts {
			if m.Subpath != "" && versions.LessThan(api, "1.45") {
				all = append(all, fmt.Sprintf("services.%s.volumes: subpath requires Docker 26 or later, and this version mounts all of %s at %s", name, m.Place(), m.Target))
			}
		}
	}
	return all
}
