package traffic

import (
	"iter"
	"strings"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// keyPrefix marks a service's entry in a map that is otherwise keyed by instance ID or address,
// neither of which contains a space. Hosts of other versions send and expect it, so it must never change.
const keyPrefix = "service "

// EncodeTotals adds the services' totals to the traffic of instances.
func EncodeTotals(traffic map[string]accesslog.Counts, totals Totals) {
	for service, counts := range totals {
		traffic[keyPrefix+service] = counts
	}
}

// DecodeTotals returns the totals that [EncodeTotals] added to traffic.
func DecodeTotals(traffic map[string]accesslog.Counts) Totals {
	totals := Totals{}
	for key, counts := range traffic {
		if service, ok := strings.CutPrefix(key, keyPrefix); ok {
			totals[service] = counts
		}
	}
	return totals
}

// Instances iterates over traffic without the services' totals.
func Instances(traffic map[string]accesslog.Counts) iter.Seq2[string, accesslog.Counts] {
	return func(yield func(string, accesslog.Counts) bool) {
		for key, counts := range traffic {
			if !strings.HasPrefix(key, keyPrefix) && !yield(key, counts) {
				return
			}
		}
	}
}

// EncodeSample adds a service's request metrics to the samples of instances, where [RatesOf] finds them.
func EncodeSample(samples map[string]autoscale.Sample, service string, s autoscale.Sample) {
	s.Instance = keyPrefix + service
	samples[s.Instance] = s
}

func decodeSample(samples map[string]autoscale.Sample, service string) autoscale.Sample {
	return samples[keyPrefix+service]
}
