// Package series serves the data that the hosts have recorded: time series of
// metrics, and the events in the same period.
//
// # GET /v1/series
//
//	/v1/series?metric=cpu,requests,latency_p95&service=backend&from=…&to=…&step=10s
//
// The metric parameter lists the metrics to return; the default is all metrics
// of the subject. The service, instance and host parameters each list subjects
// by name; the default is all services. The from and to parameters are times
// such as 2026-03-01T12:00:00Z; the default is the last hour. The step
// parameter is a duration; the default yields at most 360 points.
//
// The response has one series for each metric and subject. The nth point is the
// mean over the step that starts at from + n × step, or null if there is no
// data. The marks field lists the scale events, deploys and failures in the
// period. The incomplete field lists the hosts whose data is missing.
//
//	metric                   unit          subjects
//	cpu, memory              ratio         services, instances: fraction of the limit, mean of ready instances; hosts
//	cpu_cores, memory_bytes  cores, bytes  services, instances: total of ready instances
//	own_metric               custom        services: the value of x-autoscale.metric
//	disk                     ratio         hosts
//	requests, errors         per second    services, instances: responses, and responses with status 500 or above
//	forwarded                per second    services: requests that nginx sent to instances
//	requests_2xx … 5xx       per second    services, instances: responses by status class
//	latency_p50, p95, p99    seconds       services, instances
//	in_flight                requests      services, instances: requests awaiting a response
//	instances, wanted        instances     services: ready instances, and the desired count
//	serving                  instances     services: ready instances that pass their health check
//
// Metrics are retained at one-second resolution for an hour, at ten seconds for
// a day and at one minute for 30 days. Events are retained for 14 days.
//
// # GET /v1/decisions/{service}/at?time=…
//
// Returns the decision that was active for a service at a time in the last 14
// days, and what would have changed it ([Past]).
//
// # GET /v1/decisions/{service}/replay?from=…&to=…
//
// Replays the recorded decisions, by default those of the last hour, with this
// version's rules and reports how many differ.
//
// # GET /v1/decisions/{service}/preview?from=…&to=…&max=12&cpu.scale_out_above=0.6
//
// Simulates the active policy and one with other bounds or thresholds on the
// recorded load, by default the last hour's ([Preview]).
package series
