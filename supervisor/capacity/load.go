package capacity

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/supervisord/supervisord/autoscale"
)

// Moment is what a service did in one step of a record; what is not known is NaN.
type Moment struct {
	// CPU is the work in instances at full use: four instances at 50 % carry 2.
	CPU float64
	// Memory is the mean share of the limit in use.
	Memory float64
	// Requests are those answered in a second.
	Requests float64
	// Instances were ready.
	Instances float64
}

// Load is what a service had to carry, in steps of one length.
type Load struct {
	Step    time.Duration
	Moments []Moment
	// Latency is how long an answer takes in seconds while nothing waits.
	Latency float64
	// TimeToServe is how long a new instance takes to carry its share, unless Parking has one.
	TimeToServe time.Duration
	Parking     autoscale.Parking
}

// ErrNothingRecorded: there is no load to try a policy on.
var ErrNothingRecorded = errors.New("no load is recorded")

// Span is the time that something is known of.
func (l Load) Span() (known time.Duration) {
	for _, m := range l.Moments {
		if !math.IsNaN(m.CPU) {
			known += l.Step
		}
	}
	return known
}

// known is the load without the steps that nothing is known of, so that they count
// neither as hours nor as work.
func (l Load) known() Load {
	l.Moments = slices.DeleteFunc(slices.Clone(l.Moments), func(m Moment) bool { return math.IsNaN(m.CPU) })
	return l
}

// busiestDay is the part of the record with the most work in 24 hours.
func (l Load) busiestDay() Load {
	l = l.known()
	day := int(24 * time.Hour / max(l.Step, time.Second))
	if len(l.Moments) <= day {
		return l
	}
	sum, most, begin := 0., 0., 0
	for n, m := range l.Moments {
		if sum += m.CPU; n >= day {
			sum -= l.Moments[n-day].CPU
		}
		if n >= day-1 && sum > most {
			most, begin = sum, n-day+1
		}
	}
	l.Moments = l.Moments[begin : begin+day]
	return l
}

// Cost is the CPU that a request takes, in instances at full use for one request a
// second; 0 where there are no requests.
func (l Load) Cost() float64 {
	var cpu, requests float64
	for _, m := range l.Moments {
		if !math.IsNaN(m.CPU) && m.Requests > 0 {
			cpu += m.CPU
			requests += m.Requests
		}
	}
	if requests == 0 {
		return 0
	}
	return cpu / requests
}

// WithRequests is the load that other requests would have been, one figure a second
// each, for instances that answer so many at full use.
func (l Load) WithRequests(perSecond []float64, perInstance float64) Load {
	out := Load{Step: time.Second, Latency: l.Latency, TimeToServe: l.TimeToServe, Parking: l.Parking}
	memory := l.memory()
	for _, requests := range perSecond {
		out.Moments = append(out.Moments, Moment{CPU: requests / perInstance, Memory: memory, Requests: requests, Instances: math.NaN()})
	}
	return out
}

// memory is the mean of the whole record; 0 where it is not known.
func (l Load) memory() float64 {
	sum, n := 0., 0
	for _, m := range l.Moments {
		if !math.IsNaN(m.Memory) {
			sum += m.Memory
			n++
		}
	}
	if n == 0 {
		return 0
	}
	return sum / float64(n)
}

// Sized is the load for instances of another size: twice the CPU limit halves it.
func (l Load) Sized(cpu, memory float64) Load {
	moments := make([]Moment, len(l.Moments))
	for n, m := range l.Moments {
		m.CPU /= cpu
		m.Memory = min(1, m.Memory/memory)
		moments[n] = m
	}
	l.Moments = moments
	return l
}

// at is the moment that a second is in, on the way to the next one: the load does not
// jump from step to step. A figure that is not known is as it was before.
func (l Load) at(second int, last Moment) Moment {
	step := max(1, int(l.Step/time.Second))
	n := second / step
	m := l.Moments[n]
	if n+1 < len(l.Moments) && step > 1 {
		next, part := l.Moments[n+1], float64(second%step)/float64(step)
		m.CPU += (next.CPU - m.CPU) * part
		m.Requests += (next.Requests - m.Requests) * part
	}
	if math.IsNaN(m.Requests) {
		m.Requests = last.Requests
	}
	if math.IsNaN(m.Memory) {
		m.Memory = last.Memory
	}
	return m
}
