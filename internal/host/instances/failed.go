package instances

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

const (
	// maxFailed is the number of logs retained, each with at most maxFailedLines lines
	// and maxFailedBytes bytes.
	maxFailed      = 20
	maxFailedLines = 500
	maxFailedBytes = 128 << 10
	saveTimeout    = 10 * time.Second
)

// FailedLogs holds the end of the logs of this host's latest failed instances, whose
// containers have been removed. Logs may contain secrets, so they stay in memory.
//
// Deprecated: Use SavedLogs.
type FailedLogs struct {
	// Tail writes the log of a container.
	Tail func(ctx context.Context, container string, q exchange.LogQuery, stdout, stderr io.Writer) error

	mu   sync.Mutex
	logs []failedLog
}

// failedLog holds lines that start with a timestamp.
type failedLog struct{ instance, text string }

// Save stores a container's log under an instance name, replacing any earlier log of
// that name.
func (f *FailedLogs) Save(ctx context.Context, instance, container string) error {
	ctx, cancel := context.WithTimeout(ctx, saveTimeout)
	defer cancel()
	var out bytes.Buffer
	if err := f.Tail(ctx, container, exchange.LogQuery{Tail: maxFailedLines, Timestamps: true}, &out, &out); err != nil {
		return fmt.Errorf("save the log of %s: %w", instance, err)
	}
	text := out.Bytes()
	if len(text) > maxFailedBytes {
		_, text, _ = bytes.Cut(text[len(text)-maxFailedBytes:], []byte("\n"))
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.logs = slices.DeleteFunc(f.logs, func(l failedLog) bool { return l.instance == instance })
	f.logs = append(f.logs, failedLog{instance, string(text)})
	f.logs = slices.Delete(f.logs, 0, max(0, len(f.logs)-maxFailed))
	return nil
}

func (f *FailedLogs) text(instance string) string {
	if f == nil {
		return ""
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, l := range f.logs {
		if l.instance == instance {
			return l.text
		}
	}
	return ""
}
