package history_test

import (
	"log/slog"
	"math"
	"testing"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/observe/history"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
)

func TestAbsoluteUsageAndCustomMetricAreTotals(t *testing.T) {
	// The example has three ready instances, and each reports 12.
	for shared, own := range map[bool]float64{true: 12, false: 36} {
		cluster := apitest.Example()
		spec := apitest.ExampleSpec()
		backend := spec.Services["backend"]
		backend.OwnMetric = &state.OwnMetric{Path: "/metrics", Name: "queue", Shared: shared}
		spec.Hash, spec.Services["backend"] = "custom", backend
		cluster.Must(state.SetSpec{Host: "alpha", Base: 1, Spec: spec})
		c, _ := cluster.Current()
		report := exchange.Report{Host: "alpha", At: cluster.Now().Truncate(time.Second), Own: map[string]float64{}}
		for i := range c.Replicas("backend") {
			report.Samples = append(report.Samples, autoscale.Sample{Instance: i.ID, At: report.At, CPUCores: .5, MemoryBytes: 1 << 20})
			report.Own[i.ID] = 12
		}
		k := history.NewRecorder(history.RecorderOptions{
			Dir: t.TempDir(), Host: "alpha", Cluster: cluster, Log: slog.New(slog.DiscardHandler), Machine: func() exchange.Machine { return exchange.Machine{} },
		})
		k.Take(report)
		got, err := k.Recorded(t.Context(), exchange.RecordedQuery{From: report.At, Step: time.Second, Steps: 1, Subjects: []exchange.Subject{{Kind: exchange.OfService, Name: "backend"}}})
		if err != nil {
			t.Fatal(err)
		}
		for column, want := range map[exchange.Column]float64{traffic.ColumnCPUCores: 1.5, traffic.ColumnMemoryBytes: 3 << 20, traffic.ColumnOwnMetric: own} {
			if figures := got.Subjects[0].Columns[column]; len(figures) != 1 || math.Abs(float64(figures[0])-want) > 1e-6 {
				t.Errorf("shared %v: %s is %v, want %v", shared, column, figures, want)
			}
		}
	}
}
