package telemetry

import (
	"strings"
	"testing"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
)

func TestPoolsGrowBetweenSamples(t *testing.T) {
	for name, tc := range map[string]struct {
		inFlight    float64
		each, other int
	}{
		"a surge":        {inFlight: 60, each: 10},
		"another client": {inFlight: 2, each: 2, other: 16},
	} {
		r := newScalingRig(t)
		r.bound(r.pools(2))
		c := r.c
		c.Instances = c.Instances.Put("db-1.1", state.Instance{ID: "db-1.1", Name: "db-1", Service: "db", Host: "a", Phase: state.Ready})
		r.k.databases.record(r.now, []exchange.Database{r.pools(2)})
		r.k.frames.RecordFrame("api", autoscale.Frame{At: r.now.Add(1e6), Counted: 2, Use: autoscale.Use{autoscale.InFlight: tc.inFlight}})
		for _, sockets := range []int{9, 25} {
			r.k.latest["db-1.1"] = autoscale.Sample{At: r.now, Sockets: sockets}
			r.k.connectionUsage(c)
		}
		if got := r.k.connectionUsage(c)[0]; got.PerInstance["api"] != tc.each || got.PerInstance["web"] != 2 || got.Other != tc.other {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestExhaustedDatabaseUndoesScaleOuts(t *testing.T) {
	r := newScalingRig(t)
	small := r.pools(1)
	r.run(30, 1, small)
	if got := r.scale("api").Desired; got < 8 {
		t.Fatalf("only %d instances", got)
	}
	refusal := exchange.Database{Name: "db", Instance: "db-1", Error: "FATAL: sorry, too many clients already"}
	r.run(1, 1, r.pools(10))
	last := r.run(5, 1, refusal)
	if api, web := r.scale("api").Desired, r.scale("web").Desired; api+web > 9 || min(api, web) < 2 {
		t.Errorf("%d and %d instances with 10 of 100 connections each", api, web)
	}
	if why := last.Decisions["api"].Sentence("api"); !strings.Contains(why, "has run out of connections") {
		t.Error(why)
	}
}

func TestOutsideClientRemovesNoInstance(t *testing.T) {
	r := newScalingRig(t)
	r.run(4, 1, r.pools(1))
	before := r.scale("api").Desired
	full := r.pools(1)
	full.Connections = full.MaxConnections
	if r.run(5, 1, full); before == 2 || r.scale("api").Desired != before {
		t.Errorf("%d instances, and before %d", r.scale("api").Desired, before)
	}
}
