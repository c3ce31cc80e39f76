package capacity

import (
	"errors"
	"math"
	"slices"
	"time"

	"github.com/supervisord/supervisord/autoscale"
)

// Moment is a service's load during one recorded step. Unknown values are NaN.
type Moment struct {
	// CPU is the work in units of fully used instances: four instances at 50%
	// make 2.
	CPU float64
	// Memory is the mean fraction of the limit in use.
	Memory float64
	// Requests is the number of requests served per second.
	Requests float64
	// Instances is the number of ready instances.
	Instances float64
}

// Load is a service's load over time, in steps of equal length.
type Load struct {
	Step    time.Duration
	Moments []Moment
	// Latency is the response time without queuing, in seconds.
	Latency float64
	// TimeToServe is the time a new instance needs to take on its part of the
	// load, unless a parked instance is available.
	TimeToServe time.Duration
	Parking     autoscale.Parking
	// Percentiles holds the recorded response times, if any.
	Percentiles []Percentile
	// FullAt is the usage in cores at which requests queue, if that is below the
	// CPU limit. It is 0 otherwise.
	FullAt float64
}

// ErrNothingRecorded means that there is no load to simulate a policy with.
var ErrNothingRecorded = errors.New("no load is recorded")

// Span returns the total duration of the steps that have data.
func (l Load) Span() (known time.Duration) {
	for _, m := range l.Moments {
		if !math.IsNaN(m.CPU) {
			known += l.Step
		}
	}
	return known
}

// known returns the load without the steps that have no data, so that they
// count as neither hours nor work.
func (l Load) known() Load {
	l.Moments = slices.DeleteFunc(slices.Clone(l.Moments), func(m Moment) bool { return math.IsNaN(m.CPU) })
	return l
}

// busiestDay returns the 24 hours of the load with the most work.
func (l Load) busiestDay() Load {
	l = l.known()
	day := int(24 * time.Hour / max(l.Step, time.Second))
	if len(l.Moments) <= day {
		return l
	}
	sum := 0.
	most := 0.
	begin := 0
	for n, m := range l.Moments {
		if sum += m.CPU; n >= day {
			sum -= l.Moments[n-day].CPU
		}
		if n >= day-1 && sum > most {
			most = sum
			begin = n - day + 1
		}
	}
	l.Moments = l.Moments[begin : begin+day]
	return l
}

// Cost returns the CPU cost of one request per second, in fully used instances,
// or 0 if there are no requests.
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

// WithRequests returns the load for the request rates in perSecond, which has
// one value per second, given that a fully used instance serves perInstance
// requests per second.
func (l Load) WithRequests(perSecond []float64, perInstance float64) Load {
	out := Load{Step: time.Second, Latency: l.Latency, TimeToServe: l.TimeToServe, Parking: l.Parking}
	memory := l.memory()
	for _, requests := range perSecond {
		out.Moments = append(out.Moments, Moment{CPU: requests / perInstance, Memory: memory, Requests: requests, Instances: math.NaN()})
	}
	return out
}

// memory returns the mean memory usage over the entire load, or 0 if it is
// unknown.
func (l Load) memory() float64 {
	sum := 0.
	n := 0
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

// Sized returns the load for instances whose limits are multiplied by cpu and
// memory. Doubling the CPU limit halves the CPU load.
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

// at returns the load at the given second, interpolated between steps so that
// it does not jump. Unknown values are taken from last.
func (l Load) at(second int, last Moment) Moment {
	step := max(1, int(l.Step/time.Second))
	n := second / step
	m := l.Moments[n]
	if n+1 < len(l.Moments) && step > 1 {
		next := l.Moments[n+1]
		part := float64(second%step) / float64(step)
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
