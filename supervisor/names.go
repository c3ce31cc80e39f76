package supervisor

import (
	"net/netip"
	"path/filepath"

	"github.com/supervisord/supervisord/internal/host/docker/relays"
	"github.com/supervisord/supervisord/internal/host/names"
	"github.com/supervisord/supervisord/internal/observe/sample"
)

// namesOptions returns the options of the component that balances service names.
func (s *Daemon) namesOptions(e *relays.Engine) *names.Options {
	dir := filepath.Join(s.options.StateDir, "names")
	status, _ := netip.ParseAddrPort(s.options.Nginx.Status) // already validated
	return &names.Options{
		Engine: e.Balancers(dir), File: filepath.Join(dir, "redirects.json"), Ports: s.sockets.Ports, Inbound: sample.Inbound,
		Connectors: e.Connectors(dir), NginxPort: status.Port(),
	}
}

// hostAddresses returns the addresses of the cluster's hosts.
func (s *Daemon) hostAddresses() (all []netip.Addr) {
	c, _ := s.replica.Current()
	for h := range c.Hosts.Values() {
		if address, err := netip.ParseAddr(h.Address); err == nil {
			all = append(all, address)
		}
		if peer, err := netip.ParseAddrPort(h.Peer); err == nil {
			all = append(all, peer.Addr())
		}
	}
	return all
}
