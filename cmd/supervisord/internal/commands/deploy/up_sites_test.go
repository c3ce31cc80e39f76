package deploy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

func TestAddressesFollowTheTLSOfTheirHostname(t *testing.T) {
	spec := state.Spec{Services: map[string]state.Service{
		"web": {Ingress: &lbconfig.Ingress{Hosts: []string{"shop.test"}, TLS: lbconfig.TLSAuto}},
		"api": {Ingress: &lbconfig.Ingress{Hosts: []string{"shop.test"}, Paths: []string{"/api"}}},
		"old": {Ingress: &lbconfig.Ingress{Hosts: []string{"old.test"}}},
	}}
	got := fmt.Sprint(sitesOf(spec, "localhost"))
	for _, want := range []string{"https://shop.test/api", "http://old.test"} {
		if !strings.Contains(got, want) {
			t.Errorf("%s lacks %s", got, want)
		}
	}
}
