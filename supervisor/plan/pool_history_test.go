package plan

import (
	"testing"
	"time"
)

func TestPoolHistoryRecordsTheLaterOfTwoCloseRounds(t *testing.T) {
	var h PoolHistory
	for _, round := range []struct{ millis, count, want int }{{0, 2, 0}, {2000, 2, 2}, {2004, 5, 2}, {3000, 5, 2}, {4000, 5, 5}} {
		d := demand{at: time.UnixMilli(int64(round.millis)), services: map[string]serviceDemand{"web": {count: round.count}}}
		if h, d = h.observe(d, time.Minute); d.services["web"].count != round.want {
			t.Errorf("at %d ms, the sustained count is %d, want %d", round.millis, d.services["web"].count, round.want)
		}
	}
}
