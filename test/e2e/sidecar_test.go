package e2e_test

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/demo"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// As behind a VPN, the owner has the ingress and only the sidecar listens. Each response therefore
// proves that both share a network namespace.
func TestSidecarFollowsItsOwner(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	build(t)
	d := startDepot(t, toolImage(t), `services:
  vpn:
    image: IMAGE
    command: [tail, -f, /dev/null]
    environment: {OWNER: v1}
    stop_grace_period: 1s
    x-ingress: {hosts: [_], port: 4000, health: {path: /up}}
  tunneled:
    image: `+buildApp(t)+`
    environment: {SIDECAR: v1}
    network_mode: service:vpn
`, 2)
	d.event(state.EventReleaseHealthy, "revision 1")
	_, end := d.loadPath("/up", demo.LoadOptions{Open: true, Rate: 10, Fresh: 1})
	edit := func(from, to string) {
		d.text = strings.Replace(d.text, from, to, 1)
		d.must(d.WriteCompose(d.text))
	}
	edit("SIDECAR: v1", "SIDECAR: v2")
	d.event(state.EventReleaseHealthy, "revision 2")
	edit("OWNER: v1", "OWNER: v2")
	d.event(state.EventReleaseHealthy, "revision 3")
	edit("network_mode:", "entrypoint: [/missing]\n    network_mode:")
	d.event(state.EventReleaseHealthy, "revision 5")
	d.runs(0, "", "scale", "vpn", "2")
	d.serves(4)
	d.runs(4, "scale that service instead", "scale", "tunneled", "3")
	d.runs(0, "", "scale", "vpn", "1")
	d.serves(2)
	lossless(t, end())

	// A restart that the daemon does not see leaves the sidecar in a dead network namespace.
	owner := d.container("vpn")
	d.must(d.Stop())
	d.docker("restart", owner)
	d.must(d.Start(d.ctx))
	d.event(state.EventInstanceFailed, "whose network it shares was restarted")
	d.answers()
	d.serves(2)
	// The one-off container finds the port taken by the running sidecar.
	d.runs(1, "address already in use", "--socket", d.Socket(), "run-once", "tunneled", "--", "/app")
	d.runs(0, "", "stop", "vpn")
	d.serves(0)
	d.runs(0, "", "start", "vpn")
	d.serves(2)
	d.answers()
}
