package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/logfilter"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

// logLine is a log line with its timestamp.
type logLine struct {
	at   time.Time
	from part
	text string
	// level is set once the line has passed the filter.
	level logfilter.Level
	// notice marks the daemon's own message about a log.
	notice bool
}

// logPosition is the end of what has been read from a log. Several lines can have the
// same time, so count is the number of lines read at that time.
type logPosition struct {
	at    time.Time
	count int
}

func (p *logPosition) advance(at time.Time) {
	switch {
	case at.After(p.at):
		*p = logPosition{at, 1}
	case at.Equal(p.at):
		p.count++
	}
}

// skip reports whether a line of a reopened log has been read before.
func (p *logPosition) skip(at time.Time) bool {
	switch {
	case at.Before(p.at):
		return true
	case at.Equal(p.at) && p.count > 0:
		p.count--
		return true
	}
	*p = logPosition{}
	return false
}

// mergeLogs writes the existing lines of several logs, merged in time order, and returns
// the position reached in each. It reads only one line ahead in each log, however long
// the logs are.
func (s *server) mergeLogs(ctx context.Context, parts []part, q logRequest, out *lineWriter) (map[api.LogQuery]logPosition, error) {
	if q.Follow {
		// A lost host would delay the other hosts' lines until its request times out.
		parts = slices.DeleteFunc(parts, func(p part) bool { return p.lost })
	}
	q.Follow = false
	ctx, cancel := context.WithCancel(ctx)
	var readers sync.WaitGroup
	defer readers.Wait()
	defer cancel()
	var sources []<-chan logLine
	for _, p := range parts {
		lines := make(chan logLine)
		sources = append(sources, lines)
		readers.Go(func() {
			defer close(lines)
			s.readLog(ctx, p, q, func(l logLine) error {
				select {
				case lines <- l:
					return nil
				case <-ctx.Done():
					return ctx.Err()
				}
			})
		})
	}
	read := map[api.LogQuery]logPosition{}
	err := merge(ctx, sources, func(l logLine) error {
		if !l.notice {
			position := read[l.from.log]
			position.advance(l.at)
			read[l.from.log] = position
		}
		return out.existing(l)
	})
	if err != nil {
		return nil, err
	}
	return read, out.endExisting()
}

// resumeLines is the number of lines that a log may gain before it is followed. It
// saves Docker from scanning a long log from the start.
const resumeLines = 10_000

// followLogs writes the lines of each log after its position in read, as they arrive. It
// waits for its reader goroutines before returning.
func (s *server) followLogs(ctx context.Context, parts func(state.Cluster) []part, read map[api.LogQuery]logPosition, q logRequest, out *lineWriter) error {
	var readers sync.WaitGroup
	defer readers.Wait()
	seen := map[api.LogQuery]bool{}
	beat := time.NewTicker(s.Heartbeat)
	defer beat.Stop()
	for {
		c, changed := s.backend.Current()
		for _, p := range parts(c) {
			if seen[p.log] {
				continue
			}
			seen[p.log] = true
			rest := q
			position, resumed := read[p.log]
			if resumed {
				rest.Since = position.at
				rest.Tail = resumeLines
			}
			readers.Go(func() {
				s.readLog(ctx, p, rest, func(l logLine) error {
					if !l.notice && position.skip(l.at) {
						return nil
					}
					return out.line(l)
				})
			})
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		case <-beat.C:
			out.beat()
		}
	}
}

// errPastUntil stops reading a log at the end of the requested period.
var errPastUntil = errors.New("the requested period has ended")

// readLog calls send with each line until the log ends. An error is sent as a notice.
func (s *server) readLog(ctx context.Context, p part, q logRequest, send func(logLine) error) {
	// Lines are merged by timestamp.
	q.Timestamps = true
	var last time.Time
	// The backend may write stdout and stderr concurrently.
	var mu sync.Mutex
	past := false
	stdout := &splitter{line: func(text string) error {
		mu.Lock()
		defer mu.Unlock()
		l := logLine{from: p, text: text, at: last}
		stamp, rest, _ := strings.Cut(text, " ")
		if at, err := time.Parse(time.RFC3339Nano, stamp); err == nil {
			l.at, l.text, last = at, rest, at
		}
		if past = past || (!q.until.IsZero() && l.at.After(q.until)); past {
			return errPastUntil
		}
		return send(l)
	}}
	stderr := &splitter{line: stdout.line}
	err := s.backend.Logs(ctx, p.of(q.LogQuery), stdout, stderr)
	if !past {
		err = errors.Join(err, stdout.rest(), stderr.rest())
	}
	if err != nil && !past && ctx.Err() == nil {
		// An error from send means that the caller has disconnected.
		_ = send(logLine{notice: true, at: last, text: fmt.Sprintf("the log of %s is incomplete: %v", p.name, err)})
	}
}

// merge calls f with the lines of all sources in time order. Each source must
// already be sorted. Ties go to the earlier source.
func merge(ctx context.Context, sources []<-chan logLine, f func(logLine) error) error {
	heads := make([]*logLine, len(sources))
	next := func(n int) {
		heads[n] = nil
		if l, ok := <-sources[n]; ok {
			heads[n] = &l
		}
	}
	for n := range sources {
		next(n)
	}
	for {
		first := -1
		for n, head := range heads {
			if head != nil && (first < 0 || head.at.Before(heads[first].at)) {
				first = n
			}
		}
		if first < 0 {
			return ctx.Err()
		}
		if err := f(*heads[first]); err != nil {
			return err
		}
		next(first)
	}
}
