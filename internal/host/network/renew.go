package network

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// idleWithin is how long Renew waits for a relay's connections to close.
const idleWithin = 2 * time.Second

// Renew replaces a relay's container, unless that could cut or refuse a connection. reroute must bring the
// targets of a service's load balancer up to date.
func (n *Network) Renew(ctx context.Context, id string, reroute func(ctx context.Context, service string) error) error {
	if err := n.reconciling.Acquire(ctx, 1); err != nil {
		return err
	}
	defer n.reconciling.Release(1)
	there, err := n.Engine.List(ctx)
	if err != nil {
		return err
	}
	at := slices.IndexFunc(there, func(k Container) bool { return k.ID == id })
	if at < 0 || !n.dispensable(there[at]) {
		return nil
	}
	k := there[at]
	// The next pass restores the relay, whatever happens here.
	n.done = ""
	n.withdraw(k)
	if k.Unnamed {
		err = reroute(ctx, k.Service)
	}
	if err != nil || !n.becomesIdle(ctx, k) {
		n.noteRelays(there)
		return err
	}
	n.Log.InfoContext(ctx, "replacing an outdated relay", "container", k.Name)
	if err := n.Engine.Remove(ctx, k.ID); err != nil {
		return fmt.Errorf("remove %s: %w", k.Name, err)
	}
	c, _ := n.Cluster.Current()
	err = n.reconcileLocked(ctx, c)
	if _, runs := n.running(k.Definition); runs && errors.Is(err, errBusy) {
		// Another relay awaits its removal.
		return nil
	}
	return err
}

// becomesIdle reports whether a relay's connections close within idleWithin, while it stays dispensable.
func (n *Network) becomesIdle(ctx context.Context, k Container) bool {
	for end := time.Now().Add(idleWithin); time.Now().Before(end); {
		// The relay may not have accepted its newest connection yet.
		if ctxtime.Sleep(ctx, usedWithin) != nil || !n.dispensable(k) {
			return false
		}
		// A relay that does not respond may be busy.
		if s, err := n.Control.Ask(ctx, k.Definition); err == nil && s.Open+s.Waiting == 0 {
			return true
		}
	}
	return false
}

// dispensable reports whether no new connection needs a relay.
func (n *Network) dispensable(k Container) bool {
	if !n.Cluster.Connected() {
		return false
	}
	c, _ := n.Cluster.Current()
	links := n.links.of(c)
	if k.Service == "" {
		return len(plan.Linked(links, n.Host)) == 0 && len(n.tunneled(c)) == 0
	}
	at := slices.IndexFunc(links[n.Host], func(l plan.Link) bool { return n.localProxy(c, l).Definition == k.Definition })
	if at < 0 {
		// retire removes it.
		return false
	}
	l := links[n.Host][at]
	if l.Shared && k.Unnamed {
		// The load balancer can use this host's instances meanwhile.
		healthy := slices.DeleteFunc(ready(c, l.Service, n.Host), func(i state.Instance) bool { return i.Unhealthy != "" || i.Avoided != "" })
		return len(n.reachable(healthy)) > 0
	}
	return !slices.ContainsFunc(c.OnHost(n.Host), func(i state.Instance) bool { return i.Phase != state.Done })
}
