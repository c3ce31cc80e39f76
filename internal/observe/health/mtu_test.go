package health

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

func TestHostsBehindASmallMTUAreReportedUntilItIsCorrected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := state.New()
		for _, h := range []state.Host{{Name: "a"}, {Name: "b"}, {Name: "c"}, {Name: "d"}, {Name: "lost", Lost: time.Now()}} {
			h.Peer = h.Name + ":7946"
			c.Hosts = c.Hosts.Put(h.Name, h)
		}
		var corrected atomic.Bool
		var p paths
		go p.run(t.Context(), Options{Host: "a", Cluster: fixed(c), DropsLargePackets: func(_ context.Context, address string) bool {
			return address != "c:7946" && !corrected.Load()
		}})
		afterARound := func() (detail string) {
			synctest.Sleep(3 * pathEvery)
			for _, k := range p.checks(c) {
				_, detail = k.run(t.Context())
			}
			return detail
		}
		if got, want := afterARound(), "only small packets get through to b, d"; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
		corrected.Store(true)
		if got := afterARound(); got != "" {
			t.Errorf("after the correction: %q", got)
		}
	})
}
