package agent

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestALaunchDoesNotWaitBehindAllOfAnotherService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, began := newStarter(), time.Now()
		launch := func(service string) {
			done, err := s.turn(t.Context(), service)
			if err != nil {
				t.Error(err)
				return
			}
			done()
		}
		var workers sync.WaitGroup
		for range 20 {
			workers.Go(func() { launch("worker") })
		}
		synctest.Wait()
		launch("web")
		if waited := time.Since(began); waited != 2*headStart {
			t.Errorf("it waited for %s, want two turns", waited)
		}
		workers.Wait()
		if took := time.Since(began); took != 20*headStart {
			t.Errorf("all took %s, want no pause between turns", took)
		}
	})
}
