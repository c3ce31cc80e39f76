package membership

import "testing"

func TestJoinNeedsPrivateAddresses(t *testing.T) {
	for addresses, isPrivate := range map[[2]string]bool{
		{"10.0.0.2", "10.0.0.1:7946"}:         true,
		{"100.64.0.2", "100.64.0.1:7946"}:     true,
		{"127.0.0.1", "localhost:7946"}:       true,
		{"203.0.113.2", "web1:7946"}:          false,
		{"192.168.0.2", "203.0.113.1:7946"}:   false,
		{"2001:db8::2", "[2001:db8::1]:7946"}: false,
	} {
		if err := checkPrivate(addresses[0], addresses[1]); (err == nil) != isPrivate {
			t.Errorf("%v: %v", addresses, err)
		}
	}
}
