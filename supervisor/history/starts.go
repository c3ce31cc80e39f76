package history

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/autoscale"
)

const (
	// startsKept is how many starts of a service count; older ones may be of
	// another image.
	startsKept = 9
	// busy is the CPU use of an instance that still warms up, or that is
	// needed so badly that its start has not helped enough yet.
	busy = 0.9
	// calmFor is how long its use must stay below that: measurements are noisy,
	// and warming up comes in bursts.
	calmFor = 5 * time.Second
	// together is how far apart instances may calm down that were busy for the same reason.
	together = 2 * time.Second
)

// Starts measures how long the instances of a service take from being placed
// until they carry their share: until they are ready and no longer use all of
// their CPU. Caches, pools and compilers keep many of them busy well after the
// health check has passed. Where the warm instances are just as busy, the service is
// overloaded, and such a start only shows the least and the most that it can have taken.
//
// Only starts that were watched from their beginning count. It is not safe for
// concurrent use.
type Starts struct {
	began time.Time
	// took is by service, the latest last; watched by instance.
	took    map[string][]time.Duration
	watched map[string]*start
	// overloaded is by service when a warm instance was last busy.
	overloaded map[string]time.Time
}

type start struct {
	// calm is the first of the latest samples in a row that were not busy.
	calm time.Time
	done bool
	// overloaded says that warm instances were busy until then, too.
	overloaded bool
}

// NewStarts makes a Starts that watches from a time on.
func NewStarts(began time.Time) *Starts {
	return &Starts{began: began, took: map[string][]time.Duration{}, watched: map[string]*start{}, overloaded: map[string]time.Time{}}
}

// Observe takes in a sample of an instance with the times at which it was
// placed and became ready. Its start ends when it begins to have CPU to spare,
// once that has lasted.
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

// Keep forgets the instances that no longer exist.
func (s *Starts) Keep(exists func(instance string) bool) {
	for id := range s.watched {
		if !exists(id) {
			delete(s.watched, id)
		}
	}
}

// TimeToServe is the median of the latest starts of a service; 0 where none was
// watched.
func (s *Starts) TimeToServe(service string) time.Duration {
	took := slices.Sorted(slices.Values(s.took[service]))
	if len(took) == 0 {
		return 0
	}
	return took[len(took)/2]
}
