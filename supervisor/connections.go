package supervisor

import (
	"cmp"
	"errors"
	"io/fs"
	"net/netip"
	"slices"

	"github.com/supervisord/supervisord/internal/host/agent"
	"github.com/supervisord/supervisord/internal/ingress/balance"
	"github.com/supervisord/supervisord/internal/observe/sample"
	"github.com/supervisord/supervisord/internal/state"
)

// connections implements agent.Options.Connections. It returns a positive number while a
// draining instance has connections at either of its addresses, or may still get some.
func (s *Daemon) connections(published string) (int, error) {
	containers := s.node.Agent.Containers()
	at := slices.IndexFunc(containers, func(k agent.Container) bool { return k.Address == published && k.Running })
	if at < 0 {
		return sample.Connections(published)
	}
	addresses := []string{published}
	if direct := balance.DirectAddressOf(containers[at]); direct != "" {
		addresses = append(addresses, direct)
	}
	if n, err := sample.Connections(addresses...); n > 0 || err != nil {
		return n, err
	}
	c, _ := s.replica.Current()
	if n, err := forwardedConnections(c, containers[at]); n > 0 || err != nil {
		return n, err
	}
	return s.balance.OutdatedWorkers(containers[at].PID), nil
}

// forwardedConnections counts the connections from other hosts to a container's ingress port. The kernel
// forwards them, so only the container has sockets for them. A lost host would never close its connections.
func forwardedConnections(c state.Cluster, k agent.Container) (int, error) {
	i, _ := c.Instances.Get(k.Instance)
	var others []netip.Addr
	for h := range c.Hosts.Values() {
		if address, err := netip.ParseAddr(h.Address); err == nil && h.Name != i.Host && !h.IsLost() {
			others = append(others, address)
		}
	}
	if len(others) == 0 {
		return 0, nil
	}
	if service, _ := c.Service(i.Service); service.Ingress != nil {
		// An adopted container has no label with its port.
		k.Port = cmp.Or(k.Port, service.Ingress.Port)
	}
	n, err := sample.Accepted(k.PID, k.Port, others)
	if errors.Is(err, fs.ErrNotExist) {
		// The container has exited, or this host cannot see its process.
		return 0, nil
	}
	return n, err
}
