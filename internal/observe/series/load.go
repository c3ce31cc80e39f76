package series

import (
	"math"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/decide/capacity"
)

// Load converts all series of one service into the input of a simulation.
func (a Answer) Load() capacity.Load {
	l := capacity.Load{Step: time.Duration(a.StepSeconds) * time.Second}
	var latencies []float64
	for _, one := range a.Series {
		if l.Moments == nil {
			l.Moments = slices.Repeat([]capacity.Moment{{CPU: math.NaN(), Memory: math.NaN(), Requests: math.NaN(), Instances: math.NaN()}}, len(one.Points))
		}
		if rank, ok := map[string]float64{"latency_p50": .5, "latency_p95": .95, "latency_p99": .99}[one.Metric]; ok {
			recorded := capacity.Percentile{Rank: rank}
			for _, p := range one.Points {
				recorded.Seconds = append(recorded.Seconds, float64(p))
			}
			l.Percentiles = append(l.Percentiles, recorded)
		}
		for n, p := range one.Points[:min(len(one.Points), len(l.Moments))] {
			m := &l.Moments[n]
			switch figure := float64(p); one.Metric {
			case "cpu":
				m.CPU = figure
			case "memory":
				m.Memory = figure
			case "requests", "forwarded":
				// forwarded comes later, and excludes nginx's own responses. Earlier
				// versions of the daemon do not have it.
				m.Requests = figure
			case "instances":
				m.Instances = figure
			case "latency_p50":
				if p.Known() {
					latencies = append(latencies, figure)
				}
			}
		}
	}
	for n := range l.Moments {
		// The recorded value is the mean per instance, but the load is the sum.
		l.Moments[n].CPU *= l.Moments[n].Instances
	}
	if slices.Sort(latencies); len(latencies) > 0 {
		l.Latency = latencies[len(latencies)/4]
	}
	return l
}
