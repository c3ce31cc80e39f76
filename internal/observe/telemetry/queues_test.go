package telemetry

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

func TestAWorkerIsIdleOnlyWhileReportsProveIt(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	k, c := NewCollector(func() time.Time { return now }), state.New()
	c.Spec.Services = map[string]state.Service{"worker": {Name: "worker", OwnMetric: &state.OwnMetric{In: "redis"}}}
	c.Instances = c.Instances.Put("worker-1.1", state.Instance{ID: "worker-1.1", Service: "worker", Phase: state.Ready})
	report := func(after time.Duration, length float64, cores ...float64) {
		now = now.Add(after)
		k.Report(exchange.Report{Host: "a", At: now, Own: map[string]float64{state.MetricKey("worker"): length}})
		for _, used := range cores {
			k.Report(exchange.Report{Host: "b", At: now, Samples: []autoscale.Sample{{Instance: "worker-1.1", At: now, CPUCores: used}}})
		}
	}
	expect := func(when string, want plan.Queue) {
		t.Helper()
		if got := k.watchQueues(c)["worker"]; got != want {
			t.Errorf("%s: got %+v, want %+v", when, got, want)
		}
	}
	expect("before any report", plan.Queue{UnknownSince: now})
	report(time.Second, 3, 0)
	expect("with waiting jobs", plan.Queue{Length: 3})
	report(time.Second, 0, 0.5)
	expect("during the last job", plan.Queue{})
	report(time.Second, 0, 0.01)
	expect("after the last job", plan.Queue{IdleSince: now})
	report(time.Second, 0, 0.01)
	expect("a second later", plan.Queue{IdleSince: now.Add(-time.Second)})
	report(time.Minute, 0, 0.01)
	expect("after a gap", plan.Queue{IdleSince: now})
	k.Reset()
	report(time.Second, 0, 0.01)
	expect("on a new leader", plan.Queue{IdleSince: now})
	report(time.Minute, 0)
	expect("without the worker's host", plan.Queue{})
}

func TestTheWorkersOfAnIdleProjectNeedNoMetric(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	k, c := NewCollector(func() time.Time { return now }), state.New()
	p := state.Project{Name: "p", Idle: time.Minute}
	p.Spec.Services = map[string]state.Service{
		"p.worker": {Name: "p.worker", Project: "p"}, "p.db": {Name: "p.db", Project: "p", Database: &state.Database{}},
	}
	const id = "p.worker-1.1"
	c.Projects = c.Projects.Put("p", p)
	c.Instances = c.Instances.Put(id, state.Instance{ID: id, Service: "p.worker", Phase: state.Ready})
	for cores, want := range map[float64]plan.Queue{0.5: {}, 0.01: {IdleSince: now}} {
		k.Report(exchange.Report{Host: "a", At: now, Samples: []autoscale.Sample{{Instance: id, At: now, CPUCores: cores}}})
		if got := k.watchQueues(c); len(got) != 1 || got["p.worker"] != want {
			t.Errorf("at %g cores: got %+v, want only the worker with %+v", cores, got, want)
		}
	}
}
