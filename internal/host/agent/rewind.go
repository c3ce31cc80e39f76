package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/state"
)

// standbyReportDelay is the time in which a standby reports its position once its primary is gone.
const standbyReportDelay = 5 * time.Second

// suspectedFor is how long after a host's disk has gone back in time a doubt about its data holds a primary.
const suspectedFor = 5 * time.Minute

var errRewound = errors.New("its data has gone back in time")

// awaitStandbyPosition delays the start of a primary on a host that may have been booted from a snapshot,
// until the state has the standby's last position.
func (a *Agent) awaitStandbyPosition(ctx context.Context, c state.Cluster, i state.Instance) error {
	if _, hasStandby := c.StandbyOf(i.Service); !hasStandby || !a.isSuspected(c, i) {
		return nil
	}
	return ctxtime.Sleep(ctx, standbyReportDelay)
}

// isSuspected reports whether the host's disk has just been found to have gone back in time.
func (a *Agent) isSuspected(c state.Cluster, i state.Instance) bool {
	scale, _ := c.Scales.Get(i.Service)
	isRecent := scale.Rewind.Host == a.Host && a.Now().Sub(scale.Rewind.Since) < suspectedFor
	return i.Role == state.RoleServing && isRecent
}

// findRewind reports whether the data in a primary's container lacks WAL that its archive or its standby has, and
// the time of the data's last write if that is known. In doubt, only a suspected host counts as rewound.
func (a *Agent) findRewind(ctx context.Context, c state.Cluster, i state.Instance, container string) (dataTime time.Time, isRewound bool) {
	if i.Role != state.RoleServing {
		return dataTime, false
	}
	known, isInDoubt := c.KnownWALOf(i.Service), a.LacksWAL == nil
	for _, wal := range known {
		if a.LacksWAL == nil {
			break
		}
		lacks, at, err := a.LacksWAL(ctx, container, wal)
		if err != nil {
			a.Log.WarnContext(ctx, "cannot check whether a database's data has gone back in time", "instance", i.Name, "err", err)
			isInDoubt = true
		} else if lacks {
			return at, true
		}
	}
	if p, _ := c.Pairs.Get(i.Service); p.Standby.Stage == state.StandbyBuilt {
		// The recorded position of a standby that is down may be old.
		standby, _ := c.StandbyOf(i.Service)
		isInDoubt = isInDoubt || standby.Phase != state.Ready || c.OnLostHost(standby)
	}
	return dataTime, len(known) > 0 && isInDoubt && a.isSuspected(c, i)
}

// holdIfRewound returns errRewound, and holds the service, if a new primary must not start on its data.
func (a *Agent) holdIfRewound(ctx context.Context, i state.Instance, container string) error {
	c, _ := a.Replica.Current()
	dataTime, isRewound := a.findRewind(ctx, c, i, container)
	if !isRewound {
		return nil
	}
	if err := a.commit(ctx, state.ReportRewind{Service: i.Service, Host: a.Host, Instance: i.ID, DataTime: dataTime}); err != nil {
		return fmt.Errorf("%w: %w", errRewound, err)
	}
	return errRewound
}
