package network_test

import (
	"context"
	"errors"
	"testing"

	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/host/network"
	"github.com/supervisord/supervisord/internal/state"
)

// openControl is a Control whose relays have a fixed number of connections.
type openControl struct {
	network.Control
	open int64
}

func (c openControl) Ask(context.Context, string) (relay.Status, error) {
	return relay.Status{Open: c.open}, nil
}

func TestRenewReplacesOnlyRelaysThatNoConnectionNeeds(t *testing.T) {
	for name, test := range map[string]struct {
		service  string
		open     int64
		reroute  error
		replaced int
	}{
		"idle proxy behind a load balancer": {service: "web", replaced: 1},
		"proxy with a connection":           {service: "web", open: 1},
		"load balancer does not respond":    {service: "web", reroute: errors.New("timeout")},
		"only path to a service":            {service: "db"},
		"gateway that another host uses":    {},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			hosts := balancedWorld(t, test.open)
			b := hosts["b"]
			stop := run(t, hosts)
			defer stop()
			b.eventually("db on data, gateway on data, web on data")
			stop()
			id := ""
			for _, k := range b.engine.relays {
				if k.Service == test.service {
					id = k.ID
				}
			}
			before := b.engine.started
			err := b.Renew(t.Context(), id, func(ctx context.Context, service string) error {
				if p, _ := b.Proxy(ctx, service); p.Running {
					t.Error("the load balancer would keep the proxy as a target")
				}
				return test.reroute
			})
			if got := b.engine.started - before; got != test.replaced || !errors.Is(err, test.reroute) {
				t.Errorf("replaced %d relays (%v), want %d", got, err, test.replaced)
			}
			if p, _ := b.Proxy(t.Context(), "web"); !p.Running {
				t.Error("the proxy is not a target afterward")
			}
		})
	}
}

// balancedWorld returns two hosts that both run web and a client of web. Only host a runs db.
func balancedWorld(t *testing.T, open int64) map[string]host {
	c, hosts := world(t)
	c.state.Spec.Services["job"] = state.Service{
		Name: "job", Container: state.Container{Networks: []state.Attachment{{Network: "data", Aliases: []string{"job"}}}},
	}
	for h := range c.state.Hosts.Values() {
		c.put("web", h.Name, state.Ready)
	}
	c.put("db", "a", state.Ready)
	c.put("job", "b", state.Ready)
	b := hosts["b"]
	b.Control = openControl{b.Control, open}
	b.Containers = func() []network.Local { return []network.Local{{Instance: "web-b", IP: "127.0.0.1"}} }
	return hosts
}
