package lbconfig

import (
	"cmp"
	"crypto/sha256"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Internal makes a site serve calls: the requests that other containers send to the service's name. nginx
// accepts them only at the site's [CallAddress], and applies none of the settings for the visitors of Hosts.
type Internal struct {
	// Read and Send replace the fields of Timeouts for calls. They default to DefaultStream,
	// because a call that bypasses nginx has no timeout.
	Read time.Duration `json:"read,omitzero"`
	Send time.Duration `json:"send,omitzero"`
}

// IsOnlyInternal reports whether a site serves calls and has no hostname.
func (i Ingress) IsOnlyInternal() bool { return i.Internal != nil && len(i.Hosts) == 0 }

// CallAddress returns the loopback address at which nginx accepts the calls of a service, on the port of
// Config.Status. Connections must also come from that address, which identifies the service in the logs.
//
// An address of its own needs no allocation, cannot be taken by another program, and is out of reach of other
// hosts. Two names rarely have the same address, which Config.Validate rejects.
func CallAddress(service string) netip.Addr {
	sum := sha256.Sum256([]byte(service))
	return netip.AddrFrom4([4]byte{127, firstCallNetwork + sum[0]%callNetworks, sum[1], sum[2]})
}

// The second bytes of call addresses omit the loopback addresses in common use, and the broadcast address.
const firstCallNetwork, callNetworks = 128, 127

// CallNetwork returns the network that contains every CallAddress.
func CallNetwork() netip.Prefix {
	return netip.PrefixFrom(netip.AddrFrom4([4]byte{127, firstCallNetwork}), 9)
}

// IsCallAddress reports whether a client's address is the CallAddress of any service.
func IsCallAddress(client string) bool {
	a, err := netip.ParseAddr(client)
	return err == nil && CallNetwork().Contains(a)
}

func (i Ingress) validateInternal(p *problems) {
	if i.Internal == nil {
		return
	}
	if i.IsGateway() {
		p.add("internal", "cannot be combined with protocol: %s, because nginx accepts only HTTP and gRPC", i.Protocol)
	}
	if i.Balance == BalanceIPHash {
		p.add("internal", "cannot be combined with ip_hash, which would send all calls to one instance: use sticky")
	}
	if i.Internal.Read < 0 || i.Internal.Send < 0 {
		p.add("internal", "a timeout is negative")
	}
	if i.IsOnlyInternal() && (i.TLS != "" || len(i.Paths) > 0) {
		p.add("hosts", "no hostname: tls and paths need at least one")
	}
}

// validateCallAddresses rejects each site whose address an earlier one has.
func validateCallAddresses(sites []Site) (errs []error) {
	owners := map[netip.Addr]string{}
	for _, s := range sites {
		if s.Ingress.Internal == nil {
			continue
		}
		address := CallAddress(s.Service)
		if owner, taken := owners[address]; taken {
			p := problems{service: s.Service}
			p.add("internal", "the name has the same internal address as service %q: rename one of them", owner)
			errs = append(errs, p.errs...)
			continue
		}
		owners[address] = s.Service
	}
	return errs
}

// callsView is the data for the server block of a site's calls.
type callsView struct {
	siteView
	Address string
	// StreamWaits is set if a request whose body is not buffered can wait for a server.
	StreamWaits bool
	// Limits lists the directives of the main file that would count all calls as one client's.
	Limits []string
}

// Site returns the view for the templates that calls share with hostnames.
func (v callsView) Site() siteView { return v.siteView }

// viewOfCalls returns nil unless the site serves calls.
func viewOfCalls(site Site, l listeners, c Config) *callsView {
	in := site.Ingress
	status, err := netip.ParseAddrPort(c.Status)
	if in.Internal == nil || err != nil {
		return nil
	}
	site.Closed = false
	site.Ingress = Ingress{
		Port: in.Port, Protocol: in.Protocol, Balance: in.Balance, StickyCookie: in.StickyCookie, Retry: in.Retry,
		MaxResponseHeaders: in.MaxResponseHeaders, StreamResponses: true,
		Timeouts: Timeouts{
			Connect: in.Timeouts.Connect, WebSocket: in.Timeouts.WebSocket,
			Read: cmp.Or(in.Internal.Read, DefaultStream), Send: cmp.Or(in.Internal.Send, DefaultStream),
			// A call belongs to a request that has been admitted, and might wait for the slot of that request.
			Queue: QueueOff,
		},
	}
	v := viewOf(site, listeners{HTTP2On: l.HTTP2On, HTTP2Limits: l.HTTP2Limits, MaxRequestHeaders: l.MaxRequestHeaders}, c)
	v.ForCalls = true
	return &callsView{
		siteView: v, Address: netip.AddrPortFrom(CallAddress(site.Service), status.Port()).String(),
		StreamWaits: v.MaySleep && !c.Supplement.AccessHandler,
		Limits:      slices.DeleteFunc([]string{"limit_conn", "limit_req"}, func(name string) bool { return !strings.Contains(c.Supplement.Inherited, name+" ") }),
	}
}
