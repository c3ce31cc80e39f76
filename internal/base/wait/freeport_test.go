package wait

import (
	"net"
	"testing"
)

// Without the reservation, 500 ports of the kernel's range would almost certainly
// contain a duplicate.
func TestReservedPortsAreDistinctAndCanBeBound(t *testing.T) {
	seen := map[string]bool{}
	for range 500 {
		address, err := ReservePorts()
		if err != nil {
			t.Fatal(err)
		}
		if seen[address] {
			t.Fatalf("%s was reserved twice", address)
		}
		seen[address] = true
		l, err := net.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
