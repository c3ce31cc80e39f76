package supervisor

import "github.com/supervisord/supervisord/supervisor/internal/ingress/wake"

// assembleWaker creates the component that wakes sites. It shares the port for ACME challenges.
func (n *Node) assembleWaker(p *Parts) {
	if p.activity == nil {
		return
	}
	log := p.Logger.With("part", "wake")
	n.waker = wake.New(wake.Options{Host: p.Self.Name, Cluster: n.cluster, Poll: p.activity, Log: log})
	n.addLoop(n.waker.Run)
	if p.Certs != nil {
		o := *p.Certs
		o.Pages = n.waker.Handler(o.Pages)
		p.Certs = &o
	}
}
