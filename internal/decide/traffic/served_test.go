package traffic_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/observe/sample"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

func cluster() state.Cluster {
	c := state.New()
	c.Spec = state.Spec{Revision: 1, Services: map[string]state.Service{
		"web": {Name: "web", Ingress: &lbconfig.Ingress{Hosts: []string{"shop.test"}}},
		"api": {Name: "api", Ingress: &lbconfig.Ingress{Hosts: []string{"shop.test"}}},
	}}
	c.Spec.Services["api"].Ingress.Internal = &lbconfig.Internal{}
	c.Spec.Services["api"].Ingress.Paths = []string{"/api"}
	c.Spec.Services["web"].Ingress.Domains = &lbconfig.Domains{Path: "/domains"}
	c.Domains = c.Domains.Put("customer.test", state.Domain{Certificate: state.Certificate{Fingerprint: "1"}}).
		Put("other.test", state.Domain{})
	for id, address := range map[string]string{"web-1.1": "10.0.0.1:1", "web-2.1": "10.0.0.1:2"} {
		c.Instances = c.Instances.Put(id, state.Instance{ID: id, Service: "web", Address: address})
	}
	return c
}

func line(host, uri string, status int, upstream, upstreamStatus string) string {
	return fmt.Sprintf(`{"time":"2026-01-02T03:04:05+00:00","remote_addr":"10.1.1.1","host":%q,"uri":%q,"status":"%d",`+
		`"upstream":%q,"upstream_status":%q,"upstream_response_time":"0.010"}`+"\n",
		host, uri, status, upstream, upstreamStatus)
}

// call returns the line of a call that has the site's Host header and finds no instance.
func call(service string) string {
	return strings.Replace(line("shop.test", "/", 503, "", ""), "10.1.1.1", lbconfig.CallAddress(service).String(), 1)
}

func withoutStatus(line string) string { return strings.Replace(line, `"status"`, `"code"`, 1) }

func TestEachRequestCountsOnceForItsService(t *testing.T) {
	for name, tc := range map[string]struct{ line, want string }{
		"from an instance":  {line("shop.test", "/", 200, "10.0.0.1:1", "200"), "web: 1 sent, 0 errors, [1 0 0 0], 1 timed"},
		"retried":           {line("shop.test", "/", 200, "10.0.0.1:1 : 10.0.0.1:2", "502 : 200"), "web: 1 sent, 0 errors, [1 0 0 0], 1 timed"},
		"abandoned":         {line("shop.test", "/", 499, "10.0.0.1:1", "-"), "web: 1 sent, 0 errors, [0 0 0 0], 0 timed"},
		"no instance":       {line("shop.test", "/", 503, "", ""), "web: 1 sent, 1 errors, [0 0 0 1], 0 timed"},
		"below a path":      {line("shop.test", "/api/x?y", 503, "", ""), "api: 1 sent, 1 errors, [0 0 0 1], 0 timed"},
		"no live upstreams": {line("shop.test", "/", 502, "service_web", "502"), "web: 1 sent, 1 errors, [0 0 0 1], 1 timed"},
		"rate limited":      {line("shop.test", "/", 429, "", ""), "web: 1 sent, 0 errors, [0 0 1 0], 0 timed"},
		"a forged status":   {line("shop.test", `/,"status":"500"`, 200, "", ""), "web: 1 sent, 0 errors, [1 0 0 0], 0 timed"},
		"the status page":   {line("shop.test", "/status", 200, "127.0.0.1:9", "200"), ""},
		"a customer's name": {line("customer.test", "/api/x", 503, "", ""), "api: 1 sent, 1 errors, [0 0 0 1], 0 timed"},
		"another site":      {line("other.test", "/", 503, "", ""), ""},
		"a call":            {call("api"), "api: 1 sent, 1 errors, [0 0 0 1], 0 timed"},
		"a former call":     {call("gone"), ""},
		"an edited format":  {withoutStatus(line("shop.test", "/", 500, "10.0.0.1:1", "500")), "web: 1 sent, 1 errors, [0 0 0 1], 1 timed"},
		"edited, abandoned": {withoutStatus(line("shop.test", "/", 499, "10.0.0.1:1", "-")), "web: 1 sent, 0 errors, [0 0 0 0], 0 timed"},
		"another format":    {`10.1.1.1 - - "GET / HTTP/1.1" 503` + "\n", ""},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "access.log")
			logs := sample.AccessLogs{sample.NewAccessLog(path)}
			defer logs.Close()
			k := traffic.Counter{Logs: logs, Current: func() (state.Cluster, <-chan struct{}) { return cluster(), nil }}
			var all map[string]accesslog.Counts
			for _, text := range []string{"", tc.line} {
				err := os.WriteFile(path, []byte(text), 0o600)
				if err == nil {
					all, err = k.Read()
				}
				if err != nil {
					t.Fatal(err)
				}
			}
			var got []string
			for service, c := range traffic.DecodeTotals(all) {
				got = append(got, fmt.Sprintf("%s: %d sent, %d errors, %v, %d timed", service, c.Sent(), c.Errors, c.Classes, c.Timed()))
			}
			if strings.Join(got, "; ") != tc.want {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}

func TestTotalsShareAMapWithInstances(t *testing.T) {
	counts := map[string]accesslog.Counts{"web-1.1": {Requests: 3}, "web-2.1": {Requests: 4}}
	traffic.EncodeTotals(counts, traffic.Totals{"web": {Requests: 20}})
	if counts["service web"].Requests != 20 {
		t.Errorf("other versions cannot find the totals in %+v", counts)
	}
	if got := traffic.DecodeTotals(counts); len(got) != 1 || got["web"].Requests != 20 {
		t.Errorf("got the totals %+v", got)
	}
}
