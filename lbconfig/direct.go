package lbconfig

import (
	"fmt"
	"net/netip"
)

// DirectRoute leads to a server on this host without Docker's userland proxy. nginx uses
// it only while the container's process and interface exist, because Docker then gives
// the address to another container.
type DirectRoute struct {
	// Published is the Server.Address that the route replaces.
	Published string
	// Address is the container's own "IP:port".
	Address string
	// PID is the ID of the container's first process.
	PID int
	// Interface is the name of the host's end of the container's veth pair.
	Interface string
}

// directRouteLines is the length of a route in the list of instances.
const directRouteLines = 3

// entry returns the route's lines for the list of instances, or "" if the list cannot
// hold the route. The server is then reached at its published address.
func (r DirectRoute) entry() string {
	published, badPublished := netip.ParseAddrPort(r.Published)
	address, badAddress := netip.ParseAddrPort(r.Address)
	if badPublished != nil || badAddress != nil || published.Addr().Zone() != "" || !address.Addr().Is4() {
		return ""
	}
	if r.PID <= 0 || !nameForm.MatchString(r.Interface) {
		return ""
	}
	return fmt.Sprintf("site _r%d.%s\nserver %s 1\nserver %s 1\n", r.PID, r.Interface, published, address)
}
