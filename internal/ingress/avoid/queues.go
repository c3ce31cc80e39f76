package avoid

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/lbconfig"
)

// queueWindow is the period of a queue's rates. It is that of the request rates, to which they are added.
const queueWindow = 4 * time.Second

// polledQueue is one report of nginx on a site's queue.
type polledQueue struct {
	at time.Time
	lbconfig.SiteQueue
}

// recordQueues adds the latest poll to the recent ones.
func (t *Tracker) recordQueues() {
	queues := make(map[string][]polledQueue, len(t.polled))
	for name, site := range t.polled {
		all := t.queues[name]
		if n := len(all); n > 0 && (site.Queue.Shed < all[n-1].Shed || site.Queue.Served < all[n-1].Served) {
			all = nil // nginx has restarted
		}
		for len(all) > 0 && t.polledAt.Sub(all[0].at) > queueWindow {
			all = all[1:]
		}
		queues[name] = append(all, polledQueue{t.polledAt, site.Queue})
	}
	t.queues = queues
}

// Overloads returns the sites for which nginx has held or shed requests within queueWindow of the last call of Observe.
func (t *Tracker) Overloads() map[string]problems.Overload {
	if time.Since(t.polledAt) > queueWindow {
		return nil
	}
	overloads := map[string]problems.Overload{}
	for name, all := range t.queues {
		first := all[0]
		last := all[len(all)-1]
		hasHeld := slices.ContainsFunc(all, func(q polledQueue) bool { return q.Held > 0 })
		if !hasHeld && first.Shed == last.Shed {
			continue
		}
		o := problems.Overload{Held: last.Held, WaitSeconds: last.Seconds}
		o.Route, o.Client = parseCause(last.Cause)
		if seconds := last.at.Sub(first.at).Seconds(); seconds > 0 {
			o.Served = float64(last.Served-first.Served) / seconds
			o.Excess = (float64(last.Shed-first.Shed) + float64(last.Held-first.Held)) / seconds
		}
		overloads[name] = o
	}
	return overloads
}

// parseCause returns the parts of lbconfig.SiteQueue.Cause that anyone may read.
func parseCause(cause string) (heldRoute, client string) {
	kind, name, _ := strings.Cut(cause, " ")
	if address, err := netip.ParseAddr(name); kind == "client" && err == nil {
		return "", address.String()
	}
	if method, path, ok := strings.Cut(name, " "); kind == "route" && ok {
		return traffic.RedactRoute(string(traffic.AppendRoute(nil, []byte(method), []byte(path)))), ""
	}
	return "", ""
}
