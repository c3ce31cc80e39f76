package relays

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/client"

	"github.com/supervisord/supervisord/internal/helper/portfilter"
	"github.com/supervisord/supervisord/internal/host/docker"
)

// GatewayTarget returns the network and the container port to which a gateway's published port leads.
func GatewayTarget() (name string, port uint16) { return externalNetwork, 7947 }

// Bridges maps the names of all bridge networks to their interfaces. A network that has instances, and is not
// meant to be routed to, is also listed under "closed NAME".
func (e *Engine) Bridges(ctx context.Context) (map[string]string, error) {
	all := map[string]string{}
	return all, e.withClient(ctx, func(ctx context.Context, api *client.Client) error {
		list, err := api.NetworkList(ctx, network.ListOptions{})
		if err != nil {
			return fmt.Errorf("list networks: %w", err)
		}
		instances, err := api.ContainerList(ctx, container.ListOptions{All: true, Filters: filters.NewArgs(filters.Arg("label", docker.LabelInstance))})
		if err != nil {
			return fmt.Errorf("list instances: %w", err)
		}
		for _, n := range list {
			if n.Driver != "bridge" {
				continue
			}
			all[n.Name] = cmp.Or(n.Options[bridgeOption+"name"], fmt.Sprintf("br-%.12s", n.ID))
			isAttached := func(c container.Summary) bool {
				return c.NetworkSettings != nil && c.NetworkSettings.Networks[n.Name] != nil
			}
			isOurs := n.Name == externalNetwork || n.Labels[docker.LabelCluster] != "" || slices.ContainsFunc(instances, isAttached)
			if isOurs && !isRouted(n.Options) {
				all[portfilter.ClosedKey(n.Name)] = all[n.Name]
			}
		}
		return nil
	})
}

const bridgeOption = "com.docker.network.bridge."

// isRouted reports whether the options of a bridge let other machines reach its containers without NAT.
func isRouted(options map[string]string) bool {
	isOpen := func(mode string) bool { return mode == "routed" || mode == "nat-unprotected" }
	return isOpen(options[bridgeOption+"gateway_mode_ipv4"]) || isOpen(options[bridgeOption+"gateway_mode_ipv6"]) ||
		options[bridgeOption+"trusted_host_interfaces"] != "" || options[bridgeOption+"enable_ip_masquerade"] == "false"
}

// publishedAt returns the "IP:port" of a running gateway, or "" for any other relay.
func publishedAt(c container.Summary) string {
	for _, p := range c.Ports {
		if p.PublicPort != 0 {
			return net.JoinHostPort(p.IP, strconv.Itoa(int(p.PublicPort)))
		}
	}
	return ""
}
