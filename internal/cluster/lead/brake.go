package lead

import "time"

// maxRounds is the maximum number of state-changing rounds per second. A
// rollout needs only a few.
const maxRounds = 50

// brake rate-limits a plan that keeps undoing its own changes, which would
// otherwise fill the Raft log as fast as the disk allows.
type brake struct {
	begin time.Time
	n     int
	on    bool
}

// pause returns how long to wait after a state-changing round, and whether the
// limit has just been exceeded.
func (b *brake) pause(now time.Time) (wait time.Duration, first bool) {
	if age := now.Sub(b.begin); age >= time.Second {
		b.on = b.on && b.n >= maxRounds && age < 3*time.Second
		b.begin = now
		b.n = 0
	}
	if b.n++; b.n < maxRounds {
		return 0, false
	}
	first = !b.on
	b.on = true
	return b.begin.Add(time.Second).Sub(now), first
}
