package history

import (
	"math"
	"sync"
	"time"

	"github.com/supervisord/supervisord/autoscale"
)

// Store holds the in-memory history of one host's instances and services. It is
// safe for concurrent use.
//
// Its size is bounded by the live subjects: an instance or service without new
// data for an hour is dropped.
type Store struct {
	mu        sync.RWMutex
	instances map[string]*Ring
	services  map[string]*frames
	swept     time.Time
}

// New returns an empty Store.
func New() *Store {
	return &Store{instances: map[string]*Ring{}, services: map[string]*frames{}}
}

// sweepEvery is the interval at which Record drops entries that have had no
// data for an hour.
const sweepEvery = time.Minute

// Record stores one round of samples, all with the time now.
func (s *Store) Record(now time.Time, samples []autoscale.Sample) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range samples {
		r := s.instances[samples[i].Instance]
		if r == nil {
			r = new(Ring)
			s.instances[samples[i].Instance] = r
		}
		r.Add(now, samples[i].Use[autoscale.CPU], samples[i].Use[autoscale.Memory])
	}
	if since := now.Sub(s.swept); since >= sweepEvery || since < 0 {
		s.sweep(now)
	}
}

func (s *Store) sweep(now time.Time) {
	s.swept = now
	oldest := now.Add(-Seconds * time.Second)
	for id, r := range s.instances {
		if r.Last().Before(oldest) {
			delete(s.instances, id)
		}
	}
	for name, f := range s.services {
		if n := len(f.list); n > 0 && f.list[n-1].At.Before(oldest) {
			delete(s.services, name)
		}
	}
}

// RecordFrame stores a service's newest frame. Values are rounded to four
// significant digits, which exceeds the measurement accuracy, and the time to
// milliseconds. Decisions use the rounded frames, so that their input can be
// recorded compactly.
func (s *Store) RecordFrame(service string, frame autoscale.Frame) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.service(service).add(rounded(frame))
}

func rounded(f autoscale.Frame) autoscale.Frame {
	f.At = f.At.Truncate(time.Millisecond)
	for m := range f.Use {
		f.Use[m] = roundToFourDigits(f.Use[m])
	}
	for _, x := range []*float64{&f.Throttled, &f.Served, &f.ServedEach, &f.OwnCPU} {
		*x = roundToFourDigits(*x)
	}
	return f
}

// roundToFourDigits rounds x to four significant digits.
func roundToFourDigits(x float64) float64 {
	if x == 0 || math.IsInf(x, 0) || math.IsNaN(x) {
		return x
	}
	// Dividing by an integral power of ten yields the float closest to the
	// decimal.
	if exponent := 3 - int(math.Floor(math.Log10(math.Abs(x)))); exponent >= 0 {
		scale := math.Pow10(exponent)
		return math.Round(x*scale) / scale
	}
	return math.Round(x)
}

// Keep sets how far back a service's frames are retained, normally a policy's
// Span. The default and the maximum is autoscale.MaxFrames frames.
func (s *Store) Keep(service string, span time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.service(service).span = span
}

func (s *Store) service(name string) *frames {
	f := s.services[name]
	if f == nil {
		f = &frames{}
		s.services[name] = f
	}
	return f
}

// Frames returns at most autoscale.MaxFrames frames of a service, oldest first.
// The slice is never written again. The caller may retain it but must not
// modify it.
func (s *Store) Frames(service string) []autoscale.Frame {
	s.mu.RLock()
	defer s.mu.RUnlock()
	f := s.services[service]
	if f == nil {
		return nil
	}
	return f.view()
}

// Points returns an instance's usage in the inclusive time range, oldest first,
// or nil for an unknown instance. The caller owns the slice.
func (s *Store) Points(instance string, from, to time.Time) []Point {
	s.mu.RLock()
	defer s.mu.RUnlock()
	r := s.instances[instance]
	if r == nil {
		return nil
	}
	return r.Points(from, to)
}

// Forget immediately drops the history of an instance, if there is any.
func (s *Store) Forget(instance string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.instances, instance)
}

// ForgetService immediately drops the frames of a service.
func (s *Store) ForgetService(service string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.services, service)
}
