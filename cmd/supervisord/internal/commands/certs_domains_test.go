package commands

import (
	"testing"

	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
)

func TestCertsListsCustomerDomains(t *testing.T) {
	b := recoveringBackend{Backend: apitest.Example()}
	socket := serveLostHost(t, b)
	c, _ := b.Current()
	for h := range c.Hosts.Values() {
		b.Must(state.RegisterHost{Name: h.Name, Server: h.Server, Address: h.Address, Version: "1.0.0", Format: state.Format})
	}
	b.Certify()
	b.ListDomains()
	prints(t, socket, "certs", "it has no A, AAAA or CNAME record\n\n"+
		"customer domains of shop: 1 ordering, 1 serving, 1 skipped, 1 waiting_for_dns\n3 names have left")
	prints(t, socket, "certs renew waiting.test", "ordering a certificate for waiting.test now")
}
