package notify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// serve sends the due events to one receiver, one message after the other.
func (s *Sender) serve(ctx context.Context, name string, refresh bool) {
	// Finish an in-flight message after leadership ends, because aborting would
	// leave its delivery unknown.
	finish, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	stop := context.AfterFunc(ctx, func() {
		t := time.NewTimer(finishTimeout)
		defer t.Stop()
		select {
		case <-t.C:
			cancel()
		case <-finish.Done():
		}
	})
	defer stop()
	defer s.update(name, func(st *standing) { st.busy = false })
	for ctx.Err() == nil {
		attempted, err := s.deliver(finish, name)
		if refresh && len(attempted) == 0 && err == nil {
			// Only the refresh can show that a failing receiver works again.
			break
		}
		if !s.settle(ctx, name, attempted, err) {
			return
		}
		if len(attempted) == 0 {
			break
		}
	}
	if refresh && ctx.Err() == nil && s.settle(ctx, name, nil, s.refresh(finish, name)) {
		s.update(name, func(st *standing) { st.refreshed = time.Now() })
	}
}

func (s *Sender) update(name string, change func(*standing)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if st := s.standing[name]; st != nil {
		change(st)
	}
}

// settle records the result of an attempt to send events. It reports whether the next
// message can follow immediately.
func (s *Sender) settle(ctx context.Context, name string, events []uint64, err error) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.standing[name]
	f := failureOf(err)
	switch {
	case errors.Is(err, state.ErrRefused):
		// Another host is sending. Check again later.
		st.retry = time.Now().Add(maxPause)
		return false
	case err == nil:
		st.repeat = 0
		if len(events) > 0 || !st.rejected {
			st.succeed(len(events))
		}
	case splits(f, len(events)):
		st.singly = events[len(events)-1]
	case f.final:
		st.fail(err)
		st.rejected = true
		st.repeat = 0
		st.tries = 0
		st.retry = time.Time{}
		s.Log.ErrorContext(ctx, "a notification was rejected and is not retried", "receiver", name, "events", events, "err", err)
	default:
		st.fail(err)
		if len(events) > 0 {
			st.repeat = events[len(events)-1]
		}
		s.Log.WarnContext(ctx, "a notification was not sent, retrying", "receiver", name, "err", err, "failures", st.tries)
		return false
	}
	return true
}

// splits reports whether the events of a rejected message are sent again one by one, so
// that only the unacceptable ones are dropped.
func splits(f failure, events int) bool { return f.final && !f.partial && events > 1 }

// next returns the events for a receiver's next message.
func (s *Sender) next(c state.Cluster, name string) batch {
	b, _ := due(c, name, s.Cluster.Now())
	if len(b.events) == 0 {
		return b
	}
	last := b.events[len(b.events)-1].Seq
	s.update(name, func(st *standing) {
		switch first := b.events[0].Seq; {
		case st.Type == state.ReceiverPagerDuty || first <= st.singly:
			last = first
		case first <= st.repeat:
			last = st.repeat
		}
	})
	return b.through(last)
}

// deliver sends one message and records the delivery in the state. It first claims the
// receiver, so that no other host sends the same events. It returns the events that it
// tried to send.
func (s *Sender) deliver(ctx context.Context, name string) (attempted []uint64, err error) {
	if err := s.record(ctx, name, nil); err != nil {
		return nil, err
	}
	c, _ := s.Cluster.Current()
	if b := s.next(c, name); len(b.events) == 0 {
		if b.ahead {
			err = s.Cluster.Propose(ctx, state.FinishDelivery{Receiver: name, Host: s.Host, Upto: b.upto})
		}
		return nil, err
	}
	if err := s.Cluster.Propose(ctx, state.ClaimDelivery{Receiver: name, Host: s.Host}); err != nil {
		return nil, fmt.Errorf("claim the receiver: %w", err)
	}
	// The previous claimant may have sent events meanwhile.
	c, _ = s.Cluster.Current()
	b := s.next(c, name)
	done := state.FinishDelivery{Receiver: name, Host: s.Host}
	if len(b.events) > 0 {
		m := s.message(c, name, s.renewed(c, b.events))
		err = s.transmit(ctx, c.Spec.Notify.Receivers[name], m)
		if f := failureOf(err); len(f.deferred) > 0 {
			s.postpone(ctx, name, deferral{message: m, to: f.deferred, since: time.Now()}, err)
			if !f.refused {
				err = nil
			}
		}
		if f := failureOf(err); err == nil || (f.final && !splits(f, len(b.events))) {
			done.Upto, done.Sent = b.upto, b.sent()
		}
	}
	return b.sent(), errors.Join(err, s.record(context.WithoutCancel(ctx), name, &done))
}

// message returns the message with the given events for a receiver.
func (s *Sender) message(c state.Cluster, receiver string, events []state.Event) message {
	m := newMessage(c, s.Host, receiver, s.Cluster.Now(), events)
	m.ui = strings.TrimSuffix(cmp.Or(c.Spec.Notify.UIURL, s.UIURL), "/")
	return m
}
