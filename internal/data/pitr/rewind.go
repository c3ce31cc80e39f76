package pitr

import (
	"context"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/internal/data/postgres"
	"github.com/supervisord/supervisord/internal/state"
)

// chainAhead returns an open chain that can restore WAL that a server has lost. The state must have
// been read before the status. A restore closes the chains.
func chainAhead(c state.Cluster, service string, f postgres.Status) (state.Chain, bool) {
	a, _ := c.Archives.Get(service)
	for _, h := range a.Chains {
		sameHistory := f.System == h.Source.System && f.Timeline == currentSource(h).Timeline
		if sameHistory && state.LSN(f.Position) < h.Head().End && canUndoRewind(h) && !c.StorageChangedAfter(service, h) {
			return h, true
		}
	}
	return state.Chain{}, false
}

const (
	// catchUpTimeout is how long a spool may stand still before a server is judged without it.
	catchUpTimeout = time.Minute
	// catchUpEvery is the interval between two comparisons of a server with a target.
	catchUpEvery = time.Second
)

// mayBeRewound reports whether foreign WAL in a target may mean that this host has gone back in time.
func (u *uploader) mayBeRewound(c state.Cluster, h state.Chain) (bool, error) {
	// WAL that appears after the first comparison comes from a clone, which must not stop the original.
	if home, _ := c.Homes.Get(u.service); u.compared || home.Host != u.Host || !canUndoRewind(h) {
		return false, nil
	}
	// A snapshot includes the spool. If the spool was deleted, even this host's last uploads look foreign.
	segments, err := u.spoolOf(u.service, h).segments()
	return len(segments) > 0, err
}

// serverLacks reports whether the database's history lacks a piece that the spool lacks. The spool alone does
// not show that, because it also goes back with a copy of the state directory. The position alone does not
// either, because new writes soon take an older server past the piece. So serverLacks waits until the receiver
// has streamed the server's WAL for that range.
func (u *uploader) serverLacks(ctx context.Context, p span) (bool, error) {
	received := u.copy.End
	for deadline := time.Now().Add(u.catchUpTimeout); ; {
		c, _ := u.Cluster.Current()
		h, _ := chainOf(c, u.service, u.chain)
		if !canUndoRewind(h) {
			return false, nil
		}
		s := u.spoolOf(u.service, h)
		end, err := s.reach(received, p.to)
		if err != nil {
			return false, err
		}
		if end >= p.to {
			own, err := s.wrote(p)
			return !own, err
		}
		if end > received || awaitsServer(c, u.service) {
			received, deadline = end, time.Now().Add(u.catchUpTimeout)
		}
		f, err := u.serverStatus(ctx, c)
		overdue := !time.Now().Before(deadline)
		if err == nil {
			if lacks, known := judgeServer(h, f, end, p.to); known || overdue {
				return lacks, nil
			}
		} else if overdue && ctx.Err() == nil {
			u.Log.WarnContext(ctx, "cannot compare a database with its WAL archive, assuming that it is behind", "service", u.service, "err", err)
			return true, nil
		}
		if !u.pause(ctx, catchUpEvery, nil) {
			return false, ctx.Err()
		}
	}
}

// judgeServer decides from a server's status whether it lacks the WAL between the end of the spool and the end
// of the archive. If known is false, the result applies only if the receiver gets no further, as when the
// server has already removed the segments.
func judgeServer(h state.Chain, f postgres.Status, spooled, archived state.LSN) (lacks, known bool) {
	slot, exists := f.Slots.Get(SlotName(h.ID))
	switch {
	case f.System != h.Source.System || f.Timeline != currentSource(h).Timeline:
		// The database was replaced on purpose.
		return false, true
	case state.LSN(f.Position) < archived:
		return true, true
	case !exists || slot.Lost:
		// The server has outlived the chain.
		return false, true
	}
	// If the slot is ahead of the spool, the server has sent WAL to a newer spool, and has not gone back with this one.
	return state.LSN(f.Position-uint64(slot.Retained)) <= spooled, false
}

// awaitsServer reports whether a database is stopped, or is starting and may be recovering from a crash.
func awaitsServer(c state.Cluster, service string) bool {
	for i := range c.Replicas(service) {
		if i.Phase == state.Starting {
			return true
		}
	}
	scale, _ := c.Scales.Get(service)
	return scale.Wanted() == 0
}

// serverStatus queries the primary, which must be on this host.
func (u *uploader) serverStatus(ctx context.Context, c state.Cluster) (postgres.Status, error) {
	i, ready := primary(c, u.service)
	if !ready || i.Host != u.Host {
		return postgres.Status{}, fmt.Errorf("%s has no ready instance on %s", u.service, u.Host)
	}
	p, err := newServer(u.Containers, i.Container, c.For(u.service).Spec.Services[u.service])
	if err != nil {
		return postgres.Status{}, err
	}
	return p.Status(ctx)
}

// canUndoRewind reports whether a database should stop so that it can be restored from a chain.
func canUndoRewind(h state.Chain) bool {
	return h.Open() && len(h.Bases) > 0
}
