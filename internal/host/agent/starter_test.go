package agent

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// launchFor holds a turn for some time, and returns when the turn began.
func launchFor(t *testing.T, s *starter, service string, takes time.Duration) time.Time {
	return launchOn(t, s, 2, service, takes)
}

func launchOn(t *testing.T, s *starter, cores float64, service string, takes time.Duration) time.Time {
	done, err := s.turn(t.Context(), service, cores)
	if err != nil {
		t.Error(err)
		return time.Time{}
	}
	defer done()
	defer time.Sleep(takes)
	return time.Now()
}

func TestALaunchDoesNotWaitBehindAllOfAnotherService(t *testing.T) {
	const takes = headStart + time.Millisecond
	synctest.Test(t, func(t *testing.T) {
		s, began := newStarter(), time.Now()
		var workers sync.WaitGroup
		for range 20 {
			workers.Go(func() { launchFor(t, s, "worker", takes) })
		}
		synctest.Wait()
		if waited := launchFor(t, s, "web", takes).Sub(began); waited != 2*headStart {
			t.Errorf("it waited for %s, want two turns", waited)
		}
		workers.Wait()
		if took := time.Since(began); took != 20*headStart+takes {
			t.Errorf("all took %s, want no pause between turns", took)
		}
	})
}

func TestLaunchesInProgressGetAHeadStart(t *testing.T) {
	for cores, starts := range map[float64][]time.Duration{0: {0, 1, 3, 6}, 2: {0, 1, 3, 6}, 4: {0, 1, 2, 4}, 16: {0, 1, 2, 3}} {
		synctest.Test(t, func(t *testing.T) {
			s, began := newStarter(), time.Now()
			launchFor(t, s, "quick", 0)
			var slow sync.WaitGroup
			for _, turns := range starts {
				slow.Go(func() {
					if waited := launchOn(t, s, cores, "slow", time.Minute).Sub(began); waited != turns*headStart {
						t.Errorf("on %v cores, it waited for %s, want %d turns", cores, waited, turns)
					}
				})
				synctest.Wait()
			}
			slow.Wait()
		})
	}
}
