package setup

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/hostaddr"
	"github.com/supervisord/supervisord/supervisor/api"
)

const (
	tunnelLink    = "supervisord"
	tunnelNetwork = "10.79.46.0/24"
	// tunnelPort leaves WireGuard's usual port to the user's own VPN.
	tunnelPort = 7946
)

// Peer is another host in a WireGuard configuration.
type Peer struct {
	Key, Endpoint string
	Address       netip.Addr
}

// assignTunnel sets Network, and gives each host an address in it. A host keeps the address of an earlier run.
func (p *Plan) assignTunnel() {
	if p.First.Status != nil && p.First.Status.Pool != nil {
		p.fail(p.First, "the machines of the host pool cannot join a WireGuard network", "select the provider's private network with --network CIDR")
	}
	taken := map[netip.Addr]bool{}
	for _, h := range p.Hosts {
		p.Network = cmp.Or(p.Network, h.Tunnel.Masked())
		taken[h.Tunnel.Addr()] = true
	}
	for _, peer := range p.unlistedPeers() {
		taken[peer.Address] = true
	}
	p.Network = cmp.Or(p.Network, netip.MustParsePrefix(tunnelNetwork))
	free := p.Network.Addr().Next()
	for _, h := range p.Hosts {
		for taken[free] {
			free = free.Next()
		}
		ip := cmp.Or(h.Tunnel.Addr(), free)
		taken[ip] = true
		p.checkTunnel(h, ip)
		p.assign(h, ip, "in the tunnel")
	}
}

func (p *Plan) checkTunnel(h *Host, ip netip.Addr) {
	const other = "select another subnet with --network CIDR"
	switch {
	case h.Tunnel.IsValid() && h.Tunnel.Masked() != p.Network:
		p.fail(h, "the host's tunnel uses "+h.Tunnel.Masked().String(),
			"omit --network, or if the tunnel is unused, stop wg-quick@supervisord and delete /etc/wireguard/supervisord.conf")
	case !p.Network.Contains(ip.Next()):
		p.fail(h, p.Network.String()+" has no free address", other)
	case !h.Outbound.IsValid():
		p.fail(h, "the host has no default route", "add a route to the other hosts")
	}
	for _, a := range h.Addresses {
		if a.Link != tunnelLink && a.Prefix.Overlaps(p.Network) {
			p.fail(h, fmt.Sprintf("%s overlaps %s on %s", p.Network, a.Prefix, a.Link), other)
		}
	}
}

// unlistedPeers returns the peers that stay in the tunnel although the user has not listed them. If the
// members are known, that excludes removed hosts.
func (p *Plan) unlistedPeers() []Peer {
	return slices.DeleteFunc(slices.Clone(p.First.Peers), func(peer Peer) bool {
		if p.First.established() && (p.First.Status == nil || !p.First.Status.Connected) {
			return slices.ContainsFunc(p.Hosts, func(h *Host) bool { return h.Tunnel.Addr() == peer.Address })
		}
		return !slices.ContainsFunc(p.Unlisted, func(member api.Host) bool { return strings.HasPrefix(member.Peer, peer.Address.String()+":") })
	})
}

// tunnelConfiguration returns a host's wg-quick file after its private key. keys holds the public keys.
func (p *Plan) tunnelConfiguration(h *Host, keys map[*Host]string) string {
	peers := p.unlistedPeers()
	for _, other := range p.Hosts {
		if other != h {
			endpoint := netip.AddrPortFrom(other.Outbound, tunnelPort).String()
			peers = append(peers, Peer{Key: keys[other], Endpoint: endpoint, Address: p.Addresses[other].Addr()})
		}
	}
	var out strings.Builder
	fmt.Fprintf(&out, "Address = %s/%d\nListenPort = %d\n", p.Addresses[h].Addr(), p.Network.Bits(), tunnelPort)
	for _, peer := range peers {
		fmt.Fprintf(&out, "\n[Peer]\nPublicKey = %s\nEndpoint = %s\nAllowedIPs = %s/32\nPersistentKeepalive = 25\n", peer.Key, peer.Endpoint, peer.Address)
	}
	return out.String()
}

func (r *Runner) createKey(ctx context.Context, h *Host) error {
	out, err := h.call(ctx, "change create_tunnel_key", nil, nil)
	if err != nil {
		return err
	}
	key, err := base64.StdEncoding.DecodeString(out)
	if err != nil || len(key) != 32 {
		return fmt.Errorf("invalid public key %q", out)
	}
	r.keys[h] = base64.StdEncoding.EncodeToString(key)
	return nil
}

func (r *Runner) startTunnel(ctx context.Context, h *Host) error {
	return h.change(ctx, "start_tunnel", variables{"configuration": r.Plan.tunnelConfiguration(h, r.keys)})
}

func (r *Runner) testTunnel(ctx context.Context, h *Host) error {
	return r.await(ctx, h, time.Minute, 0, func(ctx context.Context) error {
		out, err := h.call(ctx, "report_handshakes", nil, nil)
		if err != nil {
			return err
		}
		for _, other := range r.Plan.Hosts {
			_, latest, found := strings.Cut(out, r.keys[other]+"\t")
			if other != h && (!found || strings.HasPrefix(latest, "0")) {
				return noHandshake(h, other)
			}
		}
		return nil
	})
}

func noHandshake(h, other *Host) error {
	err := fmt.Errorf("no handshake with %s at %s", other.Name, other.Outbound)
	if !hostaddr.IsPublic(h.Outbound) && !hostaddr.IsPublic(other.Outbound) {
		return fmt.Errorf("%w; both hosts have only private addresses, and the tunnel cannot connect two hosts behind separate NATs", err)
	}
	return err
}
