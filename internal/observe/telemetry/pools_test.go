package telemetry

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// smallDatabase is a server with 27 connections, of which the service api holds all but one.
type smallDatabase struct {
	*scalingRig
	// inFlight is the service's requests in flight.
	inFlight float64
}

// newSmallDatabase returns a server whose sample shows two connections of each of some instances.
func newSmallDatabase(t *testing.T, instances int) smallDatabase {
	d := smallDatabase{scalingRig: newScalingRig(t), inFlight: 200}
	d.c.Instances = state.Table[state.Instance]{}.Put("db-1.1", state.Instance{ID: "db-1.1", Name: "db-1", Service: "db", Host: "a", Phase: state.Ready})
	sample := exchange.Database{Name: "db", Instance: "db-1", Host: "a", At: d.now, Connections: 1 + 2*instances, MaxConnections: 27}
	for n := range instances {
		name := fmt.Sprint("api-", n+1)
		d.c.Instances = d.c.Instances.Put(name, state.Instance{ID: name, Name: name, Service: "api", Host: "a", Phase: state.Ready})
		sample.Clients = append(sample.Clients, exchange.DatabaseClient{Service: "api", Instance: name, Connections: 2})
	}
	d.k.databases.record(d.now, []exchange.Database{sample})
	d.open(2 * instances)
	return d
}

// open lets a second pass, after which the instances hold some connections in all. It returns the bound.
func (d smallDatabase) open(connections int) autoscale.ConnectionBound {
	d.now = d.now.Add(time.Second)
	d.k.latest["db-1.1"] = autoscale.Sample{At: d.now, Sockets: 2 + connections}
	d.k.frames.RecordFrame("api", autoscale.Frame{At: d.now, Counted: 1, Use: autoscale.Use{autoscale.InFlight: d.inFlight}})
	return d.bound()
}

func (d smallDatabase) bound() autoscale.ConnectionBound {
	v := plan.View{Now: d.now, Cluster: d.c, Frames: d.k.frames.Frames, Connections: d.k.connectionUsage(d.c)}
	return plan.Round(v).Records["api"].Input.Connections
}

// The pool opens a few connections per second, up to ten. Two such pools fit.
func TestScaleOutAllowsForAPoolThatStillGrows(t *testing.T) {
	for _, sizes := range [][]int{{4, 6, 8, 10, 10}, {5, 8, 10, 10}, {7, 10, 10}} {
		d := newSmallDatabase(t, 1)
		var counts []int
		for _, size := range sizes {
			counts = append(counts, d.open(size).Instances)
		}
		if slices.Max(counts) > 2 {
			t.Errorf("pools of %v allow %v instances", sizes, counts)
		}
	}
}

func TestPoolThatHasStoppedGrowingCountsWithItsSize(t *testing.T) {
	d := newSmallDatabase(t, 1)
	if d.open(4); d.open(4).PerInstance != 4 {
		t.Errorf("with a full pool: %+v", d.bound())
	}
	if d.inFlight = 5; d.open(5).PerInstance != 5 {
		t.Errorf("with a connection for every request: %+v", d.bound())
	}
}

// Slow queries make the pools grow. A superuser gets three connections beyond the limit.
func TestExhaustedDatabaseKeepsTheInstancesThatFit(t *testing.T) {
	for _, connections := range []int{26, 27, 28, 29} {
		d := newSmallDatabase(t, 3)
		if got := d.open(connections); !got.Exhausted || got.Instances != 2 {
			t.Errorf("with %d connections: %+v", connections, got)
		}
		// The sockets were counted before this instance stopped.
		d.c.Instances = d.c.Instances.Delete("api-3")
		if got := d.bound(); got.Instances != 2 {
			t.Errorf("after an instance has given up its part of %d connections: %+v", connections, got)
		}
	}
}
