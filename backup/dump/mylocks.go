package dump

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
)

const (
	// lockWaitTimeout limits how long writers wait for a dump to start, since a long
	// query may delay the lock.
	lockWaitTimeout = 2 * time.Second
	// maxLockTime is the maximum time the lock is held.
	maxLockTime = 5 * time.Second
)

// hold is a lock that blocks writes to a server.
type hold struct {
	mu    sync.Mutex
	s     *session
	exact bool
	end   *time.Timer
}

// hold acquires the lock. If that fails, nothing is held and the counts are not
// exact.
func (m *mysql) hold(ctx context.Context) *hold {
	h := &hold{s: m.open(ctx, myAsk, "")}
	_, err := h.s.ask(ctx, fmt.Sprintf("SET SESSION lock_wait_timeout = %d; FLUSH TABLES WITH READ LOCK;", int(lockWaitTimeout.Seconds())))
	h.exact = err == nil
	h.end = time.AfterFunc(maxLockTime, func() { h.close(false) })
	return h
}

// release releases the lock and reports whether it was held until the first
// call of release.
func (h *hold) release() bool { return h.close(true) }

func (h *hold) close(inTime bool) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.s != nil {
		h.s.close()
		h.s = nil
		h.end.Stop()
		h.exact = h.exact && inTime
	}
	return h.exact
}

// releasing releases the lock on the first bytes of a dump. The tool writes
// them when its buffer is full or it exits, so its transaction has started by
// then.
type releasing struct {
	io.Writer
	held *hold
}

// Write implements io.Writer.
func (r releasing) Write(p []byte) (int, error) {
	r.held.release()
	return r.Writer.Write(p)
}

const (
	// tableLockTimeout limits the wait for the tables without transactions, during which their writers wait too.
	tableLockTimeout = 30 * time.Second
	// maxLockedWrite limits how long a stalled backup target blocks those writers.
	maxLockedWrite = time.Minute
)

// dumpLocked blocks writes to tables that have no snapshots, calls first, and writes the rows of those tables.
func (t myTool) dumpLocked(ctx context.Context, tables [][]myColumn, first func(context.Context, io.Writer) error) error {
	if len(tables) == 0 {
		return first(ctx, t.to)
	}
	var locks []string
	for _, columns := range tables {
		locks = append(locks, quoteName(columns[0].Table)+" READ")
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	s := t.open(ctx, myAsk, t.database)
	defer s.close()
	lock := fmt.Sprintf("SET SESSION lock_wait_timeout = %d; LOCK TABLES %s;", int(tableLockTimeout.Seconds()), strings.Join(locks, ", "))
	if _, err := s.ask(ctx, myStableSettings+lock); err != nil {
		return fmt.Errorf("lock the tables without transactions, such as %s: %w; grant LOCK TABLES, or convert those tables to InnoDB",
			tables[0][0].Table, err)
	}
	to := watchedWriter{t.to, func() {
		cancel(fmt.Errorf("the backup's target has stalled for %s while tables were locked", maxLockedWrite))
	}}
	err := first(ctx, to)
	if err == nil {
		err = dumpRows(ctx, s, tables, to)
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// watchedWriter calls stalled if a write takes longer than maxLockedWrite.
type watchedWriter struct {
	io.Writer
	stalled func()
}

// Write implements io.Writer.
func (w watchedWriter) Write(p []byte) (int, error) {
	defer time.AfterFunc(maxLockedWrite, w.stalled).Stop()
	return w.Writer.Write(p)
}
