package progress

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// hostList dials each of its addresses once, and then stays with the last.
type hostList struct {
	addresses []string
	dials     atomic.Int64
}

func (h *hostList) Dial(ctx context.Context) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, "tcp", h.addresses[min(int(h.dials.Add(1)), len(h.addresses))-1])
}

func (*hostList) Close() error { return nil }

// A partitioned host keeps responding with the state in which it lost the cluster.
func TestReleaseIsFollowedFromAnotherHostAfterAPartition(t *testing.T) {
	testenv.CI(t)
	host := func(connected bool, release state.ReleaseState) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprintf(w, `{"connected": %t, "releases": [{"revision": 2, "state": %q}]}`, connected, release)
		}))
		t.Cleanup(s.Close)
		return s.Listener.Addr().String()
	}
	client := api.NewClientWithDialer("a context", &hostList{addresses: []string{host(false, state.ReleaseRolling), host(true, state.ReleaseHealthy)}})
	defer client.Close()
	p := &events{Watch: &Watch{}, client: client}
	if r, err := p.release(t.Context(), 2); err != nil || r.State != state.ReleaseHealthy {
		t.Errorf("got %+v, %v", r, err)
	}
}
