// Package locks watches the locks of this host's PostgreSQL servers while jobs run, and enforces x-deploy.lock_wait.
//
// A statement is canceled only if all of these hold:
//   - Its connection has been traced to a socket in the job's container.
//   - It has waited for the same table lock for the job's limit, by this host's monotonic clock.
//   - Another client waits behind it.
//   - It is not CREATE INDEX CONCURRENTLY or a relative.
//   - The wait and the queue still exist in the SQL statement that cancels it.
//
// Only the events need a leader.
package locks

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/cluster/follow"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// Options configures a Guard. All fields are required.
type Options struct {
	Host    string
	Cluster follow.Writable
	// Open connects to a server until ctx is canceled.
	Open func(ctx context.Context, i state.Instance, s state.Service) (Server, error)
	// Clients is network.OwnerFinder.Clients.
	Clients func(ctx context.Context, instance string, port int, clients []netip.AddrPort) (map[netip.AddrPort]string, error)
	Log     *slog.Logger
}

// Guard watches the primaries on one host.
type Guard struct {
	Options
	events chan state.Event

	mu sync.Mutex
	// found maps the name of a database's instance to its last finding.
	found map[string]finding
}

type finding struct {
	waits []problems.LockWait
	// last is when there last was a wait.
	last time.Time
}

const (
	// maxEvents is the number of events that can wait for a leader.
	maxEvents = 64
	// commitTimeout is the timeout for one attempt to commit an event.
	commitTimeout = 5 * time.Second
	// reportedFor is how long the end of a wait is repeated in reports to the leader, because reports may be lost.
	reportedFor = 10 * time.Second
)

// New returns a Guard. Call Run to start it.
func New(o Options) *Guard {
	return &Guard{Options: o, events: make(chan state.Event, maxEvents), found: map[string]finding{}}
}

// Run watches each primary while its project has a running job, until ctx is canceled.
func (g *Guard) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { g.commitEvents(ctx) })
	type target struct{ instance, container string }
	watched := map[target]func(){}
	return follow.Watch(ctx, g.Cluster, func(ctx context.Context, c state.Cluster) follow.Next {
		wanted := map[target]state.Instance{}
		for i := range c.Instances.Values() {
			if i.Host != g.Host || i.Phase != state.Ready || i.Role != state.RoleServing {
				continue
			}
			if s, _ := c.ServiceOf(i); s.Database != nil && s.Database.Engine == "postgres" && len(jobsOf(c, i)) > 0 {
				wanted[target{i.ID, i.Container}] = i
			}
		}
		for t, stop := range watched {
			if _, still := wanted[t]; !still {
				stop()
				delete(watched, t)
			}
		}
		for t, i := range wanted {
			if watched[t] == nil {
				whileWanted, cancel := context.WithCancel(ctx)
				done := make(chan struct{})
				watched[t] = func() { cancel(); <-done }
				running.Go(func() {
					defer close(done)
					newWatch(g, c, i).run(whileWanted)
				})
			}
		}
		return follow.Next{}
	})
}

// Waits returns the waits in a database, by the name of its instance. news is set if there is a wait or if
// a wait has just ended.
func (g *Guard) Waits(instance string) (waits []problems.LockWait, news bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f, found := g.found[instance]
	if found && len(f.waits) == 0 && time.Since(f.last) > reportedFor {
		delete(g.found, instance)
	}
	return f.waits, found
}

func (g *Guard) publish(instance string, waits []problems.LockWait) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(waits) > 0 || len(g.found[instance].waits) > 0 {
		g.found[instance] = finding{waits, time.Now()}
	}
}

// announce queues an event. It never blocks, so that the guard also works without a leader.
func (g *Guard) announce(ctx context.Context, e state.Event) {
	// The second half of the queue is for cancellations.
	if e.Kind == state.EventStatementCanceled || len(g.events) < maxEvents/2 {
		select {
		case g.events <- e:
			return
		default:
		}
	}
	g.Log.WarnContext(ctx, "too many events are waiting for a leader", "job", e.Service, "dropped", e.Reason)
}

func (g *Guard) commitEvents(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case e := <-g.events:
			for attempt := 0; ; attempt++ {
				limited, cancel := context.WithTimeout(ctx, commitTimeout)
				err := g.Cluster.Propose(limited, state.Note{Event: e})
				cancel()
				if err != nil && attempt == 0 && ctx.Err() == nil {
					g.Log.WarnContext(ctx, "cannot record an event", "job", e.Service, "event", e.Reason, "err", err)
				}
				if err == nil || errors.Is(err, state.ErrRefused) || ctxtime.Sleep(ctx, fastPoll) != nil {
					break
				}
			}
		}
	}
}
