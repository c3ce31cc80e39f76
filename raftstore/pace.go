package raftstore

import "time"

// pace sends the heartbeats of an idle leader to all followers at the same moment. The library
// gives each follower a random timer, and waking up for one takes more CPU time than the
// heartbeat does. Followers wait no longer for a heartbeat than they did, but a little longer on
// average. That matters where the process is stalled, so a round that is late ends the rounds
// for a while.
//
// The request goes through the library's main loop, which also waits for the disk. So the
// library's timers take over as soon as the log is used.
type pace struct {
	// every is the time between two rounds.
	every time.Duration
	// used is closed by the next request to the log; nil if one came since the last look.
	used <-chan struct{}
	// due delivers the next round; nil while the library's timers are in charge.
	due <-chan time.Time
	// next is when that is, and pausedUntil when rounds may start again after a late one.
	next, pausedUntil time.Time
}

// latePause is how long there are no rounds after one that was late.
const latePause = time.Minute

// look starts the rounds if they are wanted and the log was not used since the last look.
func (p *pace) look(now time.Time, a *activity, wanted bool) {
	switch {
	case !wanted || now.Before(p.pausedUntil):
		p.stop()
	case p.used == nil:
		p.used = a.next()
	case p.due == nil:
		p.schedule(now)
	}
}

// sent schedules the next round, unless this one was late by a fifth of the interval.
func (p *pace) sent(now time.Time) {
	if now.Sub(p.next) > p.every/5 {
		p.stop()
		p.pausedUntil = now.Add(latePause)
		return
	}
	p.schedule(now)
}

// schedule puts the next round on the grid that the daemon's other timers use.
func (p *pace) schedule(now time.Time) {
	wait := p.every - time.Duration(now.UnixNano())%p.every
	p.next, p.due = now.Add(wait), time.After(wait)
}

func (p *pace) stop() { p.used, p.due = nil, nil }

// timeout is the heartbeat timeout that a leader gives the library, which sends a heartbeat
// after a tenth to a fifth of it. During the rounds that is only a fallback, slightly later
// than the next round.
func (p *pace) timeout() time.Duration {
	if p.due != nil {
		return 11 * p.every
	}
	return 5 * p.every
}
