package agent

import (
	"cmp"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// AssetGrace is how long the last instances of a definition still serve assets after they
// start to drain, for the pages that they have just served. A shorter drain time limits it.
const AssetGrace = 2 * time.Second

// leavers holds the draining instances that this host's nginx still requests assets from,
// keyed by instance ID.
type leavers map[string]leaver

type leaver struct {
	until time.Time
	// index is the Raft log index at which the drain started.
	index uint64
}

// update returns cfg with its leaving servers, and the leavers among them.
//
// Only a server of the applied configuration qualifies. An instance therefore never
// returns to nginx after this host has confirmed its removal, even across a restart of
// the daemon.
func (was leavers) update(c state.Cluster, applied, cfg lbconfig.Config, now time.Time) (lbconfig.Config, leavers) {
	draining := map[string]state.Instance{}
	for i := range c.Instances.Values() {
		if i.Phase == state.Draining && i.Role.Routed() && i.Unhealthy == "" {
			draining[i.Name] = i
		}
	}
	if len(draining) == 0 {
		return cfg, nil
	}
	routed := map[string][]lbconfig.Server{}
	for _, site := range applied.Sites {
		routed[site.Service] = slices.Concat(site.Leaving, site.Servers)
	}
	is := leavers{}
	cfg.Sites = slices.Clone(cfg.Sites)
	for n, site := range cfg.Sites {
		for _, server := range site.Reserve {
			// A reserve may serve a page at any time. Its grace starts with its drain.
			if needsAssetsOf(site, server) {
				cfg.Sites[n].Leaving = append(cfg.Sites[n].Leaving, server)
			}
		}
		for _, server := range routed[site.Service] {
			i, ok := draining[server.Instance]
			if !ok || i.Reserve || i.Address != server.Address || !needsAssetsOf(site, server) {
				continue
			}
			until := cmp.Or(was[i.ID].until, now.Add(min(AssetGrace, DrainTime(c, site.Service))))
			if now.Before(until) {
				is[i.ID] = leaver{until, i.PhaseIndex}
				cfg.Sites[n].Leaving = append(cfg.Sites[n].Leaving, server)
			}
		}
	}
	return cfg, is
}

// needsAssetsOf reports whether a site serves pages, but has no server left with the
// assets of the given one.
func needsAssetsOf(site lbconfig.Site, server lbconfig.Server) bool {
	if len(site.Servers) == 0 || site.Closed || site.Ingress.Protocol == lbconfig.ProtocolGRPC {
		return false
	}
	return !slices.ContainsFunc(site.Servers, func(s lbconfig.Server) bool { return s.Definition == server.Definition })
}

// confirmable returns the highest Raft log index that this host may confirm. Confirming
// the start of a drain would allow the instance to be stopped.
func (all leavers) confirmable(index uint64) uint64 {
	for _, l := range all {
		index = min(index, l.index-1)
	}
	return index
}

// wait returns the time until the first leaver expires, or limit if that is shorter.
func (all leavers) wait(limit time.Duration) time.Duration {
	for _, l := range all {
		limit = min(limit, max(time.Millisecond, time.Until(l.until)))
	}
	return limit
}
