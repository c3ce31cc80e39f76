package network

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/helper/relay"
	"github.com/supervisord/supervisord/internal/state"
)

// Traffic is the traffic and status of a relay on this host.
type Traffic struct {
	// Service is the remote service that the relay proxies, or "" for the
	// gateway, through which other hosts reach this host's services.
	Service string
	relay.Status
	// Problem is the reason why a remote instance cannot be reached, or empty if
	// all can. A service without a ready instance does not count as a link
	// problem.
	Problem string
}

// Traffic returns the latest traffic sample of each relay, by service.
func (n *Network) Traffic() []Traffic {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.traffic)
}

// Unreachable returns the sorted services of which this host's containers have reached no instance for a while.
func (n *Network) Unreachable() (services []string) {
	for _, t := range n.Traffic() {
		if t.Service != "" && t.Problem != "" && !reaches(t.Endpoints) {
			services = append(services, t.Service)
		}
	}
	slices.Sort(services)
	return services
}

// measureEvery is the interval between polls of the relays' metrics.
const measureEvery = 2 * time.Second

func (n *Network) measure(ctx context.Context, c state.Cluster) error {
	var all []Traffic
	links := n.links.of(c)
	for _, l := range links[n.Host] {
		t := Traffic{Service: l.Service}
		var err error
		if t.Status, err = n.Control.Ask(ctx, n.localProxy(c, l).Definition); err != nil {
			t.Problem = fmt.Sprintf("its local proxy is not running: %s", err)
		}
		t.Problem = cmp.Or(t.Problem, brokenPath(c, l, t.Endpoints))
		all = append(all, t)
	}
	if len(plan.Linked(links, n.Host)) > 0 {
		t := Traffic{}
		var err error
		if t.Status, err = n.Control.Ask(ctx, n.gateway(c).Definition); err != nil {
			t.Problem = fmt.Sprintf("the gateway is not running: %s", err)
		}
		all = append(all, t)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.traffic, n.trouble = dropTransientProblems(all, n.trouble, time.Now())
	return nil
}

// brokenPath returns why a local proxy cannot reach a remote instance, or "". Other instances may
// hide that from clients until they fail. A lost host is a problem of its own.
func brokenPath(c state.Cluster, l plan.Link, endpoints []relay.EndpointStatus) string {
	works := reaches(endpoints)
	for _, e := range endpoints {
		at := slices.IndexFunc(l.Instances, func(i state.Instance) bool { return i.ID == e.Instance })
		switch {
		case e.Problem == "":
		case !works && len(l.Instances) > 0:
			return e.Problem
		case at >= 0 && !c.OnLostHost(l.Instances[at]) && e.Problem != relay.NotProbed:
			return fmt.Sprintf("%s on %s: %s", l.Instances[at].Name, l.Instances[at].Host, e.Problem)
		}
	}
	return ""
}

// minProblemDuration is how long a problem must last before it is reported, because
// relays take time to start and instances move.
const minProblemDuration = 10 * time.Second

// dropTransientProblems clears the problems that have only just started. The trouble map
// holds the start time of each service's problem, and since is its updated
// version.
func dropTransientProblems(all []Traffic, trouble map[string]time.Time, now time.Time) (reported []Traffic, since map[string]time.Time) {
	since = map[string]time.Time{}
	for k, t := range all {
		if t.Problem == "" {
			continue
		}
		since[t.Service] = now
		if at, was := trouble[t.Service]; was {
			since[t.Service] = at
		}
		if now.Sub(since[t.Service]) < minProblemDuration {
			all[k].Problem = ""
		}
	}
	return all, since
}

// Gateways returns the source addresses from which this host's gateway connects
// to services on behalf of other hosts, as of the last Docker query.
func (n *Network) Gateways() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.gateways
}

func (n *Network) noteRelays(there []Container) {
	var all []string
	for _, k := range there {
		if k.Service == "" {
			all = append(all, k.Addresses...)
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.gateways = all
	n.relays = there
	n.listed = true
}
