package docker

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/volume"

	"github.com/supervisord/supervisord/internal/state"
)

// Prepare creates the networks and volumes of a spec. A missing external one is an
// error. Existing ones are left unchanged, except that an unused network of this
// cluster is re-created if its settings differ; Unapplied reports the others.
// Prepare never removes a volume.
func (e *Engine) Prepare(ctx context.Context, spec state.Spec) error {
	for _, key := range slices.Sorted(maps.Keys(spec.Networks)) {
		n := spec.Networks[key]
		if err := e.prepareNetwork(ctx, n, reservationOf(spec, n.Name)); err != nil {
			return failure(ctx, err, "network %s", n.Name)
		}
	}
	short, cancel := e.withTimeout(ctx)
	defer cancel()
	for _, key := range slices.Sorted(maps.Keys(spec.Volumes)) {
		if err := e.prepareVolume(short, spec.Volumes[key], spec.SideProject()); err != nil {
			return failure(ctx, err, "volume %s", spec.Volumes[key].Name)
		}
	}
	return nil
}

func (e *Engine) prepareNetwork(ctx context.Context, n state.Network, r reservation) error {
	e.preparing.Lock()
	defer e.preparing.Unlock()
	ctx, cancel := e.withTimeout(ctx)
	defer cancel()
	existing, found, err := e.findNetwork(ctx, n.Name)
	switch {
	case err != nil:
		return fmt.Errorf("inspect it: %w", err)
	case found && !n.External && belongsToOther(existing.Labels, r.project):
		return errOtherOwner
	case found:
		return e.updateNetwork(ctx, n, r, existing)
	case n.External:
		return fmt.Errorf("it is external and does not exist on this host: create it, or remove external")
	}
	return e.createNetwork(ctx, n, r)
}

func (e *Engine) findNetwork(ctx context.Context, name string) (n network.Summary, found bool, err error) {
	// Docker's filter also matches substrings.
	list, err := e.api().NetworkList(ctx, network.ListOptions{Filters: filters.NewArgs(filters.Arg("name", name))})
	at := slices.IndexFunc(list, func(s network.Summary) bool { return s.Name == name })
	if err != nil || at < 0 {
		return n, false, err
	}
	return list[at], true, nil
}

func (e *Engine) createNetwork(ctx context.Context, n state.Network, r reservation) error {
	n, ranges := r.applyTo(n)
	options := network.CreateOptions{Driver: n.Driver, Internal: n.Internal, Options: n.Options, Labels: e.withLabel(n.Labels), IPAM: ipam(n)}
	options.Labels[labelSettings] = strings.Join(settingNames(n), "\n")
	if len(ranges) > 0 {
		options.Labels[labelRanges] = strings.Join(ranges, "\n")
	}
	if n.IPv6 {
		options.EnableIPv6 = &n.IPv6
	}
	setProject(options.Labels, r.project)
	var err error
	if r.project != "" && options.IPAM == nil && driverName(n.Driver, "bridge") == "bridge" && len(e.subnets.Ranges) > 0 {
		err = e.createInSubnet(ctx, n.Name, options)
	} else {
		_, err = e.api().NetworkCreate(ctx, n.Name, options)
	}
	if err != nil && !cerrdefs.IsConflict(err) {
		return fmt.Errorf("create it: %w", err)
	}
	return nil
}

// ipam returns the IPAM configuration, or nil to let Docker choose the
// addresses.
func ipam(n state.Network) *network.IPAM {
	if n.IPAMDriver == "" && len(n.Pools) == 0 {
		return nil
	}
	out := &network.IPAM{Driver: n.IPAMDriver}
	for _, p := range n.Pools {
		out.Config = append(out.Config, network.IPAMConfig{Subnet: p.Subnet, IPRange: p.Range, Gateway: p.Gateway, AuxAddress: p.Aux})
	}
	return out
}

func (e *Engine) prepareVolume(ctx context.Context, v state.Volume, project string) error {
	existing, err := e.api().VolumeInspect(ctx, v.Name)
	switch {
	case err == nil && !v.External && belongsToOther(existing.Labels, project):
		return errOtherOwner
	case err == nil:
		return nil
	case !cerrdefs.IsNotFound(err):
		return fmt.Errorf("inspect it: %w", err)
	case e.expects(v.Name):
		// An empty volume would hide the loss. The launch that needs it reports it.
		return nil
	case v.External:
		return fmt.Errorf("it is external and does not exist on this host: create it, or remove external")
	}
	_, err = e.api().VolumeCreate(ctx, volume.CreateOptions{
		Name: v.Name, Driver: v.Driver, DriverOpts: v.Options, Labels: e.withLabel(v.OwnedBy(project).Labels),
	})
	if err != nil {
		return fmt.Errorf("create it: %w", err)
	}
	return nil
}

func (e *Engine) withLabel(own map[string]string) map[string]string {
	all := make(map[string]string, len(own)+1)
	maps.Copy(all, own)
	all[LabelCluster] = e.cluster
	return all
}
