package agent

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// AssetGrace is how long the last instances of a definition still serve assets after they have
// stopped getting requests for pages. A shorter drain time limits it.
const AssetGrace = 2 * time.Second

// leavers holds the draining instances that this host's nginx still requests assets from,
// keyed by instance ID.
type leavers map[string]leaver

type leaver struct {
	until time.Time
	// index is the Raft log index at which the drain started.
	index uint64
	// inReserve is set while the instance keeps running anyway. Its grace passes meanwhile.
	inReserve bool
}

// update returns cfg with its leaving servers, and the leavers among them.
//
// Only a server of the applied configuration qualifies. An instance therefore never
// returns to nginx after this host has confirmed its removal, even across a restart of
// the daemon.
func (was leavers) update(c state.Cluster, applied, cfg lbconfig.Config, now time.Time) (lbconfig.Config, leavers) {
	draining := map[string]state.Instance{}
	// ailing is the set of services whose reserve may be serving pages.
	ailing := map[string]bool{}
	for i := range c.Instances.Values() {
		ailing[i.Service] = ailing[i.Service] || i.Unhealthy != "" || i.Avoided != "" || i.Phase == state.Failed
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
		afterGrace := func() time.Time { return now.Add(min(AssetGrace, DrainTime(c, site.Service))) }
		for _, server := range site.Reserve {
			if !needsAssetsOf(site, server) {
				continue
			}
			cfg.Sites[n].Leaving = append(cfg.Sites[n].Leaving, server)
			if i, ok := draining[server.Instance]; ok && !ailing[site.Service] {
				is[i.ID] = leaver{until: cmp.Or(was[i.ID].until, afterGrace()), inReserve: true}
			}
		}
		for _, server := range routed[site.Service] {
			i, ok := draining[server.Instance]
			if !ok || i.Reserve || i.Address != server.Address || !needsAssetsOf(site, server) {
				continue
			}
			if until := cmp.Or(was[i.ID].until, afterGrace()); now.Before(until) {
				is[i.ID] = leaver{until: until, index: i.PhaseIndex}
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
		if !l.inReserve {
			index = min(index, l.index-1)
		}
	}
	return index
}

// wait returns the time until the first leaver expires, or limit if that is shorter.
func (all leavers) wait(limit time.Duration) time.Duration {
	for _, l := range all {
		if !l.inReserve {
			limit = min(limit, max(time.Millisecond, time.Until(l.until)))
		}
	}
	return limit
}

// requestsEvery is the interval at which the hosts are queried for requests that have outlasted the drain time.
const requestsEvery = 500 * time.Millisecond

// awaitRequests delays a stop beyond the default drain time while nginx still waits for a response.
func (a *Agent) awaitRequests(ctx context.Context, c state.Cluster, op Op) error {
	i := op.Instance
	isOverdue := i.Phase == state.Draining && !time.Now().Before(op.End)
	if a.Awaited == nil || !isOverdue || c.InPreview(i.Service) {
		return nil
	}
	s := definitionOf(c, i, op.Container)
	for end := op.End.Add(s.RequestDrain() - s.Drain); time.Now().Before(end); {
		if c, _ := a.Replica.Current(); !othersServe(c, i.Service) || !a.Awaited(ctx, i.Address) {
			// The application may still be sending the end of a response.
			return a.quiet(ctx, op.Container, time.Now().Add(requestsEvery))
		}
		if err := ctxtime.Sleep(ctx, requestsEvery); err != nil {
			return err
		}
	}
	return nil
}

// othersServe reports whether a service has a ready instance. Otherwise, all its clients may be waiting for this stop.
func othersServe(c state.Cluster, service string) bool {
	for i := range c.Replicas(service) {
		if i.Phase == state.Ready {
			return true
		}
	}
	return false
}

// maxJobWait is the time after which a job counts as stuck, as it does in samples.
const maxJobWait = 24 * time.Hour

// awaitJobs delays an optional stop or pause until the container has no declared job.
func (a *Agent) awaitJobs(ctx context.Context, op Op) error {
	if a.Work == nil || !op.Instance.AfterJobs {
		return nil
	}
	k := op.Container
	if k.PID == 0 {
		// After a restart of the daemon, the container has only been listed.
		inspected, err := a.Engine.Inspect(ctx, k.ID)
		a.warnUnreadWork(ctx, k, err)
		k.PID = inspected.PID
	}
	end := time.Now().Add(maxJobWait)
	var awaited []string
	for first := true; k.PID != 0 && time.Now().Before(end); first = false {
		jobs, err := a.Work.Jobs(k.PID)
		a.warnUnreadWork(ctx, k, err)
		if first {
			awaited = jobs
		}
		c, _ := a.Replica.Current()
		if isScaleIn(c, op.Instance.Service) {
			// A worker takes further jobs until its stop signal, so it may never be idle.
			jobs = slices.DeleteFunc(slices.Clone(jobs), func(job string) bool { return !slices.Contains(awaited, job) })
		}
		if len(jobs) == 0 || !stopCanWait(c, op.Instance.ID) {
			return nil
		}
		if first {
			a.Log.InfoContext(ctx, "waiting for declared jobs before stopping an instance", "instance", k.Name, "jobs", len(jobs))
		}
		if err := ctxtime.Sleep(ctx, jobsEvery); err != nil {
			return err
		}
	}
	return nil
}

func isScaleIn(c state.Cluster, service string) bool {
	s, _ := c.Service(service)
	return s.Autoscale != nil && !c.Asleep(service)
}

// stopCanWait reports whether a drain is still optional: nothing since its start needs the instance gone.
func stopCanWait(c state.Cluster, id string) bool {
	i, _ := c.Instances.Get(id)
	c = c.For(i.Service)
	s, _ := c.Service(i.Service)
	scale, _ := c.Scales.Get(i.Service)
	host, _ := c.Hosts.Get(i.Host)
	if !i.AfterJobs || s.Hash != i.Revision {
		return false
	}
	for t := range c.Tasks.Values() {
		if t.Kind != state.TaskBackup && t.Uses() != "" && c.Owns(t.Uses()) {
			// The project's data is being restored or moved.
			return false
		}
	}
	restarted := scale.Restart != nil && scale.Restart.Began.After(i.PhaseAt)
	byOperator := scale.Stopped() || host.Draining || restarted
	blocksWake := scale.Sleep.Waking && (s.Stateful || s.Update.StopFirst)
	return !byOperator && !blocksWake
}

// swapGrace is the grace period of a stateless instance that has used up its time before the swap of a restore.
const swapGrace = time.Second

var errSwapWaits = errors.New("a restore is waiting to swap its data")

// untilSwap returns a context that is canceled once a leaving instance has held up the swap of a restore for too
// long. The rollback may start at any time during a stop. The caller must call done.
func (a *Agent) untilSwap(ctx context.Context, id string) (limited context.Context, done func()) {
	limited, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for limited.Err() == nil {
			c, changed := a.Replica.Current()
			i, _ := c.Instances.Get(id)
			if left, isAwaited := c.TimeBeforeSwap(i); isAwaited {
				if ctxtime.Sleep(limited, left) == nil && a.holdsUpSwap(id) {
					cancel(errSwapWaits)
				}
				continue
			}
			select {
			case <-limited.Done():
			case <-changed:
			}
		}
	})
	return limited, func() { cancel(nil); watcher.Wait() }
}

func (a *Agent) holdsUpSwap(id string) bool {
	c, _ := a.Replica.Current()
	i, _ := c.Instances.Get(id)
	_, isAwaited := c.TimeBeforeSwap(i)
	return isAwaited
}

// unlessSwapWaits returns err, or nil if untilSwap has caused it.
func unlessSwapWaits(limited context.Context, err error) error {
	if errors.Is(context.Cause(limited), errSwapWaits) {
		return nil
	}
	return err
}

// stopForSwap stops a stateless instance whose writes a restore discards.
func (a *Agent) stopForSwap(ctx context.Context, c state.Cluster, op Op) error {
	killed, err := a.stopContainer(ctx, op.Container, swapGrace)
	if err != nil || killed == "" {
		return err
	}
	return a.reportKill(ctx, op.Instance, "a restore was waiting to replace the data, which discards its writes")
}
