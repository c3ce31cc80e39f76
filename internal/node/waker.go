package node

import (
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/ingress/callback"
)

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
