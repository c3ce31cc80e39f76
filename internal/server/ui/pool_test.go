package ui_test

import (
	"testing"

	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/browsertest"
)

func TestHostsPageShowsPool(t *testing.T) {
	const panel = `section[aria-label="Host pool"]`
	b := apitest.Example()
	joined, requested := b.AddPool()
	tab := browsertest.Open(t, serve(t, b, "").url+"#/hosts")
	tab.Shows(panel, "Host-hours used: 1", "waiting for 1 machine to join", joined+" Joined", requested+" Requested")
	b.Must(state.DeleteMachine{Name: requested, Reason: "no stock", Failed: true})
	tab.Shows("main", requested+" Deleting", "cannot add a machine: no stock", "Pool host")
}
