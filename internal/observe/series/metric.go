package series

import (
	"slices"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/traffic"
)

// metric defines a metric that can be queried.
type metric struct {
	name, unit string
	// of lists the kinds of subjects that have the metric.
	of []string
	// point computes the value for one step.
	point func(r exchange.Recording, step int) exchange.Figure
}

// metrics returns all metrics in display order.
func metrics() []metric {
	everything := []string{exchange.OfService, exchange.OfInstance, exchange.OfHost}
	both := []string{exchange.OfService, exchange.OfInstance}
	services := []string{exchange.OfService}
	hosts := []string{exchange.OfHost}
	return []metric{
		{"cpu", "ratio", everything, mean(exchange.ColumnCPU)},
		{"memory", "ratio", everything, mean(exchange.ColumnMemory)},
		{"disk", "ratio", hosts, mean(exchange.ColumnDisk)},
		{"received", "bytes per second", hosts, column(exchange.ColumnReceived)},
		{"sent", "bytes per second", hosts, column(exchange.ColumnSent)},
		{"network_errors", "per second", hosts, column(exchange.ColumnNetworkErrors)},
		{"cpu_pressure", "ratio", hosts, column(exchange.ColumnCPUPressure)},
		{"memory_pressure", "ratio", hosts, column(exchange.ColumnMemoryPressure)},
		{"io_pressure", "ratio", hosts, column(exchange.ColumnIOPressure)},
		{"requests", "per second", both, column(exchange.ColumnRequests)},
		{"forwarded", "per second", services, either(traffic.ColumnForwarded, exchange.ColumnRequests)},
		{"errors", "per second", both, column(exchange.ColumnErrors)},
		{"requests_2xx", "per second", both, column(exchange.Column2xx)},
		{"requests_3xx", "per second", both, column(exchange.Column3xx)},
		{"requests_4xx", "per second", both, column(exchange.Column4xx)},
		{"requests_5xx", "per second", both, column(exchange.Column5xx)},
		{"latency_p50", "seconds", both, quantile(.5)},
		{"latency_p95", "seconds", both, quantile(.95)},
		{"latency_p99", "seconds", both, quantile(.99)},
		{"in_flight", "requests", both, column(exchange.ColumnInFlight)},
		{"queued", "connections", both, column(exchange.ColumnQueued)},
		{"instances", "instances", services, column(exchange.ColumnReady)},
		{"serving", "instances", services, either(traffic.ColumnServing, exchange.ColumnReady)},
		{"wanted", "instances", services, column(exchange.ColumnWanted)},
		{"cpu_cores", "cores", both, column(traffic.ColumnCPUCores)},
		{"memory_bytes", "bytes", both, column(traffic.ColumnMemoryBytes)},
		{"own_metric", "custom", services, column(traffic.ColumnOwnMetric)},
	}
}

// metricsOf returns the metrics of a kind of subject.
func metricsOf(kind string) []metric {
	return slices.DeleteFunc(metrics(), func(m metric) bool { return !slices.Contains(m.of, kind) })
}

func names(all []metric) []string {
	var out []string
	for _, m := range all {
		out = append(out, m.name)
	}
	return out
}

func column(c exchange.Column) func(exchange.Recording, int) exchange.Figure {
	return func(r exchange.Recording, step int) exchange.Figure {
		if figures := r.Columns[c]; step < len(figures) {
			return figures[step]
		}
		return exchange.Unknown()
	}
}

// either reads a column, or former in the steps from before the column existed.
func either(c, former exchange.Column) func(exchange.Recording, int) exchange.Figure {
	first := column(c)
	second := column(former)
	return func(r exchange.Recording, step int) exchange.Figure {
		if f := first(r, step); f.Known() {
			return f
		}
		return second(r, step)
	}
}

// mean averages a column over the sampled instances.
func mean(c exchange.Column) func(exchange.Recording, int) exchange.Figure {
	sum := column(c)
	count := column(exchange.ColumnMeasured)
	return func(r exchange.Recording, step int) exchange.Figure {
		n := count(r, step)
		if !n.Known() || n <= 0 {
			return exchange.Unknown()
		}
		return sum(r, step) / n
	}
}

func quantile(share float64) func(exchange.Recording, int) exchange.Figure {
	return func(r exchange.Recording, step int) exchange.Figure {
		counts := r.Latency(step)
		if counts.Timed() == 0 {
			return exchange.Unknown()
		}
		return exchange.Figure(counts.Percentile(share).Seconds())
	}
}
