package agent

import (
	"context"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
)

// outage tracks whether Docker is unreachable. An event stream that breaks and
// reconnects immediately is not an outage.
type outage struct {
	mu sync.Mutex
	// since is when Docker was last known to be reachable, or when the agent
	// started. It is zero while Docker is reachable. refused is set if a
	// connection attempt has failed since then.
	since   time.Time
	refused bool
}

// engineTimeout is how long Docker may take to respond before it counts as unreachable.
const engineTimeout = 2 * time.Second

// begin records that a connection was lost or could not be established.
func (o *outage) begin(connected bool, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.since.IsZero() {
		o.since = now
	}
	o.refused = o.refused || !connected
}

func (o *outage) end() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.since = time.Time{}
	o.refused = false
}

// on reports whether Docker is unreachable.
func (o *outage) on(now time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return !o.since.IsZero() && (o.refused || now.Sub(o.since) >= engineTimeout)
}

// OutageOf returns a function that describes why an agent cannot reach Docker,
// or returns "" while it can.
func OutageOf(a *Agent) func() string {
	return func() string {
		if a.outage.on(time.Now()) {
			return "the container engine is unreachable"
		}
		return ""
	}
}

// withoutEngine monitors this host's instances while Docker is down. They may
// have kept running or exited with Docker, and no event reports which, so it
// dials their addresses. It takes the addresses from the state, because a newly
// started agent has no container list.
type withoutEngine struct {
	*Agent
	// refused counts the consecutive refused connections by instance.
	refused map[string]int
}

func (w withoutEngine) run(ctx context.Context) error {
	due := ctxtime.NextTick(reachEvery)
	for {
		c, changed := w.Replica.Current()
		next := due
		if c.Hosts.Len() < 2 {
			next = nil // no other host could take over
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
			continue
		case now := <-next:
			due = ctxtime.NextTick(reachEvery)
			if !w.outage.on(now) {
				clear(w.refused)
				continue
			}
		}
		for _, i := range c.OnHost(w.Host) {
			if err := w.look(ctx, c, i); err != nil && ctx.Err() == nil {
				w.Log.WarnContext(ctx, "cannot report, retrying", "instance", i.Name, "err", err)
			}
		}
	}
}

// look dials an instance that other hosts could replace, and reports it as
// failed after repeated refusals. This does not count against its service.
func (w withoutEngine) look(ctx context.Context, c state.Cluster, i state.Instance) error {
	s, _ := c.ServiceOf(i)
	replaceable := !s.HasHome() && i.Phase == state.Ready && i.Address != "" && !i.IsAdopted()
	if !replaceable || w.cutOff() != nil {
		return nil
	}
	short, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	if !refused(w.Dial(short, i.Address)) {
		delete(w.refused, i.ID)
		return nil
	}
	w.refused[i.ID]++
	if n := w.refused[i.ID]; n < reachTries || (n < restoreTries && w.listensInside(short, s, i)) {
		return nil
	}
	return w.report(ctx, state.Fail{ID: i.ID, Reason: "the container engine on " + w.Host + " is unreachable, and nothing is listening on " + i.Address, Stopped: true})
}

// restoreTries is the number of attempts for which a running container's
// published port may be closed. With live-restore, Docker removes the port
// forwarding while it starts, for seconds on a busy host. nginx retries those
// requests on other instances.
const restoreTries = int(30 * time.Second / reachEvery)

// listensInside reports whether an instance accepts connections at its
// container's own address, which does not depend on Docker.
func (w withoutEngine) listensInside(ctx context.Context, s state.Service, i state.Instance) bool {
	for _, k := range w.Containers() {
		if k.ID == i.Container && k.IP != "" && s.Ingress != nil {
			return w.Dial(ctx, net.JoinHostPort(k.IP, strconv.Itoa(s.Ingress.Port))) == nil
		}
	}
	return false
}
