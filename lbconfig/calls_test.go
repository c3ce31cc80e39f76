package lbconfig_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/lbconfig"
)

func TestSitesCannotShareACallAddress(t *testing.T) {
	var sites []lbconfig.Site
	names := map[string]string{}
	for n := 0; sites == nil; n++ {
		name := fmt.Sprint("api", n)
		address := lbconfig.CallAddress(name).String()
		if !lbconfig.IsCallAddress(address) || strings.HasPrefix(address, "127.255.") {
			t.Fatalf("%s has the address %s", name, address)
		}
		if other, taken := names[address]; taken {
			in := lbconfig.Ingress{Port: 80, Internal: &lbconfig.Internal{}}
			sites = []lbconfig.Site{{Service: other, Ingress: in}, {Service: name, Ingress: in}}
		}
		names[address] = name
	}
	c := lbconfig.Config{Listen: []string{"80"}, Status: "127.0.0.1:9371", Sites: sites}
	for _, err := range []error{c.Validate(), lbconfig.CheckParts(sites)} {
		if got := lbconfig.FieldErrors(err); len(got) != 1 || got[0].Field != "internal" {
			t.Errorf("got %v", err)
		}
	}
	for _, client := range []string{"127.0.0.1", "127.0.1.1", "10.200.0.1", "::1", ""} {
		if lbconfig.IsCallAddress(client) {
			t.Errorf("%q counts as a call", client)
		}
	}
}
