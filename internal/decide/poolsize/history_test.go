package poolsize

import (
	"testing"
	"time"
)

func TestHistoryRecordsTheLaterOfTwoCloseRounds(t *testing.T) {
	var h History
	for _, round := range []struct{ millis, count, want int }{{0, 2, 0}, {2000, 2, 2}, {2004, 5, 2}, {3000, 5, 2}, {4000, 5, 5}} {
		d := Demand{At: time.UnixMilli(int64(round.millis)), Services: map[string]ServiceDemand{"web": {Count: round.count}}}
		if h, d = h.Observe(d, time.Minute); d.Services["web"].Count != round.want {
			t.Errorf("at %d ms, the sustained count is %d, want %d", round.millis, d.Services["web"].Count, round.want)
		}
	}
}
