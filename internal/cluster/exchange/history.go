package exchange

import (
	"encoding/json"
	"math"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// Figure is a number that may be unknown. Unknown is NaN, which is encoded as
// null in JSON.
type Figure float64

// Unknown returns the unknown Figure.
func Unknown() Figure { return Figure(math.NaN()) }

// Known reports whether f is a finite number.
func (f Figure) Known() bool { return !math.IsNaN(float64(f)) && !math.IsInf(float64(f), 0) }

// MarshalJSON encodes f with six significant digits, or as null.
func (f Figure) MarshalJSON() ([]byte, error) {
	if !f.Known() {
		return []byte("null"), nil
	}
	if f == 0 {
		return []byte("0"), nil
	}
	digits := math.Pow(10, 5-math.Floor(math.Log10(math.Abs(float64(f)))))
	rounded := math.Round(float64(f)*digits) / digits
	if math.IsNaN(rounded) || math.IsInf(rounded, 0) {
		rounded = float64(f)
	}
	return json.Marshal(rounded)
}

// UnmarshalJSON reads what MarshalJSON writes.
func (f *Figure) UnmarshalJSON(data []byte) error {
	*f = Unknown()
	if string(data) == "null" {
		return nil
	}
	return json.Unmarshal(data, (*float64)(f))
}

// Kinds of a Subject.
const (
	OfService  = "service"
	OfInstance = "instance"
	OfHost     = "host"
)

// Subject identifies a service, an instance or a host for which metrics are
// recorded.
type Subject struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
}

// Column is a metric that hosts record for a subject, as a mean over an
// interval. Values from several hosts are summed, except Ready and Wanted,
// which every host records for the entire cluster. Column names are sent
// between hosts and must never change.
type Column string

// The columns. CPU and Memory are sums over the Measured instances, or the
// host's usage if the subject is a host.
const (
	ColumnCPU      Column = "cpu"
	ColumnMemory   Column = "memory"
	ColumnDisk     Column = "disk"
	ColumnMeasured Column = "measured"
	ColumnRequests Column = "requests"
	ColumnErrors   Column = "errors"
	Column2xx      Column = "requests_2xx"
	Column3xx      Column = "requests_3xx"
	Column4xx      Column = "requests_4xx"
	Column5xx      Column = "requests_5xx"
	ColumnInFlight Column = "in_flight"
	ColumnQueued   Column = "queued"
	ColumnReady    Column = "ready"
	ColumnWanted   Column = "wanted"
	// A host's network columns are per second, and its pressure columns are
	// fractions of time.
	ColumnReceived       Column = "received"
	ColumnSent           Column = "sent"
	ColumnNetworkErrors  Column = "network_errors"
	ColumnCPUPressure    Column = "cpu_pressure"
	ColumnMemoryPressure Column = "memory_pressure"
	ColumnIOPressure     Column = "io_pressure"
)

// RecordedQuery requests a host's recorded data for some subjects, in equal
// steps starting at From.
type RecordedQuery struct {
	Subjects []Subject     `json:"subjects"`
	From     time.Time     `json:"from"`
	Step     time.Duration `json:"step"`
	Steps    int           `json:"steps"`
}

// To returns the end of the last step.
func (q RecordedQuery) To() time.Time { return q.From.Add(time.Duration(q.Steps) * q.Step) }

// Recorded is the data recorded by one or more hosts: one entry for each
// subject of the query, in query order, and all events in the time range.
type Recorded struct {
	Subjects []Recording   `json:"subjects"`
	Events   []state.Event `json:"events,omitempty"`
	// Missing maps each host whose data is missing to the reason.
	Missing map[string]string `json:"missing,omitempty"`
}

// Recording is the recorded data of one subject, by step.
type Recording struct {
	// Columns omits columns that have no known value.
	Columns map[Column][]Figure `json:"columns,omitempty"`
	// Buckets holds a latency histogram for each step, as in accesslog.Counts.
	// It is nil for steps without requests.
	Buckets [][]uint64 `json:"buckets,omitempty"`
	// Fine refines Buckets for each step. Earlier versions do not send it.
	Fine []accesslog.Fine `json:"fine,omitempty"`
}

// Latency returns the latency histogram of a step, which is empty if the step is unknown.
func (r Recording) Latency(step int) (c accesslog.Counts) {
	if step < len(r.Buckets) {
		c.Buckets = r.Buckets[step]
	}
	if step < len(r.Fine) {
		c.Fine = r.Fine[step]
	}
	return c
}

// DecidedQuery requests the recorded decisions for a service in a time range
// that includes both ends.
type DecidedQuery struct {
	Service string    `json:"service"`
	From    time.Time `json:"from"`
	To      time.Time `json:"to"`
}

// Decided is the scaling decision for a service at some time, with its policy.
type Decided struct {
	Decision autoscale.Decision `json:"decision"`
	Policy   autoscale.Policy   `json:"policy"`
	// Turns lists what would have changed the decision.
	Turns []capacity.Turn `json:"turns,omitempty"`
}

// Replayed is the result of replaying recorded decisions.
type Replayed struct {
	// Decisions counts the replayed decisions, and Changes counts those that
	// changed the instance count.
	Decisions int `json:"decisions"`
	Changes   int `json:"changes"`
	// Different counts the decisions whose result differed, and First is the
	// first of them.
	Different int         `json:"different"`
	First     *Difference `json:"first,omitempty"`
	// OtherVersion counts the decisions that another version of the algorithm
	// made. They are included in Decisions, but not recomputed.
	OtherVersion int `json:"other_version,omitzero"`
	// Oldest and Newest are the times of the first and last decision.
	Oldest time.Time `json:"oldest,omitzero"`
	Newest time.Time `json:"newest,omitzero"`
	// Missing maps each host whose data is missing to the reason.
	Missing map[string]string `json:"missing,omitempty"`
}

// Difference is a decision whose result differed on replay.
type Difference struct {
	Recorded autoscale.Decision `json:"recorded"`
	Now      autoscale.Decision `json:"now"`
}
