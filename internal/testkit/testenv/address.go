package testenv

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"testing"

	"github.com/supervisord/supervisord/internal/base/wait"
)

// FreeAddress returns a loopback address for a server that the test is about to start. The port is free on all
// addresses, so the server may also listen on the wildcard address.
func FreeAddress(t testing.TB) string {
	t.Helper()
	for {
		address, err := wait.ReservePorts()
		if err != nil {
			t.Fatal(err)
		}
		// Load tests leave thousands of ports in TIME_WAIT on other loopback addresses.
		l, err := net.Listen("tcp", fmt.Sprint(":", netip.MustParseAddrPort(address).Port()))
		if errors.Is(err, syscall.EADDRINUSE) {
			continue
		}
		if err == nil {
			err = l.Close()
		}
		if err != nil {
			t.Fatalf("check the port of %s: %v", address, err)
		}
		return address
	}
}
