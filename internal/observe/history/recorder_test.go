package history_test

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/observe/history"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// share is a fake peer that responds for another host.
type share struct {
	of  *history.Recorder
	err error
}

func (s share) Recorded(ctx context.Context, _ string, q exchange.RecordedQuery) (exchange.Recorded, error) {
	if s.err != nil {
		return exchange.Recorded{}, s.err
	}
	return s.of.Recorded(ctx, q)
}

func (s share) Decided(ctx context.Context, _ string, q exchange.DecidedQuery) (*exchange.Decided, error) {
	if s.err != nil {
		return nil, s.err
	}
	return s.of.Decided(ctx, q)
}

func (s share) Replay(ctx context.Context, _ string, q exchange.DecidedQuery) (exchange.Replayed, error) {
	if s.err != nil {
		return exchange.Replayed{}, s.err
	}
	return s.of.Replay(ctx, q)
}

// Each of two hosts measures its own instances and sees its own clients. The
// service's data is the sum.
func TestRecordingsOfHostsAreSummed(t *testing.T) {
	cluster := apitest.Example()
	cluster.Must(state.RegisterHost{Name: "beta", Server: "s2", Address: "10.0.0.2", Peer: "10.0.0.2:9373", CPUs: 8, Memory: 16 << 30, Format: state.Format})
	c, _ := cluster.Current()
	var ids []string
	for i := range c.Replicas("backend") {
		if i.Phase == state.Ready {
			ids = append(ids, i.ID)
		}
	}
	if len(ids) < 2 {
		t.Fatal("the example has no two instances")
	}
	recorder := func(host string) *history.Recorder {
		return history.NewRecorder(history.RecorderOptions{
			Dir: t.TempDir(), Host: host, Cluster: cluster, Log: slog.New(slog.NewTextHandler(io.Discard, nil)),
			Machine: func() exchange.Machine {
				return exchange.Machine{At: cluster.Now(), CPU: .25, MemoryBytes: 100, MemoryUsed: 40, DiskBytes: 10, DiskUsed: 5,
					Network: exchange.Network{Received: 1000, Sent: 2000}, Pressure: &exchange.Pressure{IO: exchange.Wait{Share: .125}}}
			},
		})
	}
	alpha, beta := recorder("alpha"), recorder("beta")
	begin := cluster.Now().Truncate(10 * time.Second)
	for second := range 10 {
		at := begin.Add(time.Duration(second) * time.Second)
		for n, k := range []*history.Recorder{alpha, beta} {
			var counts accesslog.Counts
			for range 10 * (n + 1) {
				counts.Add(accesslog.Attempt{Status: 200 + 300*n, Took: 100 * time.Millisecond})
			}
			counts.Add(accesslog.Attempt{Took: time.Second}) // canceled by the client
			// Each host sends its requests to the other's instance.
			logged := map[string]accesslog.Counts{ids[1-n]: counts}
			traffic.EncodeTotals(logged, traffic.Totals{"backend": counts})
			k.Take(exchange.Report{
				Host: []string{"alpha", "beta"}[n], At: at,
				Samples: []autoscale.Sample{{Instance: ids[n], At: at, Use: autoscale.Use{autoscale.CPU: .2 + .4*float64(n), autoscale.Memory: .5}}},
				Traffic: logged, InFlight: map[string]int{ids[1-n]: 3},
			})
		}
	}
	q := exchange.RecordedQuery{From: begin, Step: 10 * time.Second, Steps: 1, Subjects: []exchange.Subject{
		{Kind: exchange.OfService, Name: "backend"}, {Kind: exchange.OfHost, Name: "beta"}, {Kind: exchange.OfInstance, Name: "backend-1"},
	}}
	got, err := history.All{Recorder: alpha, Peers: share{of: beta}}.Recorded(t.Context(), q)
	if err != nil {
		t.Fatal(err)
	}
	for n, want := range []map[exchange.Column]float64{
		{exchange.ColumnMeasured: 2, exchange.ColumnCPU: .8, exchange.ColumnMemory: 1, exchange.ColumnRequests: 32, exchange.Column2xx: 10,
			exchange.Column5xx: 20, exchange.ColumnErrors: 20, exchange.ColumnInFlight: 6, exchange.ColumnReady: 3, exchange.ColumnWanted: 4},
		{exchange.ColumnCPU: .25, exchange.ColumnMemory: .4, exchange.ColumnDisk: .5, exchange.ColumnReceived: 1000, exchange.ColumnSent: 2000, exchange.ColumnNetworkErrors: 0, exchange.ColumnIOPressure: .125},
		{exchange.ColumnMeasured: 1, exchange.ColumnCPU: .2, exchange.ColumnRequests: 21, exchange.ColumnInFlight: 3},
	} {
		for column, figure := range want {
			figures := got.Subjects[n].Columns[column]
			if len(figures) != 1 || math.Abs(float64(figures[0])-figure) > 1e-6 {
				t.Errorf("%s of %s: got %v, want %v", column, q.Subjects[n].Name, figures, figure)
			}
		}
	}
	if p := got.Subjects[0].Latency(0).Percentile(.99); p < 96*time.Millisecond || p > 104*time.Millisecond {
		t.Errorf("p99 is %s, want 100ms", p)
	}
	got, err = history.All{Recorder: alpha, Peers: share{err: errors.New("no answer")}}.Recorded(t.Context(), q)
	if err != nil || got.Missing["beta"] != "no answer" {
		t.Errorf("without beta: %v, %v", got.Missing, err)
	}
}

// Events persist after they leave the state, which holds only the newest, and
// across a restart.
func TestEventsAreKept(t *testing.T) {
	cluster := apitest.Example()
	o := history.RecorderOptions{Dir: t.TempDir(), Host: "alpha", Cluster: cluster, Log: slog.New(slog.NewTextHandler(io.Discard, nil)),
		Machine: func() exchange.Machine { return exchange.Machine{} }}
	run := func() *history.Recorder {
		k := history.NewRecorder(o)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := k.Run(ctx); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		return k
	}
	run()
	c, _ := cluster.Current()
	first := c.EventsAfter(0)[0]
	for range 3 {
		for range state.MaxEvents / 2 {
			cluster.Must(state.Note{Event: state.Event{Kind: state.EventClockSkew, Host: "alpha", Object: "beta"}})
		}
		cluster.Advance(time.Hour)
		run()
	}
	c, _ = cluster.Current()
	got, err := run().Recorded(t.Context(), exchange.RecordedQuery{From: apitest.Epoch().Add(-time.Hour), Step: time.Hour, Steps: 10})
	if err != nil {
		t.Fatal(err)
	}
	if uint64(len(got.Events)) != c.LastEvent || got.Events[0].Seq != first.Seq {
		t.Errorf("%d of %d events, the first is %d", len(got.Events), c.LastEvent, got.Events[0].Seq)
	}
}

// TestAClockThatIsFarAheadCostsNoHistory sets the clock a year ahead for a few
// minutes.
func TestAClockThatIsFarAheadCostsNoHistory(t *testing.T) {
	cluster := apitest.Example()
	dir := t.TempDir()
	run := func(at time.Time) {
		k := history.NewRecorder(history.RecorderOptions{Dir: dir, Host: "alpha", Cluster: cluster, Log: slog.New(slog.NewTextHandler(io.Discard, nil)),
			Machine: func() exchange.Machine { return exchange.Machine{At: at, CPU: .5} }})
		for second := range 120 {
			k.Take(exchange.Report{Host: "alpha", At: at.Add(time.Duration(second) * time.Second)})
		}
		if err := k.Decisions.Add("backend", autoscale.Record{Input: autoscale.Input{Now: at}}); err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		for range 2 {
			if err := k.Run(ctx); !errors.Is(err, context.Canceled) {
				t.Fatal(err)
			}
		}
	}
	files := func() (all []string) {
		err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			if err == nil && !d.IsDir() {
				all = append(all, strings.TrimSuffix(path, ".packed"))
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
		return all
	}
	for day := range 10 {
		run(apitest.Epoch().AddDate(0, 0, day))
	}
	before := files()
	run(apitest.Epoch().AddDate(1, 0, 0))
	run(apitest.Epoch().AddDate(0, 0, 10))
	after := files()
	lost := slices.DeleteFunc(before, func(path string) bool {
		// The finer tiers may expire.
		return slices.Contains(after, path) || strings.Contains(path, "/1s/") || strings.Contains(path, "/10s/")
	})
	if len(lost) > 0 {
		t.Errorf("lost are %s", strings.Join(lost, "\n"))
	}
}
