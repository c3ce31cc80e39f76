package dump

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/supervisord/supervisord/backup"
)

const (
	defaultStall = 10 * time.Minute
	// stallChecks is the number of consecutive checks without progress that make a stall.
	stallChecks = 5
)

// watched puts a stall limit on every step of an engine. A step makes progress while
// data flows or the server is working on one of its commands, so building an index may
// take hours, but waiting for a lock or a frozen server may not.
type watched struct{ driver driver }

func (w watched) Extension() string { return w.driver.Extension() }

func (w watched) Ready(ctx context.Context) error {
	return w.step(ctx, "connecting to the database", w.driver.Ready)
}

func (w watched) CheckRestore(ctx context.Context, c backup.Content) error {
	return w.step(ctx, "checking the account", func(ctx context.Context) error { return w.driver.CheckRestore(ctx, c) })
}

func (w watched) Dump(ctx context.Context, to io.Writer) (c backup.Content, err error) {
	err = w.step(ctx, "dumping the database", func(ctx context.Context) error {
		c, err = w.driver.Dump(ctx, to)
		return err
	})
	return c, err
}

func (w watched) Load(ctx context.Context, dump io.Reader, c backup.Content, into string) (notes []string, err error) {
	err = w.step(ctx, "loading the backup", func(ctx context.Context) error {
		// Skipping the databases that were not selected is progress too.
		notes, err = w.driver.Load(ctx, countingReader{dump, w.driver.base().moved}, c, into)
		return err
	})
	return notes, err
}

func (w watched) Check(ctx context.Context, c backup.Content, into string) error {
	return w.step(ctx, "checking the restored data", func(ctx context.Context) error { return w.driver.Check(ctx, c, into) })
}

func (w watched) Swap(ctx context.Context, into string, c backup.Content) (old string, err error) {
	err = w.step(ctx, "switching to the restored data", func(ctx context.Context) error {
		old, err = w.driver.Swap(ctx, into, c)
		return err
	})
	return old, err
}

func (w watched) Drop(ctx context.Context, into string) error {
	return w.step(ctx, "removing temporary data", func(ctx context.Context) error { return w.driver.Drop(ctx, into) })
}

// step runs f and cancels it if it stalls.
func (w watched) step(ctx context.Context, doing string, f func(context.Context) error) error {
	t := w.driver.base()
	defer t.shell.close()
	ctx, cancel := context.WithCancelCause(ctx)
	var watchdog sync.WaitGroup
	defer watchdog.Wait()
	defer cancel(nil)
	// The probe has its own counter and processes, so that its queries are not taken for progress.
	probe := t
	probe.shell = nil
	probe.moved = new(atomic.Int64)
	watchdog.Go(func() {
		if stalls(ctx, t.Stall, t.moved, func(ctx context.Context) bool { return w.driver.working(ctx, probe) }) {
			cancel(fmt.Errorf("%w for %s while %s; check the server for locks and free disk space", ErrStalled, t.Stall, doing))
		}
	})
	err := f(ctx)
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, ErrStalled) {
		if errors.Is(err, ErrSwapUnfinished) {
			return unfinished(cause)
		}
		return cause
	}
	return err
}

// stalls returns true once neither moved nor working has shown progress for limit, and
// false when ctx is canceled.
func stalls(ctx context.Context, limit time.Duration, moved *atomic.Int64, working func(context.Context) bool) bool {
	interval := max(limit/stallChecks, time.Millisecond)
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	busy := func() bool {
		ctx, cancel := context.WithTimeout(ctx, interval)
		defer cancel()
		return working(ctx)
	}
	for last, quiet := moved.Load(), 0; quiet < stallChecks; {
		select {
		case <-ctx.Done():
			return false
		case <-ticker.C:
		}
		if now := moved.Load(); now != last || busy() {
			last = now
			quiet = 0
		} else {
			quiet++
		}
	}
	return ctx.Err() == nil
}

// pgWorking counts this package's sessions that are neither idle nor blocked.
const pgWorking = `SELECT count(*) FROM pg_stat_activity a WHERE application_name = '` + pgApplication + `' AND pid <> pg_backend_pid()
	AND state = 'active' AND coalesce(to_json(a) ->> 'wait_event_type', '') NOT IN ('Lock', 'Client');`

func (*postgres) working(ctx context.Context, probe tools) bool {
	p := postgres{tools: probe}
	n, err := p.global(ctx, pgWorking)
	return err == nil && n != "0"
}

// myWorking counts the unblocked queries of this account from this client's address.
const myWorking = `SELECT COUNT(*) FROM information_schema.PROCESSLIST WHERE ID <> CONNECTION_ID() AND COMMAND IN ('Query', 'Execute')
	AND CONCAT(USER, '@', SUBSTRING_INDEX(HOST, ':', 1)) = USER()
	AND IFNULL(STATE, '') NOT REGEXP '^Waiting|^User lock|^Sending to client|^Writing to net';`

func (*mysql) working(ctx context.Context, probe tools) bool {
	n, err := probe.ask(ctx, myAsk, myWorking, "")
	return err == nil && n != "0"
}

// redisWorking prints the status of the server and of any temporary server.
const redisWorking = redisSide + `
$client INFO
for dir in "$base"/` + RestorePrefix + `*; do running side && read -r side_port <"$dir/side/port" && side INFO persistence; done
exit 0
`

func (*redis) working(ctx context.Context, probe tools) bool {
	info, err := probe.ask(ctx, redisWorking, "", "")
	// A snapshot may have to wait for a save or an AOF rewrite that is in progress.
	return err == nil && (strings.Contains(info, "loading:1") || strings.Contains(info, "_in_progress:1"))
}

type countingReader struct {
	r io.Reader
	n *atomic.Int64
}

// Read implements io.Reader.
func (c countingReader) Read(p []byte) (int, error) {
	n, err := c.r.Read(p)
	c.n.Add(int64(n))
	return n, err
}

type countingWriter struct {
	w io.Writer
	n *atomic.Int64
}

// Write implements io.Writer.
func (c countingWriter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n.Add(int64(n))
	return n, err
}
