package relays

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"strconv"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/client"
)

// GatewayTarget returns the network and the container port to which a gateway's published port leads.
func GatewayTarget() (name string, port uint16) { return externalNetwork, 7947 }

// Bridges maps the names of all bridge networks to their interfaces.
func (e *Engine) Bridges(ctx context.Context) (map[string]string, error) {
	all := map[string]string{}
	return all, e.withClient(ctx, func(ctx context.Context, api *client.Client) error {
		list, err := api.NetworkList(ctx, network.ListOptions{})
		if err != nil {
			return fmt.Errorf("list networks: %w", err)
		}
		for _, n := range list {
			if n.Driver == "bridge" {
				all[n.Name] = cmp.Or(n.Options["com.docker.network.bridge.name"], fmt.Sprintf("br-%.12s", n.ID))
			}
		}
		return nil
	})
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
