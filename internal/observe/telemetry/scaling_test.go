package telemetry

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// scalingRig runs a collector and the planner for the services api and web, which have two
// instances each on host a.
type scalingRig struct {
	t   *testing.T
	now time.Time
	c   state.Cluster
	k   *Collector
	// memory is the utilization of every instance.
	memory float64
}

func newScalingRig(t *testing.T) *scalingRig {
	r := &scalingRig{t: t, now: time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC), c: state.New()}
	r.k = NewCollector(func() time.Time { return r.now })
	r.apply(state.RegisterHost{Name: "a", Address: "10.0.0.1", CPUs: 64, Memory: 64 << 30, Format: state.Format})
	r.deploy("1")
	r.run(10, 0.1)
	return r
}

func (r *scalingRig) apply(cmd state.Command) {
	r.t.Helper()
	var errs []error
	r.c, errs = state.Apply(r.c, r.c.Index+1, state.Proposal{At: r.now, Commands: []state.Command{cmd}})
	if err := errors.Join(errs...); err != nil {
		r.t.Fatal(err)
	}
}

func (r *scalingRig) deploy(hash string) {
	policy := autoscale.Policy{Min: 2, Max: 20}.WithDefaults()
	spec := state.Spec{Hash: hash, Services: map[string]state.Service{}}
	for name, variable := range map[string]string{"api": "URL=postgres://app@db:5432/shop", "web": "NAME=dbx"} {
		s := state.Service{Name: name, Hash: hash, Autoscale: &policy}
		s.Container.Environment, s.Container.Resources.CPULimit = []string{variable}, 1
		spec.Services[name] = s
	}
	r.apply(state.SetSpec{Spec: spec, Base: r.c.Spec.Revision})
}

// run plans a round each second, with all instances at the given CPU usage.
func (r *scalingRig) run(seconds int, cpu float64, databases ...exchange.Database) (last plan.Result) {
	for range seconds {
		r.now = r.now.Add(time.Second)
		report := exchange.Report{Host: "a", At: r.now, Databases: databases}
		for i := range r.c.Instances.Values() {
			if i.Phase == state.Assigned {
				r.apply(state.Observe{ID: i.ID, Phase: state.Starting, Container: i.ID})
				r.apply(state.Observe{ID: i.ID, Phase: state.Ready, Container: i.ID})
			}
			sample := autoscale.Sample{Instance: i.ID, At: r.now, Use: autoscale.Use{autoscale.CPU: cpu, autoscale.Memory: r.memory}, CPUCores: cpu}
			report.Samples = append(report.Samples, sample)
		}
		r.k.Report(report)
		v, _ := r.k.View(r.c)
		v.Contact = nil
		last = plan.Round(v)
		for _, step := range last.Steps {
			r.apply(step.Command)
		}
	}
	return last
}

func (r *scalingRig) scale(service string) state.Scale {
	scale, _ := r.c.Scales.Get(service)
	return scale
}

func TestCapacitySurvivesElectionsAndDeploys(t *testing.T) {
	r := newScalingRig(t)
	r.k.learned["web"] = learned{Estimate: autoscale.Estimate{Cores: 0.3}, Revision: "1"}
	r.run(1, 0.1)
	r.k.Reset()
	if got := r.run(1, 0.1).Records["web"].Input.UsableCores; got != 0.3 {
		t.Errorf("a new leader assumes %g cores", got)
	}
	r.deploy("2")
	r.run(1, 0.1)
	want := state.Capacity{Estimate: autoscale.Estimate{Cores: 0.3, Inherited: true}, Revision: "2"}
	if got := r.scale("web").Capacity; got != want {
		t.Errorf("after a deploy: %+v", got)
	}
	if r.run(20, 0.6); r.scale("web").Capacity != (state.Capacity{}) {
		t.Errorf("after instances used twice as much: %+v", r.scale("web").Capacity)
	}
}

func TestServicesShareTheConnectionsOfADatabase(t *testing.T) {
	r := newScalingRig(t)
	db := exchange.Database{Name: "db", Instance: "db-1", Host: "a", At: r.now, Connections: 42, MaxConnections: 100}
	for i := range r.c.Instances.Values() {
		db.Clients = append(db.Clients, exchange.DatabaseClient{Service: i.Service, Instance: i.Name, Connections: 10})
	}
	r.run(1, 0.1, db)
	last := r.run(240, 1, exchange.Database{Name: "db", Instance: "db-1", Error: "timeout"})
	// Two connections are foreign, 5 are spare, and 20 are reserved for rollouts.
	if total := r.scale("api").Desired + r.scale("web").Desired; total != 7 {
		t.Errorf("%d instances, expected 7", total)
	}
	for name, d := range last.Decisions {
		if !strings.Contains(d.Sentence(name), fmt.Sprint("database db has connections for only ", d.To)) {
			t.Error(d.Sentence(name))
		}
	}
	if d := r.run(240, 1).Decisions["web"]; d.To != 20 {
		t.Errorf("after the database was removed: %s", d.Sentence("web"))
	}
}

func TestAttributionOfRelayedConnections(t *testing.T) {
	r := newScalingRig(t)
	relay := exchange.DatabaseClient{OtherHosts: true, Connections: 20}
	for name, tc := range map[string]struct {
		client exchange.DatabaseClient
		want   map[string]int
		other  int
	}{
		"outside client": {exchange.DatabaseClient{Address: "192.0.2.1", Connections: 3}, map[string]int{"api": 10}, 3},
		"local instance": {exchange.DatabaseClient{Service: "web", Connections: 3}, map[string]int{"api": 7, "web": 3}, 0},
	} {
		got := attributeConnections(r.c, exchange.Database{
			Name: "db", Instance: "db-1", Host: "b", Connections: 23, Clients: []exchange.DatabaseClient{relay, tc.client},
		})
		if !maps.Equal(got.PerInstance, tc.want) || got.Other != tc.other {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestQueueIsCountedForEveryReport(t *testing.T) {
	r := newScalingRig(t)
	o := NewObserver(Options{InFlight: func(bool) (map[string]int, error) { return nil, nil }})
	for i := range r.c.Replicas("web") {
		o.waiting, o.counted = map[string]int{i.ID: 1}, r.now
		if got := o.inFlight(t.Context(), r.now.Add(time.Second), r.c, exchange.Report{}); len(got) > 0 {
			t.Errorf("got the previous count: %v", got)
		}
		// A lock may be about to stop the responses of a lightly loaded instance.
		now := r.now.Add(2 * time.Second)
		o.inFlight(t.Context(), now, r.c, exchange.Report{Traffic: map[string]accesslog.Counts{i.ID: {Requests: 1}}})
		if !o.counted.Equal(now) {
			t.Error("the requests of an instance with one response were not counted")
		}
	}
}

// pools returns a sample in which each instance holds the given number of 100 connections.
func (r *scalingRig) pools(each int) exchange.Database {
	db := exchange.Database{Name: "db", Instance: "db-1", Host: "a", At: r.now, MaxConnections: 100}
	for i := range r.c.Instances.Values() {
		db.Clients = append(db.Clients, exchange.DatabaseClient{Service: i.Service, Instance: i.Name, Connections: each})
		db.Connections += each
	}
	return db
}

// bound plays one second, and returns the count of web that the database has connections for.
func (r *scalingRig) bound(databases ...exchange.Database) int {
	return r.run(1, 0.1, databases...).Records["web"].Input.Connections.Instances
}

func TestIdlePoolsCountWithTheirRecentPeak(t *testing.T) {
	r := newScalingRig(t)
	if full, idle := r.bound(r.pools(10)), r.bound(r.pools(1)); full != 5 || idle != 5 {
		t.Errorf("%d instances fit with full pools, and %d with idle pools", full, idle)
	}
	r.run(int(poolPeakFor.Seconds()), 0.1, r.pools(1))
	if got := r.bound(r.pools(1)); got != 91 {
		t.Errorf("%d instances fit after the peak has expired", got)
	}
}

func TestCanaryCountsAgainstConnections(t *testing.T) {
	r := newScalingRig(t)
	r.bound(r.pools(10))
	v, _ := r.k.View(r.c)
	canary := state.Instance{ID: "web-9.1", Service: "web", Host: "a", Role: state.RoleCanary, Phase: state.Ready}
	v.Contact, v.Cluster.Instances = nil, r.c.Instances.Put(canary.ID, canary)
	if got := plan.Round(v).Records["web"].Input.Connections.Instances; got != 4 {
		t.Errorf("%d instances fit, expected 4", got)
	}
}

func (r *scalingRig) Current() (state.Cluster, <-chan struct{}) { return r.c, nil }
func (r *scalingRig) Now() time.Time                            { return r.now }
func (r *scalingRig) ClockAhead() time.Duration                 { return 0 }

// An exhausted database cannot be queried, so the new leader would get no sample of its own.
func TestNewLeaderRecallsConnections(t *testing.T) {
	r := newScalingRig(t)
	o := NewObserver(Options{Host: "a", Cluster: r, Send: r.k.Report})
	o.Measure = func(context.Context, time.Time) ([]autoscale.Sample, error) { return nil, nil }
	for _, db := range []exchange.Database{r.pools(10), {Name: "db", Instance: "db-1", Error: "too many clients"}} {
		o.Databases = func() []exchange.Database { return []exchange.Database{db} }
		o.observe(t.Context(), r.now, r.c)
	}
	r.k.Reset()
	memory, err := o.Recall(t.Context(), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	r.k.Recalled("a", memory)
	if got := r.bound(); got != 5 {
		t.Errorf("%d instances fit, expected 5", got)
	}
}
