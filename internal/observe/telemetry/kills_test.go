package telemetry

import (
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state"
)

func TestKillsAddInstancesOnceAndIdleMemoryKeepsNone(t *testing.T) {
	r := newScalingRig(t)
	policy := autoscale.Policy{Min: 2, Max: 20, Bands: autoscale.Bands{autoscale.Memory: {Above: 0.8, Below: 0.5}}}.WithDefaults()
	web := r.c.Spec.Services["web"]
	web.Autoscale = &policy
	web.Container.Resources.MemoryLimit = 1 << 20
	spec := state.Spec{Hash: "2", Services: map[string]state.Service{"web": web, "api": r.c.Spec.Services["api"]}}
	r.apply(state.SetSpec{Spec: spec, Base: r.c.Spec.Revision})
	r.memory = 0.7
	r.run(60, 0.1)

	r.now = r.now.Add(time.Second)
	all := slices.Collect(r.c.Replicas("web"))
	r.apply(state.Fail{ID: all[0].ID, Reason: "killed", OutOfMemory: true})
	r.apply(state.Note{Event: state.Event{Kind: state.EventProcessKilled, Service: "web", Instance: all[1].Name}})
	r.k.Reset()
	if last := r.run(50, 0.1); r.scale("web").Desired != 4 {
		t.Errorf("after two kills and an election: %s", last.Decisions["web"].Sentence("web"))
	}
	if last := r.run(600, 0); r.scale("web").Desired != 2 {
		t.Errorf("when idle: %s", last.Decisions["web"].Sentence("web"))
	}
}
