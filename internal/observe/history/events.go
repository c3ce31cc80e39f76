package history

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

const (
	// eventDays is the number of days that events and decisions are retained.
	eventDays = 14
	day       = 24 * time.Hour
)

// eventLog stores the cluster's events in one file per day. The state holds the
// newest events, so a host that was down can catch up.
type eventLog struct {
	dir string

	mu      sync.Mutex
	written *writer
	// begun is set once the files have been scanned. last is the newest event
	// in them.
	begun bool
	last  state.Event
}

func newEventLog(dir string) *eventLog { return &eventLog{dir: dir, written: newWriter()} }

func (l *eventLog) path(begin int64) string {
	return filepath.Join(l.dir, strconv.FormatInt(begin, 10))
}

func dayOf(at time.Time) int64 { return at.Unix() - mod(at.Unix(), int64(day/time.Second)) }

// record writes the events added since the last call.
func (l *eventLog) record(c state.Cluster) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.begun {
		if err := l.begin(c.Time); err != nil {
			return fmt.Errorf("read the recorded events: %w", err)
		}
		l.begun = true
	}
	if c.LastEvent < l.last.Seq {
		// A new cluster restarts the sequence numbers.
		l.last = state.Event{}
	}
	if c.LastEvent == l.last.Seq {
		return nil
	}
	for _, e := range c.EventsAfter(l.last.Seq) {
		if e.Kind == state.EventInstanceLog {
			// Container output is restricted to callers who may read logs.
			e.Detail = ""
			e.Message = ""
		}
		text, err := json.Marshal(e)
		if err != nil {
			return fmt.Errorf("record event %d: %w", e.Seq, err)
		}
		if err := l.written.append(l.path(dayOf(e.At)), text); err != nil {
			return fmt.Errorf("record event %d: %w", e.Seq, err)
		}
		l.last = e
	}
	return nil
}

// begin finds the newest event in the files. Some files may be for future days,
// if the cluster time was once ahead.
func (l *eventLog) begin(now time.Time) error {
	for _, at := range slices.Backward(segments(l.dir)) {
		if err := l.scan(at, func(e state.Event) {
			if e.Seq > l.last.Seq {
				l.last = e
			}
		}); err != nil {
			return err
		}
		if at <= now.Unix() {
			break
		}
	}
	return nil
}

// prune removes the files of the days before the day of oldest.
func (l *eventLog) prune(oldest time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, err := removeBefore(l.dir, dayOf(oldest)-1, 0); err != nil {
		return fmt.Errorf("remove old events: %w", err)
	}
	return nil
}

func (l *eventLog) scan(begin int64, f func(state.Event)) error {
	_, err := scan(l.path(begin), func(text []byte) error {
		var e state.Event
		if json.Unmarshal(text, &e) == nil {
			f(e)
		}
		return nil
	})
	return err
}

// read returns the events in a time range, in order. The newest may so far
// exist only in the state.
func (l *eventLog) read(c state.Cluster, from, to time.Time) ([]state.Event, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var events []state.Event
	// Until the first write after a start, the state repeats events of the files.
	taken := map[uint64]time.Time{}
	take := func(e state.Event) {
		if !e.At.Before(from) && e.At.Before(to) && !taken[e.Seq].Equal(e.At) {
			events = append(events, e)
			taken[e.Seq] = e.At
		}
	}
	for _, begin := range segments(l.dir) {
		if begin+int64(day/time.Second) <= from.Unix() || begin >= to.Unix() {
			continue
		}
		if err := l.scan(begin, take); err != nil {
			return nil, fmt.Errorf("read the recorded events: %w", err)
		}
	}
	after := l.last.Seq
	if c.LastEvent < after {
		after = 0
	}
	for _, e := range c.EventsAfter(after) {
		take(e)
	}
	return events, nil
}
