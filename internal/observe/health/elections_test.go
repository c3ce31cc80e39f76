package health

import (
	"testing"
	"time"
)

func TestElectionsAreCountedOverTheLastMinutes(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	var e elections
	for _, step := range []struct {
		after time.Duration
		term  uint64
		want  uint64
	}{
		{0, 24, 0}, // earlier elections are unknown
		{time.Minute, 24, 0},
		{time.Minute, 40, 16},
		{7 * time.Minute, 41, 17},
		{2 * time.Minute, 41, 17},
		{time.Minute, 41, 1},
		{time.Hour, 41, 0},
	} {
		now = now.Add(step.after)
		if got := e.note(now, step.term); got != step.want {
			t.Errorf("at %s: %d elections, want %d", now, got, step.want)
		}
	}
}
