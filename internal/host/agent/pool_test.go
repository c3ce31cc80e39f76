package agent

import (
	"context"
	"maps"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

// preparedSpec records the last call of Prepare.
type preparedSpec struct {
	Resources
	spec state.Spec
}

func (p *preparedSpec) Prepare(_ context.Context, spec state.Spec) error {
	p.spec = spec
	return nil
}

func TestPoolHostNeedsNoResourceOfAServiceThatStaysOffThePool(t *testing.T) {
	c := state.New()
	c.Machines = c.Machines.Put("pooled", state.Machine{Name: "pooled"})
	uses := func(network, volume string) state.Container {
		return state.Container{Networks: []state.Attachment{{Network: network}}, Mounts: []state.Mount{{Type: "volume", Source: volume}}}
	}
	c.Spec = state.Spec{
		Revision: 1,
		Services: map[string]state.Service{
			"web":     {Name: "web", Replicas: 2, Container: uses("default", "nfs")},
			"db":      {Name: "db", Replicas: 1, Container: uses("default", "data")},
			"bridge":  {Name: "bridge", Replicas: 2, Container: uses("legacy", "nfs")},
			"shipper": {Name: "shipper", Global: true, Container: uses("logs", "spool")},
		},
		Networks: map[string]state.Network{
			"default": {Name: "default"}, "legacy": {Name: "legacy", External: true}, "logs": {Name: "logs", External: true},
		},
		Volumes: map[string]state.Volume{
			"data": {Name: "data", External: true}, "spool": {Name: "spool", External: true},
			"nfs": {Name: "nfs", Options: map[string]string{"type": "nfs"}},
		},
	}
	for host, want := range map[string][]string{
		"pooled":    {"default", "logs", "nfs", "spool"},
		"permanent": {"default", "legacy", "logs", "data", "nfs", "spool"},
	} {
		e, a := &preparedSpec{}, &Agent{}
		a.Host, a.prepare.engine, a.prepare.turn = host, e, make(chan struct{}, 1)
		err := a.ensure(t.Context(), c, c.Spec.Services["web"], state.Instance{Service: "web"})
		got := slices.Concat(slices.Sorted(maps.Keys(e.spec.Networks)), slices.Sorted(maps.Keys(e.spec.Volumes)))
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("the %s host prepared %q, want %q: %v", host, got, want, err)
		}
	}
}
