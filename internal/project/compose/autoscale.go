package compose

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state"
)

// maxInstances is the maximum count in x-autoscale and deploy.replicas.
const maxInstances = 1000

// readAutoscale reads x-autoscale:
//
//	min: 2
//	max: 12
//	cpu:    {scale_out_above: 70%, scale_in_below: 30%}
//	memory: {scale_out_above: 80%, scale_in_below: 50%}
//	requests:  {per_instance: 50/s}
//	in_flight: {per_instance: 20}
//	latency:   {p95: 300ms}
//	metric:    {path: /metrics, name: queue_depth, per_instance: 100}
//	sample_every: 1s
//	warm_up: 10s
//	scale_out: {window: 2s, stabilization: 0s, cooldown: 10s, max_step: 100%}
//	scale_in:  {window: 30s, stabilization: 3m, cooldown: 1m, max_step: 1}
//	schedule: [{at: "0 8 * * 1-5", min: 6, timezone: Europe/Berlin}]
//	idle: 15m
//	park: 30m
//	spares: 2
//	unpark: {signal: SIGUSR1}
//
// All keys except min and max are optional; autoscale.Policy has the defaults.
// If neither park nor spares is set, parking is nil and no instance is parked.
func readAutoscale(r *report, p place, v *value) (out scaling) {
	before := len(r.errs)
	var policy autoscale.Policy
	var parking state.Parking
	var own *state.OwnMetric
	var idle time.Duration
	const sameForMemory = "the equivalent threshold for memory usage"
	usual := autoscale.Policy{}.WithDefaults()
	known := table{
		"min": {
			read: readBound(&policy.Min, 0), previews: true,
			doc: "minimum number of instances; with 0, an idle service sleeps",
		},
		"max": {read: readBound(&policy.Max, 1), previews: true, doc: "maximum number of instances"},
		"idle": {
			read: into(&idle, readDuration), previews: true,
			doc: "time without requests or work after which a service with `min: 0` sleeps (default 15m)",
		},
		"sample_every": {
			read: into(&policy.SampleEvery, readDuration), previews: true,
			doc:        fmt.Sprintf("sampling interval, at least 250ms (default %s)", usual.SampleEvery),
			kubernetes: "the interval is a setting of the cluster",
		},
		"warm_up": {
			read: into(&policy.WarmUp, readPause), previews: true,
			doc: fmt.Sprintf("time after startup during which an instance's usage does not "+
				"count as load (default %s)", usual.WarmUp),
			kubernetes: "the warm-up period is a setting of the cluster",
		},
		"scale_out": {read: readScaleOut(&policy.Out, usual.Out), previews: true},
		"scale_in":  {read: readScaleIn(&policy.In, usual.In), previews: true},
		"schedule": {
			read: readBounds(&policy.Schedule), previews: true,
			kubernetes: "an HPA has no schedule; KEDA's cron scaler has one",
		},
		"cpu": {
			previews: true,
			read: readBand(&policy.Bands[autoscale.CPU], "scale out when average CPU usage is above this percentage of the limit",
				"scale in when average CPU usage is below this percentage of the limit"),
		},
		"memory": {read: readBand(&policy.Bands[autoscale.Memory], sameForMemory, sameForMemory), previews: true},
		"requests": {
			previews: true,
			read: readRequestThreshold(table{
				"per_instance": {
					read: upTo(&policy.Bands[autoscale.Requests], readPerSecond), previews: true,
					doc: "target requests per second per instance, such as `50/s`; requires `x-ingress`",
				},
			}),
		},
		"in_flight": {
			previews: true,
			read: readRequestThreshold(table{
				"per_instance": {
					read: upTo(&policy.Bands[autoscale.InFlight], readCount), previews: true,
					doc: "target number of in-flight requests per instance; " +
						"without `x-ingress`, open connections from other services",
				},
			}),
		},
		"latency": {
			previews: true,
			read: readRequestThreshold(table{
				"p50": {
					read: upTo(&policy.Bands[autoscale.LatencyP50], readSeconds), previews: true,
					doc: "objective for the median response time; missing it adds up to 40% more instances",
				},
				"p95": {
					read: upTo(&policy.Bands[autoscale.LatencyP95], readSeconds), previews: true,
					doc: "the same for the 95th percentile",
				},
				"p99": {
					read: upTo(&policy.Bands[autoscale.LatencyP99], readSeconds), previews: true,
					doc: "the same for the 99th percentile",
				},
			}),
		},
		"metric": {
			read: readOwnMetric(&own, &policy.Bands[autoscale.Own]), previews: true,
			kubernetes: "configure how the metric is read in Prometheus and its adapter",
		},
		"park": {
			read: into(&parking.For, readDuration), previews: true,
			doc: "how long a scaled-in instance stays paused so that it can resume immediately (default: none)",
		},
		"spares": {
			read: func(r *report, p place, v *value) { parking.Spares = int(readInt(r, p, v, 0, maxInstances)) }, previews: true,
			doc: "number of paused instances kept ready to serve (default 0)",
		},
		"unpark": {read: readUnpark(&parking.Unpark), previews: true},
	}
	rules{closed: true, known: known}.check(r, p, v)
	for _, name := range []string{"min", "max"} {
		if v.kind == mapKind && v.get(name) == nil {
			r.path(p.child(name), "missing", "min and max, the minimum and maximum number of instances")
		}
	}
	if v.get("unpark") != nil && parking.For == 0 && parking.Spares == 0 {
		r.path(p.child("unpark"), "no instance is ever parked", "park (how long instances stay parked) or spares")
	}
	if len(r.errs) == before && v.kind == mapKind {
		idle = checkIdle(r, p, v, &policy, idle)
	}
	policy.ExplicitCPU = v.get("cpu") != nil && policy.Automatic()
	full := policy.WithDefaults()
	if len(r.errs) > before || !r.policy(p, full.Validate()) {
		return scaling{}
	}
	out = scaling{policy: &full, own: own, idle: idle}
	if parking.For > 0 || parking.Spares > 0 {
		out.parking = &parking
	}
	return out
}

// scaling is the parsed x-autoscale. It is empty if policy is nil.
type scaling struct {
	policy  *autoscale.Policy
	parking *state.Parking
	own     *state.OwnMetric
	idle    time.Duration
}

// readBound reads an instance count.
func readBound(into *int, least int64) shape {
	return func(r *report, p place, v *value) { *into = int(readInt(r, p, v, least, maxInstances)) }
}

// Bounds of the polling interval of a custom metric.
const (
	leastOwnEvery = time.Second
	mostOwnEvery  = time.Minute
)

// readOwnMetric reads the source of a custom application metric and its
// per-instance threshold.
func readOwnMetric(at **state.OwnMetric, band *autoscale.Band) shape {
	return func(r *report, p place, v *value) {
		before := len(r.errs)
		var m state.OwnMetric
		rules{closed: true, known: table{
			"path": {
				read: into(&m.Path, readPath("/metrics")), previews: true,
				doc: "path of each instance's Prometheus metrics, such as `/metrics`",
			},
			"port": {read: into(&m.Port, readPort), previews: true, doc: "metrics port (default: the `x-ingress` port)"},
			"name": {
				read: into(&m.Name, readSeriesName), previews: true,
				doc: "metric name; for a counter, its per-second rate is used",
			},
			"labels": {read: readHealthHeaders(&m.Labels), previews: true, doc: "labels to match; matching series are summed"},
			"command": {
				read: into(&m.Command, readShell), previews: true,
				doc: "command that prints the value for the entire service; it runs in one instance on each host",
			},
			"in": {
				read: into(&m.In, readText), previews: true,
				doc: "another service in which `command` runs, so that the metric can wake a sleeping worker",
			},
			"shared": {
				read: into(&m.Shared, readBool), previews: true,
				doc: "every instance reports the same value, such as the length of a shared queue " +
					"(default false: the values are summed)",
			},
			"every": {
				read: into(&m.Every, readOwnEvery), previews: true,
				doc: "polling interval (default 5s, or 15s with `command`)",
			},
			"per_instance": {read: upTo(band, readAmount), previews: true, doc: "target value per instance"},
		}}.check(r, p, v)
		if v.kind != mapKind || len(r.errs) > before {
			return
		}
		hasHTTPKeys := m.Port > 0 || m.Name != "" || len(m.Labels) > 0 || m.Shared
		switch {
		case v.get("per_instance") == nil:
			r.path(p.child("per_instance"), "missing", "the target value per instance")
		case (m.Path == "") == (len(m.Command) == 0):
			r.path(p, "the metric has no source", "either path and name, or command")
		case m.Path != "" && m.In != "":
			r.path(p.child("in"), "requires command", "command instead of path, or no in")
		case m.Path != "" && m.Name == "":
			r.path(p.child("name"), "missing", "the name of the metric at "+m.Path)
		case m.Path == "" && hasHTTPKeys:
			r.path(p, "port, name, labels and shared require path", "only command, in, every and per_instance")
		}
		m.Shared = m.Shared || len(m.Command) > 0
		*at = &m
	}
}

// readBounds reads scheduled min and max bounds.
func readBounds(into *[]autoscale.Scheduled) shape {
	const want = `a cron expression such as "0 8 * * 1-5", or @daily`
	return each(func(r *report, p place, v *value) {
		var s autoscale.Scheduled
		rules{closed: true, known: table{
			"at": {
				previews: true,
				doc: "cron expression (not `@every`) for when this entry's `min` and `max` take effect; " +
					"they apply until another entry starts",
				read: func(r *report, p place, field *value) {
					str(r, p, field)
					s.At = readSchedule(r, p, field, zoneOf(v))
					if strings.HasPrefix(strings.TrimSpace(s.At), "@every") {
						r.at(p, field, field.written()+" does not specify a time of day", want)
					}
				},
			},
			"timezone": {
				read: func(r *report, p place, v *value) { s.Timezone = readTimezone(r, p, v) }, previews: true,
				doc: "time zone of the cron expression (default UTC)",
			},
			"min": {
				read: readBound(&s.Min, 0), previews: true,
				doc: "minimum number of instances while this entry applies, within `min` and `max` of `x-autoscale`",
			},
			"max": {read: readBound(&s.Max, 1), previews: true, doc: "maximum number of instances while this entry applies"},
		}}.check(r, p, v)
		if v.kind == mapKind && v.get("at") == nil {
			r.path(p.child("at"), "missing", want)
		}
		*into = append(*into, s)
	})
}

// readUnpark reads the unpark hook, which must have exactly one action.
func readUnpark(w *state.Wake) shape {
	return func(r *report, p place, v *value) {
		rules{closed: true, known: table{
			"signal": {
				read: into(&w.Signal, readSignal), previews: true,
				doc: "signal sent to a parked instance when it resumes, before its health check",
			},
			"exec": {read: into(&w.Exec, readStrings), previews: true, doc: "command run in a parked instance when it resumes"},
			"http": {
				read: into(&w.HTTP, readPath("/unpark")), previews: true,
				doc: "path requested with GET on the `x-ingress` port when a parked instance resumes",
			},
		}}.check(r, p, v)
		if v.kind == mapKind && len(v.names) != 1 {
			r.path(p, strconv.Itoa(len(v.names))+" keys", "one of exec, http and signal")
		}
	}
}

var signalName = regexp.MustCompile(`^SIG[A-Z0-9+-]{2,10}$`)

func readSignal(r *report, p place, v *value) string {
	const want = "a signal such as SIGUSR1"
	if isScalar(r, p, v, want) && !signalName.MatchString(v.text) {
		r.at(p, v, v.written(), want)
	}
	return v.text
}

var seriesName = regexp.MustCompile(`^[a-zA-Z_:][a-zA-Z0-9_:]*$`)

func readSeriesName(r *report, p place, v *value) string {
	const want = "the name of a metric such as queue_depth"
	if isScalar(r, p, v, want) && !seriesName.MatchString(v.text) {
		r.at(p, v, v.written(), want)
	}
	return v.text
}

// readShell reads a list of arguments or a shell command line.
func readShell(r *report, p place, v *value) []string {
	if v.kind == scalarKind {
		return []string{"/bin/sh", "-c", readText(r, p, v)}
	}
	return readStrings(r, p, v)
}

func readOwnEvery(r *report, p place, v *value) time.Duration {
	before := len(r.errs)
	d := readDuration(r, p, v)
	if len(r.errs) == before && (d < leastOwnEvery || d > mostOwnEvery) {
		r.at(p, v, v.written(), "a duration from 1s to 1m")
	}
	return d
}

// readAmount reads a threshold in the metric's own unit.
func readAmount(r *report, p place, v *value) float64 {
	const want = "a number above 0 such as 100 or 0.5"
	if !isScalar(r, p, v, want) {
		return 0
	}
	x, err := strconv.ParseFloat(v.text, 64)
	if err != nil || !(x > 0 && x <= maxMetricThreshold) {
		r.at(p, v, v.written(), want)
		return 0
	}
	return x
}

// maxMetricThreshold is the maximum threshold, larger than the byte size of any queue.
const maxMetricThreshold = 1e15

// readPath returns a reader of a URL path, whose error suggests the example.
func readPath(example string) func(*report, place, *value) string {
	want := "a path such as " + example
	return func(r *report, p place, v *value) string {
		if isScalar(r, p, v, want) && !strings.HasPrefix(v.text, "/") {
			r.at(p, v, v.written(), want)
		}
		return v.text
	}
}

// into returns a shape that stores the result of read in *at.
func into[T any](at *T, read func(*report, place, *value) T) shape {
	return func(r *report, p place, v *value) { *at = read(r, p, v) }
}

func readBand(band *autoscale.Band, aboveDoc, belowDoc string) shape {
	return func(r *report, p place, v *value) {
		rules{closed: true, known: table{
			"scale_out_above": {read: into(&band.Above, readPercent), previews: true, doc: aboveDoc},
			"scale_in_below":  {read: into(&band.Below, readPercent), previews: true, doc: belowDoc},
		}}.check(r, p, v)
		for _, name := range []string{"scale_out_above", "scale_in_below"} {
			if v.kind == mapKind && v.get(name) == nil {
				r.path(p.child(name), "missing", "both scale_out_above and scale_in_below")
			}
		}
	}
}

// readRequestThreshold reads a per-instance threshold for a request metric.
func readRequestThreshold(known table) shape {
	return func(r *report, p place, v *value) {
		rules{closed: true, known: known}.check(r, p, v)
		if v.kind == mapKind && len(v.names) == 0 {
			r.path(p, "has no threshold", "one of "+strings.Join(slices.Sorted(maps.Keys(known)), ", "))
		}
	}
}

func upTo(band *autoscale.Band, read func(*report, place, *value) float64) shape {
	return func(r *report, p place, v *value) {
		if most := read(r, p, v); most > 0 {
			*band = autoscale.UpTo(most)
		}
	}
}

// readPerSecond reads a request rate such as 50/s.
func readPerSecond(r *report, p place, v *value) float64 {
	const want = "a number of requests per second such as 50/s"
	if !isScalar(r, p, v, want) {
		return 0
	}
	text, ok := strings.CutSuffix(v.text, "/s")
	text = strings.TrimSuffix(text, "r")
	n, err := strconv.ParseFloat(text, 64)
	if !ok || err != nil || !(n > 0 && n <= maxRequestThreshold) {
		r.at(p, v, v.written(), want)
		return 0
	}
	return n
}

// maxRequestThreshold is the maximum per-instance request threshold.
const maxRequestThreshold = 1_000_000

func readCount(r *report, p place, v *value) float64 {
	return float64(readInt(r, p, v, 1, maxRequestThreshold))
}

func readSeconds(r *report, p place, v *value) float64 {
	before := len(r.errs)
	d := readDuration(r, p, v)
	if len(r.errs) == before && (d < time.Millisecond || d > time.Hour) {
		r.at(p, v, v.written(), "a duration from 1ms to 1h")
		return 0
	}
	return d.Seconds()
}

func readScaleOut(pace *autoscale.Pace, usual autoscale.Pace) shape {
	return rules{closed: true, known: table{
		"window": {
			read: into(&pace.Window, readDuration), previews: true,
			doc: "period over which samples are averaged (default: two samples, at least 500ms)",
		},
		"stabilization": {
			read: into(&pace.Stabilization, readPause), previews: true,
			doc: "how long the load must call for more instances (default: none)",
		},
		"cooldown": {
			read: into(&pace.Cooldown, readPause), previews: true,
			doc: fmt.Sprintf("minimum time after the previous scale-out (default %s)", usual.Cooldown),
		},
		"max_step": {
			read: into(&pace.MaxStep, readStep), previews: true,
			doc: fmt.Sprintf("maximum instances added per step (default: %d or the current count, whichever is larger; "+
				"no limit if the request rate determines the count)", usual.MaxStep.Count),
		},
	}}.check
}

func readScaleIn(pace *autoscale.Pace, usual autoscale.Pace) shape {
	return rules{closed: true, known: table{
		"window": {
			read: into(&pace.Window, readDuration), previews: true,
			doc: fmt.Sprintf("period over which samples are averaged (default %s)", usual.Window),
		},
		"stabilization": {
			read: into(&pace.Stabilization, readPause), previews: true,
			doc: fmt.Sprintf("how long the load must call for fewer instances "+
				"(default %s, less for services that start quickly)", usual.Stabilization),
		},
		"cooldown": {
			read: into(&pace.Cooldown, readPause), previews: true,
			doc: fmt.Sprintf("minimum time after any scaling change (default %s; shorter for services that start quickly, "+
				"longer when removing a small fraction of the instances)", usual.Cooldown),
		},
		"max_step": {
			read: into(&pace.MaxStep, readStep), previews: true,
			doc: fmt.Sprintf("maximum instances removed per step (default: %d or %.0f%%, whichever is larger; "+
				"more for services that start quickly)", usual.MaxStep.Count, 100*usual.MaxStep.Fraction),
		},
	}}.check
}

// readStep reads a number or a percentage of instances.
func readStep(r *report, p place, v *value) autoscale.Step {
	if v.kind != scalarKind {
		r.wrongKind(p, v, "a number of instances such as 4, or a percentage such as 50%")
		return autoscale.Step{}
	}
	if strings.HasSuffix(v.text, "%") {
		return autoscale.Step{Fraction: readPercent(r, p, v)}
	}
	return autoscale.Step{Count: int(readInt(r, p, v, 1, maxInstances))}
}

// readPause reads a duration for which 0s means autoscale.None.
func readPause(r *report, p place, v *value) time.Duration {
	before := len(r.errs)
	d := readDuration(r, p, v)
	if d == 0 && len(r.errs) == before {
		return autoscale.None
	}
	return d
}
