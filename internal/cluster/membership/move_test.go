package membership

import "testing"

func TestInstancesMoveOnlyWithTheAdvertisedIP(t *testing.T) {
	was := Record{Advertise: "203.0.113.1:7946", Address: "10.0.0.1"}
	for advertise, want := range map[string]string{"203.0.113.1": "10.0.0.1", ":7950": "10.0.0.1", "10.9.0.1": "10.9.0.1"} {
		if m, err := was.Moved(advertise, ""); err != nil || m.Address != want {
			t.Errorf("--advertise %s: address %s, want %s: %v", advertise, m.Address, want, err)
		}
	}
}
