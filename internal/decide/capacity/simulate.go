package capacity

import (
	"context"
	"math"
	"time"

	"github.com/supervisord/supervisord/autoscale"
)

// Outcome is the result of simulating a policy under a load.
type Outcome struct {
	// InstanceHours counts ready and starting instances.
	InstanceHours float64 `json:"instance_hours"`
	// ParkedHours counts paused instances, which hold memory but use no CPU.
	ParkedHours float64 `json:"parked_hours,omitzero"`
	// Late is the fraction of the work that waited longer than LateAfter.
	Late float64 `json:"late"`
	// Changes is the number of count changes. Least and Most are the minimum
	// and maximum instance counts.
	Changes int `json:"changes"`
	Least   int `json:"least"`
	Most    int `json:"most"`
}

// LateAfter is the queuing time after which a request counts as late.
const LateAfter = 500 * time.Millisecond

const (
	// clientTimeout is the client timeout in seconds.
	clientTimeout = 30.
	// defaultLatency is the response time in seconds assumed if none was
	// measured.
	defaultLatency = .05
	// defaultTimeToServe is assumed if no start was measured.
	defaultTimeToServe = 10 * time.Second
)

// Simulate runs a service through a load second by second, applying the
// policy's decisions. Work beyond the instances' capacity waits in a single
// queue. New instances serve after Load.TimeToServe, and parked instances in
// the next second.
//
// The simulation misses peaks shorter than a recorded step and load that a CPU
// limit hid during recording. Steps without data are skipped. Simulating a day
// takes seconds; canceling ctx stops it early.
func Simulate(ctx context.Context, p autoscale.Policy, l Load) Outcome {
	out, _ := simulate(ctx, p, l)
	return out
}

// SimulateCounts returns the instance count in each step of a simulated load, or 0 for a step without data.
func SimulateCounts(ctx context.Context, p autoscale.Policy, l Load) []int {
	_, means := simulate(ctx, p, l)
	counts := make([]int, len(l.Moments))
	for n, m := range l.Moments {
		if !math.IsNaN(m.CPU) {
			counts[n] = int(math.Round(means[0]))
			means = means[1:]
		}
	}
	return counts
}

// simulate is Simulate, and also returns the mean instance count in each step with data.
func simulate(ctx context.Context, p autoscale.Policy, l Load) (Outcome, []float64) {
	l = l.known()
	p.SampleEvery = time.Second
	s := service{policy: p, resolved: p.WithDefaults(), load: l, serves: l.TimeToServe}
	if s.serves <= 0 {
		s.serves = defaultTimeToServe
	}
	s.cost = l.Cost()
	s.latency = l.Latency
	if !(s.latency > 0) {
		s.latency = defaultLatency
	}
	step := max(1, int(l.Step/time.Second))
	seconds := len(l.Moments) * step
	if seconds == 0 {
		return Outcome{}, nil
	}
	counts := make([]float64, len(l.Moments))
	last := Moment{Memory: l.memory()}
	s.begin(l.at(0, last))
	for second := range seconds {
		if second%3600 == 0 && ctx.Err() != nil {
			break
		}
		last = l.at(second, last)
		s.second(second, last)
		counts[second/step] += float64(len(s.ready)+len(s.starting)) / float64(step)
	}
	s.out.InstanceHours /= 3600
	s.out.ParkedHours /= 3600
	if s.work > 0 {
		s.out.Late /= s.work
	}
	return s.out, counts
}

// service is a simulated service.
type service struct {
	policy, resolved autoscale.Policy
	load             Load
	serves           time.Duration
	cost, latency    float64

	// ready holds the second at which each instance began serving, oldest
	// first. starting holds the second at which each starting instance will
	// serve.
	ready, starting []int
	parked          parked
	// queue is the waiting work in instance-seconds.
	queue           float64
	frames          []autoscale.Frame
	retention       autoscale.Retention
	lastOut, lastIn time.Time
	work            float64
	out             Outcome
}

// epoch returns the start time of every simulation. Only time differences
// matter.
func epoch() time.Time { return time.Unix(0, 0).UTC() }

// begin starts with the recorded instance count or, failing that, the count
// that the load needs.
func (s *service) begin(m Moment) {
	n := int(math.Round(m.Instances))
	if math.IsNaN(m.Instances) || n < 1 {
		n = int(math.Ceil(m.CPU / .65))
	}
	n = min(max(n, s.policy.Min, 1), max(s.policy.Max, 1))
	for range n {
		s.ready = append(s.ready, -int(time.Hour/time.Second))
	}
	s.parked.keep(s.load.Parking, 0, 0, s.policy.Max-n)
	s.out.Least = n
	s.out.Most = n
}

func (s *service) second(now int, m Moment) {
	for len(s.starting) > 0 && s.starting[0] <= now {
		s.ready = append(s.ready, s.starting[0])
		s.starting = s.starting[1:]
	}
	n := float64(len(s.ready))
	work := m.CPU + s.queue
	served := min(work, n)
	s.queue = min(work-served, clientTimeout*n)
	wait := s.queue / n
	s.work += m.CPU
	if wait > LateAfter.Seconds() {
		s.out.Late += m.CPU
	}
	desired := len(s.ready) + len(s.starting)
	s.parked.keep(s.load.Parking, now, int(s.serves/time.Second), s.policy.Max-desired)
	s.out.InstanceHours += float64(desired)
	s.out.ParkedHours += float64(len(s.parked))

	at := epoch().Add(time.Duration(now+1) * time.Second)
	f := s.frame(at, now, served/n, wait, m)
	s.retention.Mark(s.policy, &f)
	s.remember(f)
	d := autoscale.Decide(s.load.Parking.Allow(autoscale.Input{
		Now: at, Policy: s.policy, Desired: desired, Ready: len(s.ready), Starting: len(s.starting),
		Frames: s.frames, LastOut: s.lastOut, LastIn: s.lastIn, TimeToServe: s.serves,
	}, s.parked.paused(now)))
	s.follow(d, now)
}

// frame returns the simulated measurements for one second.
func (s *service) frame(at time.Time, now int, use, wait float64, m Moment) autoscale.Frame {
	f := autoscale.Frame{At: at}
	for _, since := range s.ready {
		if now-since < int(s.resolved.WarmUp/time.Second) {
			f.Warming++
		}
	}
	f.Counted = len(s.ready) - f.Warming
	f.Use[autoscale.CPU], f.Use[autoscale.Memory] = use, m.Memory
	if use >= 1 {
		f.Throttled = 1
	}
	if m.Requests > 0 && s.cost > 0 {
		f.Use[autoscale.Requests] = m.CPU / s.cost
		f.Use[autoscale.InFlight] = m.Requests*s.latency + s.queue/s.cost
		for _, latency := range []autoscale.Metric{autoscale.LatencyP50, autoscale.LatencyP95, autoscale.LatencyP99} {
			f.Use[latency] = s.latency + wait
		}
	}
	return f
}

// remember stores f and trims the frames to those that the policy needs.
func (s *service) remember(f autoscale.Frame) {
	s.frames = append(s.frames, f)
	if span := int(s.policy.Span()/time.Second) + 2; len(s.frames) > 2*span {
		s.frames = append(s.frames[:0], s.frames[len(s.frames)-span:]...)
	}
}

func (s *service) follow(d autoscale.Decision, now int) {
	if !d.Changes() {
		return
	}
	s.out.Changes++
	for range d.To - d.From {
		if s.parked.take(now) {
			// A parked instance needs no warm-up.
			s.ready = append(s.ready, now+1-int(s.resolved.WarmUp/time.Second))
		} else {
			s.starting = append(s.starting, now+1+int(s.serves/time.Second))
		}
	}
	if d.To > d.From {
		s.lastOut = d.At
	} else {
		s.lastIn = d.At
	}
	for range d.From - d.To {
		// Remove the newest first: starting instances, then ready ones.
		if n := len(s.starting); n > 0 {
			s.starting = s.starting[:n-1]
		} else {
			s.ready = s.ready[:len(s.ready)-1]
			s.parked.add(s.load.Parking, now)
		}
	}
	s.out.Least, s.out.Most = min(s.out.Least, d.To), max(s.out.Most, d.To)
}
