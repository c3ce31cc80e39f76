package auth

import (
	"context"
	"crypto/rand"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// This file writes requests for changes to the daemon's log and to the replicated
// audit trail.

// TrailCluster commits commands.
type TrailCluster interface {
	Propose(ctx context.Context, cmds ...state.Command) error
}

const (
	// commitTimeout limits how long recording an entry delays the response.
	commitTimeout = time.Second
	retryInterval = 5 * time.Second
	// maxPending limits the entries that wait for a leader. Further entries are only logged.
	maxPending = 1000
)

// Trail records audit entries. It is safe for concurrent use.
type Trail struct {
	cluster TrailCluster
	log     *slog.Logger
	// queued wakes Run.
	queued chan struct{}

	mu      sync.Mutex
	pending []state.AuditEntry
}

// NewTrail returns a Trail. Call Run to retry the entries that could not be committed.
func NewTrail(c TrailCluster, log *slog.Logger) *Trail {
	return &Trail{cluster: c, log: log, queued: make(chan struct{}, 1)}
}

// Record logs an entry and commits it, even if ctx is canceled. If the commit fails,
// for example because there is no leader, Run retries it.
func (t *Trail) Record(ctx context.Context, e state.AuditEntry) {
	e.ID = rand.Text()[:12]
	t.log.InfoContext(ctx, "audit", "who", e.Who, "from", e.From, "action", e.Action, "detail", e.Detail, "status", e.Status)
	err := t.commit(context.WithoutCancel(ctx), e)
	if err == nil {
		return
	}
	if !t.enqueue(e) {
		t.log.WarnContext(ctx, "too many audit entries are waiting to be committed; this one is only in this log", "err", err)
	}
}

func (t *Trail) commit(ctx context.Context, entries ...state.AuditEntry) error {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	return t.cluster.Propose(ctx, state.RecordAudit{Entries: entries})
}

func (t *Trail) enqueue(e state.AuditEntry) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.pending) >= maxPending {
		return false
	}
	t.pending = append(t.pending, e)
	select {
	case t.queued <- struct{}{}:
	default:
	}
	return true
}

// Pending returns the entries that are not known to be committed, oldest first.
func (t *Trail) Pending() []state.AuditEntry {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.pending)
}

// Run commits pending entries until ctx is canceled.
func (t *Trail) Run(ctx context.Context) {
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.queued:
		case <-retry:
		}
		retry = nil
		if err := t.flush(ctx); err != nil {
			t.log.DebugContext(ctx, "cannot commit audit entries, retrying", "err", err)
			retry = time.After(retryInterval)
		}
	}
}

func (t *Trail) flush(ctx context.Context) error {
	entries := t.Pending()
	if len(entries) == 0 {
		return nil
	}
	if err := t.commit(ctx, entries...); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pending = slices.Delete(t.pending, 0, len(entries))
	return nil
}
