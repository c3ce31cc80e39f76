package notify

import (
	"cmp"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// groupWait is how long the first event of a message waits for more,
	// because one cause often has several effects.
	groupWait = 2 * time.Second
	// maxBatch is the maximum number of events in a message.
	maxBatch = 50
	// maxLag is how far a receiver's position may fall behind the newest event
	// while there is nothing to send.
	maxLag = 20
)

// batch holds the events to send to a receiver in one message.
type batch struct {
	events []state.Event
	// upto is the sequence number up to which nothing remains to be sent after
	// this batch.
	upto uint64
	// ahead is set if the receiver's position should advance although there is
	// no event to send.
	ahead bool
}

// sent returns the sequence numbers of the events.
func (b batch) sent() []uint64 {
	var all []uint64
	for _, e := range b.events {
		all = append(all, e.Seq)
	}
	return all
}

// through returns the part of the batch up to and including an event.
func (b batch) through(seq uint64) batch {
	if n := slices.IndexFunc(b.events, func(e state.Event) bool { return e.Seq > seq }); n >= 0 {
		b.upto, b.events = min(b.upto, b.events[n].Seq-1), b.events[:n]
	}
	return b
}

// due returns the batch to send to a receiver now, and the time to check again,
// which is zero if only a new event can change the result. It depends only on
// the state and the time, so every leader gets the same result.
func due(c state.Cluster, name string, now time.Time) (b batch, next time.Time) {
	r, ok := c.Spec.Notify.Receivers[name]
	d, known := c.Deliveries.Get(name)
	if !ok || !known {
		return batch{}, time.Time{}
	}
	b.upto = c.LastEvent
	hold := func(seq uint64, until time.Time) {
		b.upto = min(b.upto, seq-1)
		if next.IsZero() || until.Before(next) {
			next = until
		}
	}
	dropped := false
	for _, e := range pending(c, d) {
		from, told := earliestSendTime(c, r, e)
		switch {
		case !told:
			dropped = dropped || (wants(r, e) && !muted(c, e))
		case now.Before(from) || len(b.events) == maxBatch:
			hold(e.Seq, from)
		default:
			b.events = append(b.events, e)
		}
	}
	if len(b.events) > 0 && len(b.events) < maxBatch && r.Type != state.ReceiverAlertmanager {
		if complete := b.events[0].At.Add(groupWait); now.Before(complete) {
			return batch{}, complete
		}
	}
	b.ahead = len(b.events) == 0 && b.upto > d.Upto && (dropped || b.upto-d.Upto >= maxLag)
	return b, next
}

// pending returns the events not yet delivered to a receiver, oldest first. The
// state retains only a limited number of events, so open alerts stand in for
// dropped ones.
func pending(c state.Cluster, d state.Delivery) []state.Event {
	events := c.EventsAfter(d.Upto)
	retained := events
	for a := range c.Alerts.Values() {
		if a.Event > d.Upto && !slices.ContainsFunc(retained, func(e state.Event) bool { return e.Seq == a.Event }) {
			events = append(events, state.Event{Seq: a.Event, At: a.Raised, Kind: state.EventProblemRaised, Severity: a.Severity, Object: a.Subject, Project: a.Project, Alert: &a})
		}
	}
	events = slices.DeleteFunc(events, func(e state.Event) bool { return d.Has(e.Seq) })
	slices.SortFunc(events, func(a, b state.Event) int { return cmp.Compare(a.Seq, b.Seq) })
	return events
}

// wants reports whether a receiver subscribes to an event.
func wants(r state.Receiver, e state.Event) bool {
	topic := state.TopicOf(e.Kind)
	severity := cmp.Or(e.Severity, state.SeverityOf(e.Kind))
	if e.Alert != nil {
		severity = e.Alert.Severity
	}
	topics := r.Events
	switch {
	case r.Type.OnlyProblems():
		topics = []state.Topic{state.TopicProblems}
	case len(topics) == 0:
		topics = []state.Topic{state.TopicProblems, state.TopicDeploys}
	}
	return slices.Contains(topics, topic) && severity.AtLeast(r.Severity)
}

// muted reports whether an event is from a preview. An alert records that itself, because its
// resolution may follow the removal of the project. Other events of a project that is gone are dropped.
func muted(c state.Cluster, e state.Event) bool {
	if e.Alert != nil {
		return e.Alert.Muted
	}
	p, exists := c.Projects.Get(e.Project)
	return e.Project != "" && (!exists || p.IsPreview())
}

// earliestSendTime returns the earliest time at which an event may be sent to a receiver,
// or false if it must not be sent. If a problem is resolved before that time,
// neither the problem nor its resolution is sent.
func earliestSendTime(c state.Cluster, r state.Receiver, e state.Event) (from time.Time, told bool) {
	if !wants(r, e) || muted(c, e) {
		return time.Time{}, false
	}
	switch {
	case e.Kind == state.EventProblemCleared && e.Alert != nil:
		raised := state.Event{At: e.Alert.Raised, Alert: e.Alert}
		return e.At, !suppressedUntil(c, r, raised).After(e.At)
	case e.Kind == state.EventProblemRaised && e.Alert != nil:
		from = suppressedUntil(c, r, e)
		open, raised := c.Alerts.Get(e.Alert.ID())
		return from, !from.After(e.At) || (raised && open.Event == e.Seq)
	case !problems.Silenced(c, e.At, subjects(e)...).IsZero():
		return time.Time{}, false
	}
	return suppressedUntil(c, r, e), true
}

// suppressedUntil returns the end of the silences and quiet hours that cover an event, or
// the event's time if there are none.
func suppressedUntil(c state.Cluster, r state.Receiver, e state.Event) time.Time {
	at := e.At
	severity := cmp.Or(e.Severity, state.SeverityOf(e.Kind))
	if e.Alert != nil {
		severity = e.Alert.Severity
	}
	// A silence may end during quiet hours, and vice versa.
	for range 8 {
		until := problems.Silenced(c, at, subjects(e)...)
		if severity != state.SeverityError && until.IsZero() {
			until = quietUntil(r.Quiet, at)
		}
		if until.IsZero() {
			break
		}
		at = until
	}
	return at
}

// subjects returns the names under which a silence can match an event.
func subjects(e state.Event) (all []string) {
	if e.Alert != nil {
		return []string{e.Alert.Subject, e.Alert.Key}
	}
	if e.Service != "" {
		all = append(all, problems.AboutService.Subject(e.Service))
	}
	if e.Host != "" {
		all = append(all, problems.AboutHost.Subject(e.Host))
	}
	return all
}

// quietUntil returns the end of the quiet hours that contain at, or the zero
// time if at is outside them.
func quietUntil(q *state.QuietHours, at time.Time) time.Time {
	if q == nil || q.From == q.To {
		return time.Time{}
	}
	zone, err := time.LoadLocation(q.Timezone)
	if err != nil {
		// The time zone was validated on another host. Notifying during quiet
		// hours is better than not at all.
		return time.Time{}
	}
	local := at.In(zone)
	minute := local.Hour()*60 + local.Minute()
	day := local.Day()
	switch {
	case q.From < q.To && (minute < q.From || minute >= q.To), q.From > q.To && minute < q.From && minute >= q.To:
		return time.Time{}
	case q.From > q.To && minute >= q.From:
		day++
	}
	return time.Date(local.Year(), local.Month(), day, q.To/60, q.To%60, 0, 0, zone)
}
