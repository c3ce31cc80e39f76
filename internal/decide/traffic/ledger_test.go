package traffic

import (
	"fmt"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

func TestCrawlerNeitherGrowsTheLedgerNorEvictsABusyRoute(t *testing.T) {
	var c state.Cluster
	c.Spec.Services = map[string]state.Service{"web": {Name: "web", Ingress: &lbconfig.Ingress{}}}
	c.Instances = c.Instances.Put("web-1", state.Instance{ID: "web-1", Service: "web"})
	var s RouteSampler
	var l Ledger
	for second := range 100 {
		for n := range 200 {
			path := fmt.Appendf(nil, "/%c%c%c%c", 'a'+second/26, 'a'+second%26, 'a'+n/26, 'a'+n%26)
			if second < 50 {
				path = []byte("/checkout")
			}
			s.Add("web", "web-1", []byte("GET"), path, accesslog.Attempt{Status: 200, Client: uint32(n)})
		}
		report, now := s.Take(), time.Unix(int64(second), 0)
		l.Add(now, report)
		l.Look(c, now, nil)
		if len(report["web"]) > routesPerReport || len(l.sites["web"]) > maxRoutes {
			t.Fatalf("%d routes are reported, and %d retained", len(report["web"]), len(l.sites["web"]))
		}
	}
	if h := l.sites["web"]["GET /checkout"]; h == nil || len(h.of(version{}).responses) != windowSize {
		t.Errorf("the busy route has %+v", h)
	}
	if l.Look(state.Cluster{}, time.Time{}, nil); len(l.sites) > 0 {
		t.Error("a removed service is retained")
	}
}

func BenchmarkSampler(b *testing.B) {
	var s RouteSampler
	method, uri := []byte("GET"), []byte("/api/v2/items/412?page=3")
	b.ReportAllocs()
	for b.Loop() {
		s.Add("web", "web-1", method, uri, accesslog.Attempt{Status: 200})
	}
}
