// Package raftlog adapts the Raft libraries' logging to slog.
package raftlog

import (
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// New returns a logger for the library that forwards to the given logger.
// Levels are lowered, because the library's info messages are debugging detail
// and its warnings, such as a candidate without votes, are routine.
func New(to *slog.Logger) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Output: io.Discard, Level: hclog.Debug})
	l.RegisterSink(&sink{to: to, told: map[string]time.Time{}})
	return l
}

// repeatInterval is the minimum interval between identical messages. The libraries
// repeat them several times a second while a server is down.
const repeatInterval = 30 * time.Second

// maxKnown is the maximum number of messages tracked for deduplication.
const maxKnown = 1000

type sink struct {
	to *slog.Logger

	mu   sync.Mutex
	told map[string]time.Time
}

// Accept implements hclog.SinkAdapter.
func (s *sink) Accept(_ string, level hclog.Level, msg string, args ...any) {
	switch {
	case level < hclog.Warn:
		s.to.Debug(msg, args...)
	case s.repeats(msg, args):
	case level == hclog.Error:
		s.to.Warn(msg, args...)
	default:
		s.to.Info(msg, args...)
	}
}

// repeats reports whether the same message about the same server was logged
// recently.
func (s *sink) repeats(msg string, args []any) bool {
	var key strings.Builder
	key.WriteString(msg)
	for n := 0; n+1 < len(args); n += 2 {
		switch args[n] {
		case "peer", "target", "server-id":
			key.WriteString(fmt.Sprint(" ", args[n+1]))
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if at, ok := s.told[key.String()]; ok && now.Sub(at) < repeatInterval {
		return true
	}
	if len(s.told) >= maxKnown {
		clear(s.told)
	}
	s.told[key.String()] = now
	return false
}
