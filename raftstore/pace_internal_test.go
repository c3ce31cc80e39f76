package raftstore

import (
	"testing"
	"time"
)

func TestALateRoundLeavesTheHeartbeatsToTheLibraryForAMinute(t *testing.T) {
	const ms = time.Millisecond
	for late, resumes := range map[time.Duration]time.Duration{0: 0, 20 * ms: 0, 21 * ms: 61 * time.Second} {
		p, a, now := pace{every: 100 * ms}, &activity{}, time.Unix(1000, 0)
		p.look(now, a, true)
		p.look(now, a, true)
		now = now.Add(p.every + late)
		p.sent(now)
		var waited time.Duration
		for p.timeout() == 500*ms && waited < time.Hour {
			waited += time.Second
			p.look(now.Add(waited), a, true)
		}
		if waited != resumes {
			t.Errorf("%s late: the rounds resume after %s, want %s", late, waited, resumes)
		}
	}
}
