package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"
)

// progress prints what has finished, and what is running if nothing has finished for a while.
type progress struct {
	out   io.Writer
	start time.Time

	mu      sync.Mutex
	printed time.Time
	running []string
}

func (p *progress) printf(format string, args ...any) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.printed = time.Now()
	fmt.Fprintf(p.out, format+"\n", args...)
}

// begin adds an activity to those that are running, until end is called.
func (p *progress) begin(activity string) (end func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running = append(p.running, activity)
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		n := slices.Index(p.running, activity)
		p.running = slices.Delete(p.running, n, n+1)
	}
}

func (p *progress) activities() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return strings.Join(p.running, ", ")
}

// remind breaks each silence of 30 seconds, until ctx ends.
func (p *progress) remind(ctx context.Context) {
	const silence = 30 * time.Second
	for {
		p.mu.Lock()
		remaining := silence - time.Since(p.printed)
		p.mu.Unlock()
		if remaining <= 0 {
			p.printf("...  %s: %s", time.Since(p.start).Round(time.Second), p.activities())
			continue
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(remaining):
		}
	}
}
