package history_test

import (
	"context"
	"log/slog"
	"math"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/observe/history"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

type poolCluster struct{ state.Cluster }

func (c *poolCluster) Current() (state.Cluster, <-chan struct{}) { return c.Cluster, nil }

// One instance uses one core and serves one request per second for a minute. It runs on a pool host
// from second 10 until that host dies at second 50, and the leader changes at second 30.
func TestPoolHostIsRecordedOnce(t *testing.T) {
	c := &poolCluster{state.New()}
	c.Spec = state.Spec{HostPool: &state.HostPool{}, Services: map[string]state.Service{"web": {Ingress: &lbconfig.Ingress{}}}}
	c.Pool.Serial, c.Machines = 1, c.Machines.Put("pool", state.Machine{Name: "pool"})
	recorders := map[string]*history.Recorder{}
	for _, name := range []string{"a", "b", "pool"} {
		c.Hosts = c.Hosts.Put(name, state.Host{Name: name, Peer: name, Format: state.Format})
		recorders[name] = history.NewRecorder(history.RecorderOptions{
			Dir: t.TempDir(), Host: name, Cluster: c, Log: slog.New(slog.DiscardHandler),
			Machine: func() exchange.Machine { return exchange.Machine{} },
		})
	}
	const id = "web-1.1"
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for second := range 60 {
		busy, leader := "a", recorders[[]string{"a", "b"}[second/30]]
		if second >= 10 && second < 50 {
			busy = "pool"
		}
		c.Instances = c.Instances.Put(id, state.Instance{ID: id, Name: "web-1", Service: "web", Host: busy, Phase: state.Ready})
		for _, host := range []string{"pool", "a", "b"} {
			r := exchange.Report{Host: host, At: start.Add(time.Duration(second) * time.Second), Traffic: map[string]accesslog.Counts{}}
			if host == busy {
				var counts accesslog.Counts
				counts.Add(accesslog.Attempt{Status: 200, Took: time.Millisecond})
				r.Samples, r.Traffic[id] = []autoscale.Sample{{Instance: id, CPUCores: 1}}, counts
				traffic.EncodeTotals(r.Traffic, traffic.Totals{"web": counts})
			} else if host == "pool" {
				continue
			}
			recorders[host].Take(r)
			leader.TakeAsLeader(r)
		}
	}
	check := func(reader string) {
		t.Helper()
		all := history.All{Recorder: recorders[reader], Peers: byAddress{recorders: recorders}}
		got, err := all.Recorded(t.Context(), exchange.RecordedQuery{
			Subjects: []exchange.Subject{{Kind: exchange.OfService, Name: "web"}}, From: start, Step: time.Minute, Steps: 2,
		})
		if err != nil || len(got.Missing) > 0 || len(got.Subjects) != 1 {
			t.Fatalf("%s: %+v, %v", reader, got, err)
		}
		for _, column := range []exchange.Column{traffic.ColumnCPUCores, exchange.ColumnRequests, exchange.ColumnReady} {
			// The dead host's last report counts for two more seconds.
			if v := got.Subjects[0].Columns[column]; !(math.Abs(float64(v[0])-1) < .04) || v[1].Known() {
				t.Errorf("%s: %s is %v, want 1 and then unknown", reader, column, v)
			}
		}
		var requests uint64
		for _, n := range got.Subjects[0].Buckets[0] {
			requests += n
		}
		// The first report that a recorder gets from a host covers an unknown period.
		if requests != 60-3 {
			t.Errorf("%s: the histogram has %d requests, want 57", reader, requests)
		}
	}
	check("a")
	check("pool")
	c.Hosts, c.Machines, c.Spec.HostPool = c.Hosts.Delete("pool"), c.Machines.Delete("pool"), nil
	check("b")
}

type byAddress struct {
	history.Peers
	recorders map[string]*history.Recorder
}

func (p byAddress) Recorded(ctx context.Context, address string, q exchange.RecordedQuery) (exchange.Recorded, error) {
	return p.recorders[address].Recorded(ctx, q)
}
