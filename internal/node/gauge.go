package node

import (
	"context"
	"fmt"

	"github.com/supervisord/supervisord/internal/cluster/peer"
	"github.com/supervisord/supervisord/internal/ingress/callback"
	"github.com/supervisord/supervisord/internal/observe/sample"
)

// saturationSampler is the optional part of a Sampler.
type saturationSampler interface {
	Saturation(ctx context.Context, t sample.Target) (sample.Saturation, error)
}

// assembleGauge finds these interfaces with type assertions, which would fail silently.
var (
	_ saturationSampler   = (*sample.Sampler)(nil)
	_ callback.GaugePeers = (*peer.Client)(nil)
)

// assembleGauge creates the component that tells nginx whether a site is full. It shares the port for ACME challenges.
func (n *Node) assembleGauge(p *Parts) {
	sampler, ok := p.Sampler.(saturationSampler)
	if !ok || p.Certs == nil {
		return
	}
	peers, _ := p.Peers.(callback.GaugePeers)
	measure := func(ctx context.Context, instance string) (sample.Saturation, error) {
		c, _ := n.Cluster.Current()
		for _, k := range n.Agent.Containers() {
			if k.Instance == instance && k.Running {
				return sampler.Saturation(ctx, targetOf(c, k))
			}
		}
		return sample.Saturation{}, fmt.Errorf("instance %s has no running container", instance)
	}
	n.gauge = callback.NewGauge(callback.GaugeOptions{Host: p.Self.Name, Cluster: n.Cluster, Peers: peers, Measure: measure, Log: p.Logger.With("part", "nginx")})
	o := *p.Certs
	o.Pages = n.gauge.Handler(o.Pages)
	p.Certs = &o
}
