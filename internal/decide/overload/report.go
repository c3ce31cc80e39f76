package overload

import (
	"fmt"
	"math"
)

// Report is what one host's nginx has counted for a site since its previous report.
// lbconfig/templates/overload.lua writes it.
type Report struct {
	// Seconds is the time since the previous report.
	Seconds float64 `json:"seconds"`
	// Instances is the number of instances that get requests.
	Instances float64 `json:"instances"`
	// LimitsAll and LimitsHeavy are set if nginx has such a limit, perhaps from another daemon.
	LimitsAll   bool `json:"limits_all"`
	LimitsHeavy bool `json:"limits_heavy"`
	// Heavy counts the requests of the clients and routes whose share of the traffic has grown.
	Heavy  Counts `json:"heavy"`
	Others Counts `json:"others"`
}

// Counts describes one kind of request.
type Counts struct {
	// Open and Held are the requests that are now in the instances, and those that wait in nginx.
	Open float64 `json:"open"`
	Held float64 `json:"held"`

	Arrived  float64 `json:"arrived"`
	Answered float64 `json:"answered"`
	// Left counts the clients that gave up on an instance, and Dropped those that gave up in nginx.
	// Patience sums the seconds that both had waited.
	Left     float64 `json:"left"`
	Dropped  float64 `json:"dropped"`
	Patience float64 `json:"patience"`
	// Timely and Late count the requests that met and missed their route's goal. A request is late before it ends.
	Timely float64 `json:"timely"`
	Late   float64 `json:"late"`
	// Timed counts the ended requests whose route has a usual latency. Took sums their seconds in an instance,
	// and Usual those latencies.
	Timed float64 `json:"timed"`
	Took  float64 `json:"took"`
	Usual float64 `json:"usual"`
}

// plus returns c with a multiple of other added.
func (c Counts) plus(other Counts, factor float64) Counts {
	theirs := other.fields()
	for n, field := range c.fields() {
		*field += factor * *theirs[n]
	}
	return c
}

func (c *Counts) fields() [12]*float64 {
	return [...]*float64{
		&c.Open, &c.Held, &c.Arrived, &c.Answered, &c.Left, &c.Dropped, &c.Patience, &c.Timely, &c.Late, &c.Timed, &c.Took, &c.Usual,
	}
}

func (c Counts) demand() float64 { return c.Open + c.Held }

func (r Report) all() Counts { return r.Heavy.plus(r.Others, 1) }

// Validate rejects a report that nginx cannot have written.
func (r Report) Validate() error {
	heavy, others := r.Heavy.fields(), r.Others.fields()
	for _, values := range [][]*float64{{&r.Seconds, &r.Instances}, heavy[:], others[:]} {
		for _, value := range values {
			if !(*value >= 0 && *value < 1e15) {
				return fmt.Errorf("%g is not a count", *value)
			}
		}
	}
	return nil
}

// Limits is what one host's nginx enforces for a site. Zero means no limit.
type Limits struct {
	// All and Heavy are the numbers of requests that the host may have in the instances.
	All   float64 `json:"all"`
	Heavy float64 `json:"heavy"`
	// Patience is set once most clients give up after that many seconds, and while added instances catch up.
	// The newest request then goes first, except for those that have waited longer.
	Patience float64 `json:"patience"`
	// Trial exempts those more patient requests from All, which has not proved to help.
	Trial bool `json:"trial"`
	// Troubled makes nginx report often, and keeps it from taking the current traffic and latency as usual.
	Troubled bool `json:"troubled"`
}

// String returns the form that lbconfig/templates/gauge.lua reads.
func (l Limits) String() string {
	return fmt.Sprintf("all=%.0f heavy=%.0f patience=%.2f trial=%t troubled=%t", math.Ceil(l.All), math.Ceil(l.Heavy), l.Patience, l.Trial, l.Troubled)
}
