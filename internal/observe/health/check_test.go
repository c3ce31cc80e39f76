package health

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/supervisord/supervisord/internal/observe/probe"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

func TestChecksOfAnIngress(t *testing.T) {
	const published, ip = "10.0.0.1:4001", "172.17.0.2"
	for _, tc := range []struct {
		name   string
		hosts  []string
		health lbconfig.Health
		want   probe.Check
	}{
		{"nothing is said", []string{"a.test"}, lbconfig.Health{}, probe.Check{Kind: probe.TCP, Address: published, Request: probe.Request{Host: "a.test"}}},
		{"a path: the application gets a host name that it knows", []string{"*.a.test", "a.test", "b.test"}, lbconfig.Health{Path: "/up"},
			probe.Check{Kind: probe.HTTP, Address: published, Path: "/up", Request: probe.Request{Host: "a.test"}}},
		{"a host of its own", []string{"a.test"}, lbconfig.Health{Path: "/up", Host: "internal"},
			probe.Check{Kind: probe.HTTP, Address: published, Path: "/up", Request: probe.Request{Host: "internal"}}},
		{"any host", []string{"_"}, lbconfig.Health{Path: "/up"}, probe.Check{Kind: probe.HTTP, Address: published, Path: "/up"}},
		{"a port that is not published", []string{"_"}, lbconfig.Health{Path: "/up", Port: 9000}, probe.Check{Kind: probe.HTTP, Address: "172.17.0.2:9000", Path: "/up"}},
		{"gRPC", []string{"_"}, lbconfig.Health{Type: "grpc", Service: "shop"}, probe.Check{Kind: probe.GRPC, Address: published, Service: "shop"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			in := lbconfig.Ingress{Hosts: tc.hosts, Port: 4000, Health: tc.health}
			if err := in.Validate(); err != nil {
				t.Fatal(err)
			}
			got, applies := CheckOf(state.Service{Ingress: &in}, published, ip)
			tc.want.Timeout = DefaultTimeout
			if diff := cmp.Diff(tc.want, got, cmpopts.IgnoreFields(probe.Pass{}, "Status")); diff != "" || !applies {
				t.Errorf("applies %t (-want +got):\n%s", applies, diff)
			}
		})
	}
	in := lbconfig.Ingress{Hosts: []string{"_"}, Port: 1, Health: lbconfig.Health{Path: "/", Status: "200, 300-302"}}
	check, _ := CheckOf(state.Service{Ingress: &in}, published, ip)
	for status, want := range map[int]bool{200: true, 201: false, 299: false, 301: true, 303: false} {
		if got := check.Pass.Status(status); got != want {
			t.Errorf("status %d passes: %t", status, got)
		}
	}
}

func TestCheckOfTLSSiteLooksLikeHTTPS(t *testing.T) {
	for want, headers := range map[string]map[string]string{"https": nil, "http": {"x-forwarded-proto": "http"}} {
		in := lbconfig.Ingress{Hosts: []string{"shop.test"}, TLS: lbconfig.TLSAuto, Health: lbconfig.Health{Path: "/up", Headers: headers}}
		check, _ := CheckOf(state.Service{Ingress: &in}, "10.0.0.1:4001", "")
		if diff := cmp.Diff(map[string]string{"X-Forwarded-Proto": want}, check.Request.Headers); diff != "" {
			t.Errorf("(-want +got):\n%s", diff)
		}
	}
}

func TestCheckOfInternalSiteNamesTheService(t *testing.T) {
	for want, in := range map[string]lbconfig.Ingress{
		"api":       {Internal: &lbconfig.Internal{}},
		"shop.test": {Internal: &lbconfig.Internal{}, Hosts: []string{"shop.test"}},
		"localhost": {Internal: &lbconfig.Internal{}, Health: lbconfig.Health{Host: "localhost"}},
		"":          {Hosts: []string{"_"}},
	} {
		check, _ := CheckOf(state.Service{Name: "staging.api", Project: "staging", Ingress: &in}, "10.0.0.1:4001", "")
		if check.Request.Host != want {
			t.Errorf("the Host is %q, want %q", check.Request.Host, want)
		}
	}
}
