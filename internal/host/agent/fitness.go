package agent

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// lossMargin is the time, in addition to the grace period, in which the leader declares a dead host lost.
const lossMargin = 5 * time.Second

// unserved returns the sites that make this host worse than the others, or nil.
//
// A site is unserved if this host reaches none of its servers, although one is on a permanent host that is not lost.
// That host serves the site, so no fault makes all hosts unfit while the cluster has a quorum.
// A host that the leader has lost is unfit with one
// such site. Any other host is unfit only if it serves no site, because each host may lack a different one.
func unserved(c state.Cluster, cfg lbconfig.Config, host string, unreachable []string) (sites []string) {
	if len(unreachable) == 0 {
		return nil
	}
	servesAny := false
	for _, site := range cfg.Sites {
		if site.Closed || c.InPreview(site.Service) {
			continue
		}
		isReachable := func(s lbconfig.Server) bool { return !slices.Contains(unreachable, s.Address) }
		if slices.ContainsFunc(slices.Concat(site.Servers, site.Reserve), isReachable) {
			servesAny = true
		} else if servesElsewhere(c, site.Service) {
			sites = append(sites, site.Service)
		}
	}
	if self, _ := c.Hosts.Get(host); servesAny && !self.IsLost() {
		return nil
	}
	return sites
}

func servesElsewhere(c state.Cluster, service string) bool {
	for i := range c.Replicas(service) {
		if i.Phase == state.Ready && !c.OnLostHost(i) && !c.InPool(i.Host) {
			return true
		}
	}
	return false
}

// judgeFitness reports whether /health must fail. left is the time until it will, or 0.
func (a *Agent) judgeFitness(c state.Cluster, cfg lbconfig.Config, unreachable []string) (unfit bool, left time.Duration) {
	leader := a.leaderAddress()
	if leader == "" {
		// No leader will declare a host lost, so there is nothing to wait for.
		if missed := missedInMinority(c, cfg, a.Host, unreachable); len(missed) > 0 {
			return a.fitness.update(missed, leader, 0)
		}
	}
	return a.fitness.update(unserved(c, cfg, a.Host, unreachable), leader, a.HostGrace+lossMargin)
}

// fitness tracks whether this host should get clients. It is safe for concurrent use.
type fitness struct {
	mu sync.Mutex
	// since is when sites became unserved, or zero.
	since time.Time
	// leader is the address of the last known leader.
	leader string
	why    string
}

// update reports whether sites have been unserved for patience. left is the time until then, or 0.
func (f *fitness) update(sites []string, leader string, patience time.Duration) (unfit bool, left time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	// A new leader starts a new grace period before it declares the instances' host lost.
	if leader != "" && leader != f.leader && f.why == "" {
		f.since = time.Time{}
	}
	f.leader = cmp.Or(leader, f.leader)
	if f.why = ""; len(sites) == 0 {
		f.since = time.Time{}
		return false, 0
	}
	f.since = cmp.Or(f.since, time.Now())
	if left = patience - time.Since(f.since); left > 0 {
		return false, left
	}
	f.why = "it reaches no instance of " + strings.Join(sites, ", ")
	return true, 0
}

// WhyUnfit returns why this host's nginx fails its /health, or "".
func (a *Agent) WhyUnfit() string {
	a.fitness.mu.Lock()
	defer a.fitness.mu.Unlock()
	return a.fitness.why
}
