package apitest

import (
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// AddPool gives the example a host pool of 1 to 4 machines that are billed by the hour. It returns
// the names of a machine that has joined and of a machine that is requested.
func (b *Backend) AddPool() (joined, requested string) {
	c, _ := b.Current()
	if c.Authority == (state.Authority{}) {
		b.Must(state.OpenCluster{Authority: state.Authority{Cert: "cert", Key: "key"}})
	}
	b.Must(state.RegisterHost{
		Name: "alpha", Server: "s1", Address: "10.0.0.1", CPUs: 8, Memory: 16 << 30, Version: "1.0.0", Format: state.Format,
	})
	c.Spec.Hash = "pool"
	c.Spec.HostPool = &state.HostPool{Min: 1, Max: 4, JoinWithin: 10 * time.Minute, Billing: time.Hour, Exec: []string{"pool"}}
	b.Must(state.SetSpec{Host: "alpha", Spec: c.Spec, Base: c.Spec.Revision})
	request := func() string {
		b.Must(state.RequestMachine{Reason: "backend needs more CPU"})
		c, _ := b.Current()
		return c.EventsAfter(c.LastEvent - 1)[0].Host
	}
	joined = request()
	b.JoinMachine(joined)
	b.SetLocal(func(l *api.Local) {
		l.Pool = &plan.PoolDecision{At: Epoch(), Reason: plan.PoolBooting, From: 2, To: 2, Booting: 1, Demand: 10, Peak: 11, Capacity: 16}
	})
	return joined, request()
}

// JoinMachine creates a requested machine in 12 seconds, and makes it join 48 seconds later.
func (b *Backend) JoinMachine(name string) {
	c, _ := b.Current()
	b.Must(state.OrderMachine{Name: name, Revision: c.Spec.Revision, Token: name, Hash: "h"})
	b.Advance(12 * time.Second)
	b.Must(state.ConfirmMachine{Name: name})
	b.Advance(48 * time.Second)
	b.Must(
		state.Admit{Token: name, Server: name, Host: name, Serial: name, Expires: b.Now().Add(time.Hour)},
		state.RegisterHost{Name: name, Server: name, Address: "10.0.0.9", CPUs: 4, Memory: 8 << 30, Version: "1.0.0", Format: state.Format},
	)
}
