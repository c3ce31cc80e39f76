package telemetry

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

func TestWorkCombinesTheReportsOfAllHosts(t *testing.T) {
	const id = "worker-1.1"
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	k, c := NewCollector(func() time.Time { return now }), state.New()
	c.Spec.Services = map[string]state.Service{"worker": {Name: "worker", OwnMetric: &state.OwnMetric{In: "redis"}}}
	c.Instances = c.Instances.Put(id, state.Instance{ID: id, Service: "worker", Phase: state.Ready})
	// The clock of the instance's host is an hour ahead.
	ahead := now.Add(time.Hour)
	k.Report(exchange.Report{
		Host: "a", At: ahead, InFlight: map[string]int{id: 1}, Own: map[string]float64{id: 7, state.MetricKey("worker"): 0},
		Samples: []autoscale.Sample{{Instance: id, At: ahead, CPUCores: 0.01, Jobs: 2, Sockets: 5}},
	})
	k.Report(exchange.Report{Host: "b", At: now, InFlight: map[string]int{id: 2}})
	v, _ := k.View(c)
	if want := (plan.Work{Jobs: 2, Sockets: 5, InFlight: 3, CPU: 0.01, Metric: 7}); v.Work[id] != want || !v.WorkDue.After(now) {
		t.Errorf("got %+v, due at %s, want %+v", v.Work[id], v.WorkDue, want)
	}
	if q := v.Queues["worker"]; !q.IdleSince.IsZero() {
		t.Errorf("a worker with a job may fall asleep: %+v", q)
	}
	now = now.Add(workMaxAge + time.Second)
	if v, _ = k.View(c); len(v.Work) > 0 || v.WorkDue.After(now) {
		t.Errorf("without reports: %+v, due at %s", v.Work, v.WorkDue)
	}
}
