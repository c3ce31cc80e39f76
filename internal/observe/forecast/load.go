package forecast

import (
	"math"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/decide/traffic"
)

// loadOf converts a service's recording to a Load.
func loadOf(r exchange.Recording, step time.Duration, steps int) capacity.Load {
	l := capacity.Load{Step: step, Moments: make([]capacity.Moment, steps)}
	column := func(c exchange.Column, n int) float64 {
		if figures := r.Columns[c]; n < len(figures) {
			return float64(figures[n])
		}
		return math.NaN()
	}
	var latencies []float64
	for n := range l.Moments {
		measured := column(exchange.ColumnMeasured, n)
		if !(measured > 0) {
			measured = math.NaN()
		}
		m := capacity.Moment{Memory: column(exchange.ColumnMemory, n) / measured, Requests: column(exchange.ColumnRequests, n), Instances: column(exchange.ColumnReady, n)}
		if forwarded := column(traffic.ColumnForwarded, n); !math.IsNaN(forwarded) {
			// The requests that nginx handles itself are no load.
			m.Requests = forwarded
		}
		m.CPU = column(exchange.ColumnCPU, n) / measured * m.Instances
		l.Moments[n] = m
		if counts := r.Latency(n); counts.Timed() > 0 {
			latencies = append(latencies, counts.Percentile(.5).Seconds())
		}
	}
	if slices.Sort(latencies); len(latencies) > 0 {
		l.Latency = latencies[len(latencies)/4]
	}
	return l
}
