package hetzner

import (
	"errors"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/pool"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/testkit/hetznertest"
)

func TestVerifyOrdersNothing(t *testing.T) {
	inside := state.Host{Name: "h1", Peer: "10.0.0.2:7946", Address: "10.0.0.2"}
	for _, c := range []struct {
		token, network string
		locations      []string
		host           state.Host
		want           string
	}{
		{host: inside},
		{host: inside, locations: []string{"ash", "typo", "nbg1"}},
		{host: inside, token: "revoked", want: "the token in /absent/token is wrong or revoked"},
		{host: inside, network: "shop", want: `network "shop" does not exist`},
		{host: inside, locations: []string{"ash"}, want: "no subnet in the zone of ash"},
		{host: state.Host{Name: "h2", Peer: "192.0.2.7:7946", Address: "10.0.0.3"},
			want: "h2 uses 192.0.2.7, which is outside the network private (10.0.0.0/16); attach it to that network, and set --advertise"},
		{host: state.Host{Name: "h2", Peer: "10.0.0.3:7946", Address: "192.0.2.7"}, want: "set --address"},
	} {
		withRig(t, func(r *rig) {
			spec := specWithToken(hetznertest.Token)
			if c.token != "" {
				spec = specWithToken(c.token)
			}
			if c.network != "" {
				spec.HostPool.Hetzner.Network = c.network
			}
			if c.locations != nil {
				spec.HostPool.Hetzner.Locations = c.locations
			}
			p, err := open(spec, "c1", r)
			r.want(err, "")
			err = p.Verify(r.Context(), []state.Host{inside, c.host})
			if r.want(err, c.want); errors.Is(err, pool.ErrUnauthorized) != (c.token != "") {
				r.Errorf("got %v; only a rejected token may start the fallback to a newer token", err)
			}
			r.wantServers()
		})
	}
}
