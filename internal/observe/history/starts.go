package history

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/autoscale"
)

const (
	// startsKept is the number of recent starts considered per service. Older
	// starts may be of a different image.
	startsKept = 9
	// busy is the CPU usage at which an instance counts as still warming up, or
	// as so overloaded that its start has not yet helped enough.
	busy = 0.9
	// calmFor is how long usage must stay below busy, because samples are noisy
	// and warm-up comes in bursts.
	calmFor = 5 * time.Second
	// together is the maximum time between instances calming down for them to
	// count as busy for the same reason.
	together = 2 * time.Second
)

// Starts measures how long a service's instances take from placement until they
// carry their part of the load, that is, until they are ready and no longer
// saturate their CPU. Caches, pools and JIT compilers keep many instances busy
// long after the health check passes. If the warm instances are equally busy,
// the service is overloaded, and the start yields only a lower and an upper
// bound.
//
// Only starts observed from the beginning are counted. Starts is not safe for
// concurrent use.
type Starts struct {
	began time.Time
	// took maps service name to start durations, oldest first. watched is keyed
	// by instance ID.
	took    map[string][]time.Duration
	watched map[string]*start
	// overloaded maps service name to the last time a warm instance was busy.
	overloaded map[string]time.Time
}

type start struct {
	// calm is the time of the first sample in the current run of non-busy
	// samples.
	calm time.Time
	done bool
	// overloaded is set if warm instances were also busy until then.
	overloaded bool
}

// NewStarts returns a Starts that observes the starts after began.
func NewStarts(began time.Time) *Starts {
	return &Starts{began: began, took: map[string][]time.Duration{}, watched: map[string]*start{}, overloaded: map[string]time.Time{}}
}

// Observe records a sample of an instance, given the times at which it was
// placed and became ready. The start is complete at the beginning of the first
// sustained period with spare CPU.
func (s *Starts) Observe(service string, placed, ready time.Time, sample autoscale.Sample) {
	if sample.At.Before(ready) {
		return
	}
	w := s.watched[sample.Instance]
	if w == nil {
		w = &start{done: placed.Before(s.began)}
		s.watched[sample.Instance] = w
	}
	switch {
	case w.done && sample.Use[autoscale.CPU] >= busy:
		s.overloaded[service] = sample.At
	case w.done || !sample.At.After(w.calm):
	case sample.Use[autoscale.CPU] >= busy:
		w.calm = time.Time{}
	case w.calm.IsZero():
		w.calm, w.overloaded = sample.At, sample.At.Sub(s.overloaded[service]) <= together
	case sample.At.Sub(w.calm) >= calmFor:
		w.done = true
		took := max(0, w.calm.Sub(placed))
		if w.overloaded {
			took = min(took, max(ready.Sub(placed), s.TimeToServe(service)))
		}
		all := append(s.took[service], took)
		s.took[service] = all[max(0, len(all)-startsKept):]
	}
}

// Keep drops the instances that no longer exist.
func (s *Starts) Keep(exists func(instance string) bool) {
	for id := range s.watched {
		if !exists(id) {
			delete(s.watched, id)
		}
	}
}

// TimeToServe returns the median duration of a service's recent starts, or 0 if
// none was observed.
func (s *Starts) TimeToServe(service string) time.Duration {
	took := slices.Sorted(slices.Values(s.took[service]))
	if len(took) == 0 {
		return 0
	}
	return took[len(took)/2]
}

// ForgetService drops the starts of a service.
func (s *Starts) ForgetService(service string) {
	delete(s.took, service)
	delete(s.overloaded, service)
}
