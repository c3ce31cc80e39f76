package balance_test

import (
	"maps"
	"os"
	"testing"
)

func TestLimitsExceededIgnoresTheApplicationsOwnResponses(t *testing.T) {
	b := shop(t)
	write(t, b.AccessLog, request(0, "/", 413, "10.0.0.1:4000"), request(0, "/", 504, "10.0.0.1:4000"), request(0, "/cart/1", 413, ""))
	if err := os.Chtimes(b.AccessLog, noon, noon); err != nil {
		t.Fatal(err)
	}
	if got, err := b.LimitsExceeded(noon); err != nil || !maps.Equal(got, map[string]string{"cart": "x-ingress.max_body"}) {
		t.Errorf("got %v, %v", got, err)
	}
}
