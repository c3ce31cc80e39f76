package forecast

import (
	"context"
	"io"
	"log/slog"
	"math"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/cluster/replica/replicatest"
	"github.com/supervisord/supervisord/internal/state"
)

// halfDay is a fake history in which web-1 leaks, web-2 is equally old and does
// not, and all instances use most of their memory at any load.
type halfDay struct{}

func (halfDay) Recorded(_ context.Context, q exchange.RecordedQuery) (exchange.Recorded, error) {
	var out exchange.Recorded
	for _, s := range q.Subjects {
		columns := map[exchange.Column][]exchange.Figure{}
		for n := range q.Steps {
			part := float64(n) / float64(q.Steps)
			load := .5 - .3*math.Cos(6*math.Pi*part)
			memory := .85
			if s.Name == "web-1" {
				memory = .3 + .65*part
			}
			for c, f := range map[exchange.Column]float64{exchange.ColumnCPU: load, exchange.ColumnMemory: memory, exchange.ColumnMeasured: 1, exchange.ColumnReady: 1} {
				columns[c] = append(columns[c], exchange.Figure(f))
			}
		}
		out.Subjects = append(out.Subjects, exchange.Recording{Columns: columns})
	}
	return out, nil
}

func TestMemoryLeakAndSharingFromHistory(t *testing.T) {
	cluster := replicatest.New(t, "a")
	limited := state.Container{Image: "a", Resources: state.Resources{MemoryLimit: 1 << 30}}
	cluster.Must(t, state.SetSpec{Spec: state.Spec{Hash: "1", Services: map[string]state.Service{
		"web": {Name: "web", Hash: "1", Autoscale: &autoscale.Policy{Min: 3, Max: 9}, Container: limited},
		"old": {Name: "old", Hash: "1", Replicas: 1, Container: state.Container{Image: "a"}},
	}}})
	for _, place := range []state.Place{{Service: "web", Slot: 1}, {Service: "web", Slot: 2}, {Service: "web", Slot: 3}, {Service: "old", Slot: 1}} {
		place.Host, place.Revision = "a", "1"
		cluster.Must(t, place)
	}
	c, _ := cluster.Current()
	for id := range c.Instances.All() {
		cluster.Must(t, state.Observe{ID: id, Phase: state.Ready, Container: id})
	}
	m := Memory{Cluster: later{cluster, 12 * time.Hour}, History: halfDay{}, Log: slog.New(slog.NewTextHandler(io.Discard, nil))}
	found, err := m.look(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var leaks []string
	for _, l := range found["web"].Leaks {
		leaks = append(leaks, l.Name)
	}
	if diff := cmp.Diff([]string{"web-1"}, leaks); diff != "" || !found["web"].NotShared || len(found["old"].Leaks) > 0 {
		t.Errorf("%+v (-want +got):\n%s", found, diff)
	}
	m.Cluster = later{cluster, 10 * time.Minute}
	if found, err = m.look(t.Context()); err != nil || len(found["web"].Leaks) > 0 {
		t.Errorf("instances that are ten minutes old leak: %+v, %v", found, err)
	}
}

// later is a cluster whose clock is advanced.
type later struct {
	*replicatest.Cluster
	by time.Duration
}

func (l later) Now() time.Time { return time.Now().Add(l.by) }
