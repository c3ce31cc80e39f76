package node

import (
	"context"

	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/ingress/callback"
	"github.com/supervisord/supervisord/internal/ingress/strikes"
	"github.com/supervisord/supervisord/lbconfig"
)

// assembleLimiter creates the component that gives nginx the limits of overloaded sites. It shares the port for ACME challenges.
func (n *Node) assembleLimiter(p *Parts) {
	n.limiter = callback.NewLimiter(callback.LimiterOptions{Host: p.Self.Name, Cluster: n.Cluster, Peers: p.Peers, Log: p.Logger.With("part", "nginx")})
	if p.Certs == nil {
		return
	}
	o := *p.Certs
	o.Pages = n.limiter.Handler(o.Pages)
	p.Certs = &o
}

// assembleWaker creates the component that wakes sites. It shares the port for ACME challenges.
func (n *Node) assembleWaker(p *Parts) {
	if p.Activity == nil {
		return
	}
	log := p.Logger.With("part", "wake")
	n.Waker = callback.NewWaker(callback.WakerOptions{Host: p.Self.Name, Cluster: n.Cluster, Poll: p.Activity, Log: log})
	n.Loops.Add("waker", follow.AnyState, n.Waker.Run)
	if p.Certs != nil {
		o := *p.Certs
		o.Pages = n.Waker.Handler(o.Pages)
		p.Certs = &o
	}
}

// assembleStrikes creates the component that sends nginx's evidence on instances to the other hosts. It shares the port
// for ACME challenges.
func (n *Node) assembleStrikes(p *Parts) {
	if p.Conditions == nil || p.Certs == nil {
		return
	}
	host := p.Self.Name
	others := func() (addresses []string) {
		c, _ := n.Cluster.Current()
		for h := range c.Hosts.Values() {
			if h.Name != host && !h.IsLost() && n.Peers != nil {
				addresses = append(addresses, h.Peer)
			}
		}
		return addresses
	}
	send := func(ctx context.Context, address, message string) error {
		return n.Peers.Strikes(ctx, address, message)
	}
	relay := strikes.NewRelay(strikes.Options{Others: others, Send: send, Log: p.Logger.With("part", "nginx")})
	n.Loops.Add("strikes", follow.AnyState, relay.Run)
	o := *p.Certs
	o.Pages = callback.Handler(lbconfig.StrikesPath, relay.Accept, o.Pages)
	p.Certs = &o
}
