package testenv

import (
	"net"
	"net/netip"
	"testing"
)

// If only 127.0.0.1 were checked, about ten of these addresses would have a taken port.
func TestFreeAddressAvoidsPortsOfOtherAddresses(t *testing.T) {
	taken := map[uint16]bool{}
	for range 500 {
		l, err := net.Listen("tcp", "127.200.0.10:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		taken[netip.MustParseAddrPort(l.Addr().String()).Port()] = true
	}
	for range 300 {
		if address := FreeAddress(t); taken[netip.MustParseAddrPort(address).Port()] {
			t.Fatalf("the port of %s is in use on another address", address)
		}
	}
}
