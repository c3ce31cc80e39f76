package progress

import (
	"slices"
	"testing"
)

func TestMostFrequentFailuresOmitQueriesAndNginxsOwnErrors(t *testing.T) {
	got := mostFrequentFailures(`a | GET shop.test/legacy?token=1 501 level=error time=0.1 client=10.0.0.1 instance=web-1 request_id=1
b | GET shop.test/legacy 501 level=error time=0.1 client=10.0.0.1 instance=web-2 request_id=2
a | POST shop.test/cart 500 level=error time=0.1 client=10.0.0.1 instance=web-1 request_id=3
a | GET closed.test/ 503 level=error time=0.1 client=10.0.0.1 instance=- request_id=4
a | GET shop.test/ 200 level=info time=0.1 client=10.0.0.1 instance=web-1 request_id=5
`)
	if want := []string{"2 × GET shop.test/legacy with 501", "1 × POST shop.test/cart with 500"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
