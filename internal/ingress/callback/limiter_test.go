package callback

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/decide/overload"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// limiters has the hosts a, b and c, and the site web.
type limiters struct {
	c      state.Cluster
	byHost map[string]*Limiter
	// hung lists the hosts that do not respond, and asked those that were called.
	hung, asked []string
}

func newLimiters() *limiters {
	k := &limiters{c: state.New(), byHost: map[string]*Limiter{}}
	k.c.Spec.Services = map[string]state.Service{"web": {Name: "web", Ingress: &lbconfig.Ingress{}}}
	for _, name := range []string{"a", "b", "c"} {
		k.c.Hosts = k.c.Hosts.Put(name, state.Host{Name: name, Peer: name})
		k.byHost[name] = NewLimiter(LimiterOptions{Host: name, Cluster: k, Peers: k, Log: slog.New(slog.DiscardHandler)})
	}
	return k
}

func (k *limiters) Current() (state.Cluster, <-chan struct{}) { return k.c, nil }

func (k *limiters) Limits(ctx context.Context, address string, q peer.LimitsQuery) (overload.Limits, error) {
	k.asked = append(k.asked, address)
	if slices.Contains(k.hung, address) {
		<-ctx.Done()
		return overload.Limits{}, ctx.Err()
	}
	return k.byHost[address].Decide(ctx, q)
}

func (k *limiters) report(host, service, body string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodPost, lbconfig.LimitsPath+"?service="+service, strings.NewReader(body))
	r.Host = ""
	w := httptest.NewRecorder()
	k.byHost[host].Handler(nil).ServeHTTP(w, r)
	return w
}

func TestLatePagesOnOneHostLimitACrawlerOnAnother(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const crawler = `{"seconds":0.2,"instances":3,"heavy":{"open":30,"arrived":6}}`
		k := newLimiters()
		if got := k.report("b", "web", crawler).Body.String(); got != "all=0 heavy=0 patience=0.00 trial=false troubled=false\n" {
			t.Errorf("without late pages: %q", got)
		}
		k.report("c", "web", `{"seconds":0.2,"instances":3,"others":{"open":9,"arrived":3,"late":5}}`)
		time.Sleep(200 * time.Millisecond)
		if got := k.report("b", "web", crawler).Body.String(); got != "all=0 heavy=1 patience=0.00 trial=false troubled=true\n" {
			t.Errorf("with late pages: %q", got)
		}
	})
}

func TestNextHostContinuesTheLimitsOfASilentOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const limited = `{"seconds":0.2,"instances":3,"limits_heavy":true,"heavy":{"open":12,"held":500,"arrived":6}}`
		k := newLimiters()
		k.hung = []string{"a"}
		if got := k.report("c", "web", limited); got.Code != http.StatusServiceUnavailable {
			t.Errorf("got %d %q", got.Code, got.Body)
		}
		if got := k.report("c", "web", limited).Body.String(); !strings.Contains(got, "troubled=true") || strings.Contains(got, "heavy=0") {
			t.Errorf("from the next host: %q", got)
		}
		k.hung = nil
		time.Sleep(passedOver + time.Second)
		if k.report("c", "web", limited); !slices.Equal(k.asked, []string{"a", "b", "a"}) {
			t.Errorf("asked %v", k.asked)
		}
	})
}

func TestBadReportsAreRejected(t *testing.T) {
	k := newLimiters()
	for _, tc := range []struct{ service, body string }{
		{"web", ""}, {"web", `{"seconds":-1}`}, {"web", `{"others":{"open":1e300}}`}, {"unknown", "{}"},
		{"web", strings.Repeat(" ", maxReport) + "{}"},
	} {
		if got := k.report("c", tc.service, tc.body); got.Code == http.StatusOK || len(k.asked) > 0 {
			t.Errorf("%s %.40q: got %d, and asked %v", tc.service, tc.body, got.Code, k.asked)
		}
	}
}
