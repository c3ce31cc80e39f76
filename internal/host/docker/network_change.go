package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"

	"github.com/supervisord/supervisord/internal/state"
)

const (
	// labelSettings lists the optional settings that a network was created with, one per line. It
	// distinguishes a setting that the file no longer has from a default of Docker's.
	labelSettings = "io.supervisord.settings"
	// labelRelay marks the containers of package relays.
	labelRelay = "io.supervisord.relay"
)

// settingNames returns the compose keys of a network's optional settings, sorted.
func settingNames(n state.Network) (names []string) {
	if n.IPv6 {
		names = append(names, "enable_ipv6")
	}
	for i := range n.Pools {
		names = append(names, fmt.Sprintf("ipam.config[%d]", i))
	}
	for name := range n.Options {
		names = append(names, "driver_opts."+name)
	}
	for name := range n.Labels {
		names = append(names, "labels."+name)
	}
	slices.Sort(names)
	return names
}

// networkDifferences returns the compose keys in which an existing network differs
// from its definition, sorted.
func networkDifferences(want state.Network, got network.Summary) []string {
	if want.External {
		return nil
	}
	keys := slices.Concat(missingEntries("driver_opts", want.Options, got.Options), missingEntries("labels", want.Labels, got.Labels))
	for key, differs := range map[string]bool{
		"internal":    want.Internal != got.Internal,
		"driver":      driverName(want.Driver, "bridge") != driverName(got.Driver, "bridge"),
		"enable_ipv6": want.IPv6 && !got.EnableIPv6,
		"ipam.driver": driverName(want.IPAMDriver, "default") != driverName(got.IPAM.Driver, "default"),
	} {
		if differs {
			keys = append(keys, key)
		}
	}
	for i, pool := range want.Pools {
		if !slices.ContainsFunc(got.IPAM.Config, func(c network.IPAMConfig) bool { return samePool(pool, c) }) {
			keys = append(keys, fmt.Sprintf("ipam.config[%d]", i))
		}
	}
	wanted := settingNames(want)
	for name := range strings.SplitSeq(got.Labels[labelSettings], "\n") {
		if name != "" && !slices.Contains(wanted, name) {
			keys = append(keys, name)
		}
	}
	slices.Sort(keys)
	return keys
}

// driverName normalizes the name of a driver, which may be a plugin with a tag.
func driverName(name, usual string) string {
	return strings.TrimSuffix(cmp.Or(name, usual), ":latest")
}

// missingEntries returns the keys, under prefix, of the entries of want that got lacks.
func missingEntries(prefix string, want, got map[string]string) (keys []string) {
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if value, ok := got[name]; !ok || value != want[name] {
			keys = append(keys, prefix+"."+name)
		}
	}
	return keys
}

// samePool reports whether a pool has the wanted addresses. Docker fills in the
// subnet and the gateway if they are not set.
func samePool(want state.Pool, got network.IPAMConfig) bool {
	sameSubnet := want.Subnet == "" || sameAddress(want.Subnet, got.Subnet)
	sameGateway := want.Gateway == "" || sameAddress(want.Gateway, got.Gateway)
	return sameSubnet && sameGateway && sameAddress(want.Range, got.IPRange) && maps.EqualFunc(want.Aux, got.AuxAddress, sameAddress)
}

// sameAddress compares addresses or subnets, which Docker may rewrite in canonical form.
func sameAddress(a, b string) bool {
	canonical := func(text string) string {
		if prefix, err := netip.ParsePrefix(text); err == nil {
			return prefix.Masked().String()
		}
		if address, err := netip.ParseAddr(text); err == nil {
			return address.String()
		}
		return text
	}
	return canonical(a) == canonical(b)
}

// replaceable reports whether a network can be re-created: this cluster created it, and
// only relays and the cluster's exited containers are attached. It returns those.
func (e *Engine) replaceable(ctx context.Context, n network.Summary) (attached []container.Summary, ok bool, err error) {
	if n.Labels[LabelCluster] != e.cluster {
		return nil, false, nil
	}
	// A container that has never started refers to the network only by name.
	on := filters.NewArgs(filters.Arg("network", n.Name), filters.Arg("network", n.ID))
	attached, err = e.api().ContainerList(ctx, container.ListOptions{All: true, Filters: on})
	if err != nil {
		return nil, false, fmt.Errorf("list its containers: %w", err)
	}
	for _, c := range attached {
		relay := c.Labels[labelRelay] != ""
		if !relay && (c.Labels[LabelCluster] != e.cluster || c.State != container.StateExited) {
			return nil, false, nil
		}
	}
	return attached, true, nil
}

// updateNetwork re-creates an unused network whose settings differ from its definition,
// because Docker cannot change a network.
func (e *Engine) updateNetwork(ctx context.Context, want state.Network, r reservation, got network.Summary) error {
	keys := r.differences(want, got)
	if len(keys) == 0 {
		return nil
	}
	attached, ok, err := e.replaceable(ctx, got)
	if !ok {
		return err
	}
	e.log.InfoContext(ctx, "re-creating an unused network to change its settings", "network", want.Name, "settings", keys)
	aliases, err := e.disconnectAll(ctx, got, attached)
	if err == nil {
		if err = e.api().NetworkRemove(ctx, got.ID); err != nil {
			err = fmt.Errorf("remove it to change %s: %w", strings.Join(keys, ", "), err)
		} else if err = e.createNetwork(ctx, want, r); err != nil {
			err = errors.Join(err, e.restoreNetwork(ctx, got))
		}
	}
	for id, names := range aliases {
		if failed := e.api().NetworkConnect(ctx, want.Name, id, &network.EndpointSettings{Aliases: names}); failed != nil {
			err = errors.Join(err, fmt.Errorf("reconnect container %.12s: %w", id, failed))
		}
	}
	return err
}

// restoreNetwork creates a removed network again with the settings that it had.
func (e *Engine) restoreNetwork(ctx context.Context, n network.Summary) error {
	options := network.CreateOptions{Driver: n.Driver, Internal: n.Internal, EnableIPv6: &n.EnableIPv6, Options: n.Options, Labels: n.Labels, IPAM: &n.IPAM}
	if _, err := e.api().NetworkCreate(ctx, n.Name, options); err != nil {
		return fmt.Errorf("restore its previous settings: %w", err)
	}
	return nil
}

// disconnectAll disconnects containers from a network. It returns the aliases of each
// disconnected container by ID, even on error.
func (e *Engine) disconnectAll(ctx context.Context, n network.Summary, attached []container.Summary) (map[string][]string, error) {
	aliases := map[string][]string{}
	for _, c := range attached {
		// Only an inspection shows the aliases.
		full, err := e.inspectAny(ctx, c.ID)
		if err != nil {
			return aliases, fmt.Errorf("inspect container %s: %w", nameOf(c), err)
		}
		endpoint := full.NetworkSettings.Networks[n.Name]
		if endpoint == nil {
			continue
		}
		if err := e.api().NetworkDisconnect(ctx, n.Name, c.ID, false); err != nil {
			return aliases, fmt.Errorf("disconnect container %s: %w", nameOf(c), err)
		}
		aliases[c.ID] = endpoint.Aliases
	}
	return aliases, nil
}
