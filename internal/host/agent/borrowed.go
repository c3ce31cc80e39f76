package agent

import (
	"slices"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// Borrower is the state of a host that gets another member's state while it has no leader.
type Borrower interface {
	// Newest is like Replica.Current, but returns a borrowed state while that is newer.
	Newest() (c state.Cluster, changed <-chan struct{}, borrowed bool)
	// HasBorrowed reports whether the host has borrowed a state since the daemon started.
	HasBorrowed() bool
	// LeaderAddress returns the address of this host's leader, or "".
	LeaderAddress() string
}

// routingState returns the state that nginx follows. No container may be started or stopped on a borrowed state.
func (a *Agent) routingState() (c state.Cluster, changed <-chan struct{}, borrowed bool) {
	if a.Borrower != nil {
		return a.Borrower.Newest()
	}
	c, changed = a.Replica.Current()
	return c, changed, false
}

func (a *Agent) hasBorrowed() bool {
	return a.Borrower != nil && a.Borrower.HasBorrowed()
}

func (a *Agent) leaderAddress() string {
	if a.Borrower != nil {
		return a.Borrower.LeaderAddress()
	}
	return ""
}

// withStranded gives a lost host its own instances for each site of which it reaches no other. The leader has
// given up on them, and they may be outdated, but they still run.
func (a *Agent) withStranded(cfg lbconfig.Config, c state.Cluster, unreachable []string) lbconfig.Config {
	if self, _ := c.Hosts.Get(a.Host); !self.IsLost() {
		return cfg
	}
	isReachable := func(s lbconfig.Server) bool { return !slices.Contains(unreachable, s.Address) }
	cfg.Sites = slices.Clone(cfg.Sites)
	for n, site := range cfg.Sites {
		if len(site.Servers) == 0 || slices.ContainsFunc(slices.Concat(site.Servers, site.Reserve), isReachable) {
			continue
		}
		for i := range c.Replicas(site.Service) {
			k, _ := a.view.get(i.ID)
			if i.Host == a.Host && i.Phase == state.Failed && i.Reusable && i.Address != "" && k.Running && !c.HoldsData(i) {
				server := lbconfig.Server{Instance: i.Name, Address: i.Address, Definition: i.Revision}
				cfg.Sites[n].Reserve = append(slices.Clip(cfg.Sites[n].Reserve), server)
			}
		}
	}
	return cfg
}
