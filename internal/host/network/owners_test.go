package network_test

import (
	"context"
	"errors"
	"net/netip"
	"testing"

	"github.com/supervisord/supervisord/internal/helper/socket"
	"github.com/supervisord/supervisord/internal/host/network"
)

func conn(client, server string) socket.Conn {
	return socket.Conn{netip.MustParseAddrPort(client), netip.MustParseAddrPort(server)}
}

// ownersHost has the job at .2, a load balancer at .3, a local proxy at .4, the gateway at .5 and the
// database at .9. All hosts use the same addresses.
func ownersHost(name string, sockets map[int][]socket.Conn, hops map[string][]socket.Hop) network.OwnerFinder {
	at := func(last byte) []netip.Addr { return []netip.Addr{netip.AddrFrom4([4]byte{10, 0, 0, last})} }
	return network.OwnerFinder{
		Containers: func() []network.Owner {
			return []network.Owner{
				{Instance: "job on " + name, PID: 2, Addresses: at(2)}, {Dir: "balancer", Addresses: at(3)}, {Dir: "proxy", Addresses: at(4)},
				{Dir: "gateway", Addresses: at(5)}, {Instance: "db", PID: 9, Addresses: at(9)},
			}
		},
		Sockets: func(pid int) ([]socket.Conn, error) { return sockets[pid], nil },
		Ask:     func(_ context.Context, dir string, _ []socket.Conn) ([]socket.Hop, error) { return hops[dir], nil },
	}
}

func TestClients(t *testing.T) {
	const db = "10.0.0.9:5432"
	want := map[string]string{
		"10.0.0.2:1": "job on a", // directly
		"10.0.0.2:2": "",         // from an earlier container with the job's address
		"10.0.0.3:3": "job on a", // through the load balancer and the proxy
		"10.0.0.5:4": "job on b", // through the other host's load balancer and the gateway
		"10.0.0.5:5": "",         // from a proxy of an earlier version
		"10.0.0.5:6": "",         // from an unreachable host
		"10.0.0.5:7": "",         // with a port that the gateway also uses for another server
		"10.0.0.1:8": "",         // through a published port
	}
	sockets := map[int][]socket.Conn{2: {
		conn("[::ffff:10.0.0.2]:1", "[::ffff:10.0.0.9]:5432"), conn("10.0.0.2:2", "10.0.0.8:6379"), conn("10.0.0.2:30", "10.0.0.4:5432"),
		conn("10.0.0.2:40", "10.0.0.3:5432"),
	}}
	var clients []netip.AddrPort
	for client := range want {
		sockets[9], clients = append(sockets[9], conn(db, client)), append(clients, netip.MustParseAddrPort(client))
	}
	viaBalancer := conn("10.0.0.3:41", "10.0.0.4:5432")
	a := ownersHost("a", sockets, map[string][]socket.Hop{
		"balancer": {{In: conn("10.0.0.4:31", "10.0.0.3:5432"), Out: conn("10.0.0.3:3", db)}},
		"proxy":    {{In: conn("10.0.0.2:30", "10.0.0.4:5432"), Out: conn("10.0.0.4:31", "10.0.0.3:5432")}},
		"gateway": {
			{In: viaBalancer, Out: conn("10.0.0.5:4", db), Server: "b"}, {Out: conn("10.0.0.5:5", db), Server: "b"},
			{In: viaBalancer, Out: conn("10.0.0.5:6", db), Server: "c"}, {In: viaBalancer, Out: conn("10.0.0.5:7", "10.0.0.8:6379"), Server: "b"},
		},
	})
	b := ownersHost("b", sockets, map[string][]socket.Hop{"balancer": {{In: conn("10.0.0.2:40", "10.0.0.3:5432"), Out: viaBalancer}}})
	unreachable := errors.New("unreachable")
	a.Remote = func(ctx context.Context, server string, conns []socket.Conn) ([]string, error) {
		if server != "b" {
			return nil, unreachable
		}
		return b.Owners(ctx, conns)
	}
	got, err := a.Clients(t.Context(), "db", 5432, clients)
	if !errors.Is(err, unreachable) {
		t.Errorf("the error is %v", err)
	}
	for client, owner := range want {
		if id := got[netip.MustParseAddrPort(client)]; id != owner {
			t.Errorf("%s belongs to %q, want %q", client, id, owner)
		}
	}
}
