package exchange

import (
	"encoding/json"
	"math"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/supervisor/capacity"
	"github.com/supervisord/supervisord/supervisor/state"
)

// Figure is a number that may be unknown: NaN, which is null in JSON.
type Figure float64

// Unknown is the Figure of which nothing is known.
func Unknown() Figure { return Figure(math.NaN()) }

// Known says whether there is a number.
func (f Figure) Known() bool { return !math.IsNaN(float64(f)) && !math.IsInf(float64(f), 0) }

// MarshalJSON writes the number with six digits, or null.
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

// Subject is what figures are recorded of: a service, an instance or a host, by
// name.
type Subject struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
}

// Column is a figure that hosts record of a subject, as a mean over an interval.
// Those of several hosts are added up, except Ready and Wanted, which every host
// knows of the whole cluster. A name never changes: it is used between hosts.
type Column string

// The columns. CPU and Memory are sums over the Measured instances, and the use of
// a host where it is the subject.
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
	// Those of a host's network are per second, those of its pressure shares of time.
	ColumnReceived       Column = "received"
	ColumnSent           Column = "sent"
	ColumnNetworkErrors  Column = "network_errors"
	ColumnCPUPressure    Column = "cpu_pressure"
	ColumnMemoryPressure Column = "memory_pressure"
	ColumnIOPressure     Column = "io_pressure"
)

// RecordedQuery asks a host for what it has recorded of subjects from a time on, in
// a number of equal steps.
type RecordedQuery struct {
	Subjects []Subject     `json:"subjects"`
	From     time.Time     `json:"from"`
	Step     time.Duration `json:"step"`
	Steps    int           `json:"steps"`
}

// To is the end of the last step.
func (q RecordedQuery) To() time.Time { return q.From.Add(time.Duration(q.Steps) * q.Step) }

// Recorded is what a host, or several, have recorded: one entry for each subject of
// the query, in its order, and all events between its times.
type Recorded struct {
	Subjects []Recording   `json:"subjects"`
	Events   []state.Event `json:"events,omitempty"`
	// Missing says by host why its share is not in here.
	Missing map[string]string `json:"missing,omitempty"`
}

// Recording has what was recorded of one subject, by step.
type Recording struct {
	// Columns without a known figure are absent.
	Columns map[Column][]Figure `json:"columns,omitempty"`
	// Buckets count requests by the time they took, as accesslog.Counts does; nil
	// in steps without any.
	Buckets [][]uint64 `json:"buckets,omitempty"`
}

// DecidedQuery asks for recorded decisions about a service between two times, both
// inclusive.
type DecidedQuery struct {
	Service string    `json:"service"`
	From    time.Time `json:"from"`
	To      time.Time `json:"to"`
}

// Decided is what a service's count was decided from at a moment.
type Decided struct {
	Decision autoscale.Decision `json:"decision"`
	Policy   autoscale.Policy   `json:"policy"`
	// Turns say what would have changed the decision.
	Turns []capacity.Turn `json:"turns,omitempty"`
}

// Replayed is the result of making recorded decisions again.
type Replayed struct {
	// Decisions were made again, Changes of them changed the count.
	Decisions int `json:"decisions"`
	Changes   int `json:"changes"`
	// Different had another result. First is the first of them.
	Different int         `json:"different"`
	First     *Difference `json:"first,omitempty"`
	// Oldest and Newest are when the first and the last one was made.
	Oldest time.Time `json:"oldest,omitzero"`
	Newest time.Time `json:"newest,omitzero"`
	// Missing says by host why its share is not in here.
	Missing map[string]string `json:"missing,omitempty"`
}

// Difference is a decision that came out differently when it was made again.
type Difference struct {
	Recorded autoscale.Decision `json:"recorded"`
	Now      autoscale.Decision `json:"now"`
}
