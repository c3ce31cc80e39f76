package raftstore

import (
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Servers on overloaded machines, or with a slow network between them, miss each
// other's heartbeats. With fixed timeouts they then elect leaders again and again, or
// none, and nothing is decided. So the timeouts double until a leader stays, and halve
// again in calm times.
const (
	// manyTerms within manyWithin are too many: a restart of all servers needs fewer. The
	// window grows with the timeouts, because elections then take longer.
	manyTerms  = 5
	manyWithin = 30 * time.Second
	// leaderless is how long there may be no leader, calm how long one must stay before
	// the timeouts are shortened: longer each time that it was too early.
	leaderless = 5 * time.Second
	calm       = 2 * time.Minute
	longCalm   = time.Hour
	// longest bounds the wait for a heartbeat.
	longest = 4 * time.Second
)

// patience is by which factor the timeouts are longer than usual, and why.
type patience struct {
	factor, most int
	term         uint64
	// terms are when new ones began, led is when there was a leader, and steady since
	// when neither has changed.
	terms  []time.Time
	led    time.Time
	steady time.Time
	// calm is how long that must be, and eased whether the last change was to less.
	calm  time.Duration
	eased bool
}

func newPatience(now time.Time, term uint64, heartbeat time.Duration) *patience {
	return &patience{factor: 1, most: int(longest / heartbeat), term: term, led: now, steady: now, calm: calm}
}

// look takes in what is known at a moment and says whether the factor has changed.
func (p *patience) look(now time.Time, term uint64, led bool) (changed bool) {
	if term != p.term {
		p.term, p.steady = term, now
		p.terms = append(p.terms, now)
	}
	if led {
		p.led = now
	} else {
		p.steady = now
	}
	p.terms = slices.DeleteFunc(p.terms, func(at time.Time) bool { return now.Sub(at) > manyWithin*time.Duration(p.factor) })
	unsettled := len(p.terms) >= manyTerms || now.Sub(p.led) >= leaderless*time.Duration(p.factor)
	switch {
	case unsettled && 2*p.factor <= p.most:
		if p.eased {
			p.calm = min(2*p.calm, longCalm)
		}
		p.factor, p.eased = 2*p.factor, false
	case p.factor > 1 && now.Sub(p.steady) >= p.calm:
		p.factor, p.eased = p.factor/2, true
	default:
		return false
	}
	p.terms, p.led, p.steady = nil, now, now
	return true
}

// adapt has the library wait as long as is needed, until the store closes.
func adapt(s *Store) {
	changes, stop := s.observe()
	defer stop()
	next := nextLook()
	usual := s.raft.ReloadableConfig()
	p := newPatience(time.Now(), s.raft.CurrentTerm(), usual.HeartbeatTimeout)
	// A leader needs at least two heartbeats within its lease, whatever the factor is.
	beats := pace{every: max(usual.HeartbeatTimeout, 2*s.lease.usual) / 5}
	for {
		select {
		case <-s.closed:
			return
		case <-changes:
			beats.stop()
		case <-beats.used:
			beats.stop()
		case <-beats.due:
			s.raft.VerifyLeader() // Only its heartbeats are wanted, not its answer.
			if beats.sent(time.Now()); beats.due != nil {
				continue
			}
		case <-next:
			next = nextLook()
			_, leader := s.raft.LeaderWithID()
			members := len(s.Members())
			// One that is in no cluster yet misses nobody.
			if p.look(time.Now(), s.raft.CurrentTerm(), leader != "" || members == 0) {
				s.lease.factor.Store(int64(p.factor))
				s.log.Info("the servers wait for each other by another time", "factor", p.factor)
			}
			beats.look(time.Now(), &s.activity, string(leader) == s.id && members > 1 && p.factor == 1)
		}
		if err := wait(s.raft, usual, time.Duration(p.factor), beats.timeout()); err != nil {
			s.log.Warn("cannot change how long servers wait for each other", "err", err)
		}
	}
}

// wait sets the timeouts to a multiple of the usual ones. On a leader the heartbeat
// timeout only says how often it sends heartbeats, and is the one given as leading.
func wait(r *raft.Raft, usual raft.ReloadableConfig, factor, leading time.Duration) error {
	c := usual
	c.ElectionTimeout *= factor
	if r.State() == raft.Leader {
		c.HeartbeatTimeout = leading
		c.ElectionTimeout = max(c.ElectionTimeout, c.HeartbeatTimeout)
	} else {
		c.HeartbeatTimeout *= factor
	}
	if c == r.ReloadableConfig() {
		return nil
	}
	return r.ReloadConfig(c)
}

// transport is what all of the library's transports can do.
type transport interface {
	raft.Transport
	raft.WithPreVote
	raft.WithClose
}

// lease is a transport that lets a leader lead on for longer than the library's lease,
// which is fixed: while the factor is above one, a heartbeat that is not answered yet
// counts as answered if an earlier one was a short while ago. This decides nothing: what
// is committed needs real answers of a majority.
type lease struct {
	transport
	usual  time.Duration
	factor atomic.Int64
	asking sync.WaitGroup
	// activity wakes its pipelines.
	activity *activity

	mu      sync.Mutex
	answers map[raft.ServerID]*answer
	// heard is when each server last really answered.
	heard map[raft.ServerID]time.Time
}

// answer is what a server answered to the heartbeats of a term.
type answer struct {
	term uint64
	// at is when it last did; at first, when it was first asked.
	at       time.Time
	response raft.AppendEntriesResponse
	// asked is closed when the heartbeat that is on its way has ended, with err; nil
	// where none is.
	asked chan struct{}
	err   error
}

func newLease(t transport, usual time.Duration, a *activity) *lease {
	l := &lease{transport: t, usual: usual, activity: a, answers: map[raft.ServerID]*answer{}, heard: map[raft.ServerID]time.Time{}}
	l.factor.Store(1)
	return l
}

// AppendEntriesPipeline implements raft.Transport.
func (l *lease) AppendEntriesPipeline(id raft.ServerID, to raft.ServerAddress) (raft.AppendPipeline, error) {
	p, err := l.transport.AppendEntriesPipeline(id, to)
	if err != nil {
		return nil, err
	}
	return newPipeline(p, l.activity), nil
}

var errSlow = errors.New("no answer yet")

// AppendEntries implements raft.Transport.
func (l *lease) AppendEntries(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) error {
	heartbeat := len(args.Entries) == 0 && args.PrevLogEntry == 0 && args.LeaderCommitIndex == 0
	factor := time.Duration(l.factor.Load())
	if !heartbeat || factor == 1 {
		return l.send(id, to, args, response)
	}
	a, asked := l.ask(id, to, args)
	patient := time.NewTimer(l.usual / 2)
	defer patient.Stop()
	err := errSlow
	select {
	case <-asked:
		l.mu.Lock()
		err = a.err
		l.mu.Unlock()
	case <-patient.C:
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case err == nil:
		*response = a.response
	case time.Since(a.at) > l.usual*factor:
		return err
	default:
		*response = raft.AppendEntriesResponse{RPCHeader: args.RPCHeader, Term: args.Term, Success: true}
	}
	return nil
}

// send wakes the pipelines when a request fails: the follower may have restarted, and a
// pipeline notices that only when it sends.
func (l *lease) send(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest, response *raft.AppendEntriesResponse) error {
	err := l.transport.AppendEntries(id, to, args, response)
	if err != nil {
		l.activity.wake()
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.heard[id] = time.Now()
	return nil
}

// answered is when a server last did; zero if it never has.
func (l *lease) answered(id raft.ServerID) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.heard[id]
}

// ask sends a heartbeat where none is on its way to that server.
func (l *lease) ask(id raft.ServerID, to raft.ServerAddress, args *raft.AppendEntriesRequest) (*answer, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.answers[id]
	if a == nil || a.term != args.Term {
		a = &answer{term: args.Term, at: time.Now()}
		l.answers[id] = a
	}
	if a.asked != nil {
		return a, a.asked
	}
	asked := make(chan struct{})
	a.asked = asked
	l.asking.Go(func() {
		var response raft.AppendEntriesResponse
		err := l.send(id, to, args, &response)
		l.mu.Lock()
		defer l.mu.Unlock()
		if a.asked, a.err = nil, err; err == nil {
			a.at, a.response = time.Now(), response
		}
		close(asked)
	})
	return a, asked
}
