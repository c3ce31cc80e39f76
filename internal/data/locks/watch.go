package locks

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

const (
	// fastPoll is the pause between polls if a job has a limit. A cancellation is up to two polls late.
	fastPoll = 200 * time.Millisecond
	slowPoll = time.Second
	// traceTimeout is the timeout for tracing connections, which can involve other hosts.
	traceTimeout = time.Second
	// reportAfter is the shortest wait that is reported. An event waits up to namesWithin for the names in it.
	reportAfter = time.Second
	namesWithin = 3 * time.Second
	// announceEvery is the interval between the events of a wait that continues.
	announceEvery = 30 * time.Second
)

// watch polls one server.
type watch struct {
	*Guard
	instance state.Instance
	service  state.Service
	// since maps each current wait to when it was first seen, and announced maps a queue to its last event.
	since, announced map[string]time.Time
	// tracing and naming each run one lookup at a time, so that a slow lookup delays no poll.
	tracing, naming errgroup.Group

	mu sync.Mutex
	// owners maps the ID of each session that has been looked up to its instance's ID, or to "".
	owners map[string]string
	tables map[Table]string
	// logged is the set of the steps whose failure has been logged.
	logged map[string]bool
}

func newWatch(g *Guard, c state.Cluster, i state.Instance) *watch {
	w := &watch{
		Guard: g, instance: i, announced: map[string]time.Time{},
		owners: map[string]string{}, tables: map[Table]string{}, logged: map[string]bool{},
	}
	w.service, _ = c.ServiceOf(i)
	w.tracing.SetLimit(1)
	w.naming.SetLimit(1)
	return w
}

func (w *watch) run(ctx context.Context) {
	// The lookups log their own errors.
	defer func() { _, _ = w.tracing.Wait(), w.naming.Wait() }()
	for failures := 1; ; failures++ {
		server, err := w.Open(ctx, w.instance, w.service)
		if err == nil {
			for pause := time.Duration(0); err == nil && ctxtime.Sleep(ctx, pause) == nil; {
				if pause, err = w.poll(ctx, server); err == nil {
					failures = 1
				}
			}
			server.Close()
		}
		w.publish(w.instance.Name, nil)
		w.warn(ctx, "cannot watch the locks, retrying", err)
		if c, _ := w.Cluster.Current(); failures == 3 && ctx.Err() == nil {
			for _, j := range slices.DeleteFunc(jobsOf(c, w.instance), func(j job) bool { return j.limit == 0 }) {
				w.announce(ctx, waiting(j, "running without lock_wait, because the locks of "+w.instance.Service+
					" cannot be read; the log of "+w.Host+" has the reason"))
			}
		}
		if ctxtime.Sleep(ctx, ctxtime.Backoff(failures, fastPoll, 5*time.Second)) != nil {
			return
		}
	}
}

func waiting(j job, reason string) state.Event {
	return state.Event{Kind: state.EventJobWaiting, Service: j.Service, Instance: j.Name, Host: j.Host, Reason: reason}
}

// warn logs the first failure of a step.
func (w *watch) warn(ctx context.Context, step string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil && ctx.Err() == nil && !w.logged[step] {
		w.logged[step] = true
		w.Log.WarnContext(ctx, step, "database", w.instance.Name, "err", err)
	}
}

// poll reads the locks, cancels the overdue statements and reports the queues. It returns the pause before the next poll.
func (w *watch) poll(ctx context.Context, server Server) (time.Duration, error) {
	began := time.Now()
	sessions, err := server.Sessions(ctx)
	if err != nil {
		return 0, err
	}
	c, _ := w.Cluster.Current()
	v := scene{cluster: c, database: w.instance.Service, jobs: jobsOf(c, w.instance), sessions: sessions}
	if len(v.jobs) == 0 {
		return fastPoll, nil
	}
	since := map[string]time.Time{}
	for n, s := range sessions {
		if first, seen := w.since[s.Wait]; seen {
			// The wait started before the first response and lasted past this request.
			since[s.Wait], sessions[n].waited = first, began.Sub(first)
		} else if s.Wait != "" {
			since[s.Wait] = time.Now()
		}
	}
	w.since = since
	named := w.identify(ctx, server, sessions)
	w.report(ctx, v, named)
	for _, s := range v.overdue() {
		canceled, err := server.Cancel(ctx, s)
		if err != nil {
			return 0, err
		}
		if canceled {
			e := v.cancellation(s)
			w.Log.WarnContext(ctx, "canceled a statement", "job", e.Instance, "reason", e.Reason)
			w.announce(ctx, e)
			delete(w.since, s.Wait)
		}
	}
	if v.jobs[0].limit > 0 {
		return fastPoll, nil
	}
	return slowPoll, nil
}

// identify fills in the known owners and table names, and starts to look up the others. It
// reports whether all have been looked up at least once.
func (w *watch) identify(ctx context.Context, server Server, sessions []Session) (complete bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	complete = true
	current := map[string]bool{}
	clients := map[netip.AddrPort][]string{}
	for n, s := range sessions {
		owner, traced := w.owners[s.ID]
		name, named := w.tables[s.Table]
		sessions[n].owner = owner
		sessions[n].tableName = name
		current[s.ID] = true
		if s.Client.IsValid() && owner == "" {
			clients[s.Client] = append(clients[s.Client], s.ID)
			complete = complete && traced
			sessions[n].tracing = !traced
		}
		if s.Table.OID != 0 && !named {
			complete = false
			w.naming.TryGo(func() error { w.name(ctx, server, s.Table); return nil })
		}
	}
	maps.DeleteFunc(w.owners, func(id, _ string) bool { return !current[id] })
	if len(clients) > 0 {
		w.tracing.TryGo(func() error { w.trace(ctx, clients); return nil })
	}
	return complete
}

// trace looks up the owners of sessions. clients maps an address to the IDs of its sessions.
func (w *watch) trace(ctx context.Context, clients map[netip.AddrPort][]string) {
	limited, cancel := context.WithTimeout(ctx, traceTimeout)
	defer cancel()
	found, err := w.Clients(limited, w.instance.ID, postgres.Port(w.service), slices.Collect(maps.Keys(clients)))
	w.warn(ctx, "cannot trace all connections to their instances", err)
	w.mu.Lock()
	defer w.mu.Unlock()
	for address, ids := range clients {
		if w.owners[ids[0]] = ""; len(ids) == 1 {
			w.owners[ids[0]] = found[address]
		}
	}
}

// name looks up the name of a table. After a failure, the reports have its OID.
func (w *watch) name(ctx context.Context, server Server, t Table) {
	name, err := server.TableName(ctx, t)
	w.warn(ctx, "cannot name a locked table", err)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.tables[t] = name
}

// report publishes the queues, and announces the new ones. named is the result of identify.
func (w *watch) report(ctx context.Context, v scene, named bool) {
	maps.DeleteFunc(w.announced, func(_ string, at time.Time) bool { return time.Since(at) >= announceEvery })
	var waits []problems.LockWait
	for _, q := range v.queues() {
		if q.waiter.waited < reportAfter || (!named && q.waiter.waited < namesWithin) {
			continue
		}
		waits = append(waits, v.report(q))
		key := fmt.Sprint(q.job.ID, q.blocker.ID, q.waiter.owner == q.job.ID, q.others > 0)
		if _, recent := w.announced[key]; !recent {
			w.announced[key] = time.Now()
			w.announce(ctx, waiting(q.job, v.reason(q)))
		}
	}
	w.publish(w.instance.Name, waits)
}
