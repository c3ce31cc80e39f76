package databases

import (
	"context"
	"time"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
)

const (
	// collationInterval is the time between checks of collations. A new image starts a new watch, so only an
	// external database changes in between. repairInterval applies while there are findings.
	collationInterval = time.Hour
	repairInterval    = time.Minute
	// pausePerCost lengthens repairInterval to a multiple of the duration of a check, for servers with many databases.
	pausePerCost = 60
	// maxCollations is the maximum number of stale collations listed.
	maxCollations = 20
)

// collations caches the last check of a server's collations.
type collations struct {
	stale []exchange.StaleCollation
	due   time.Time
	// failing is set if the last check failed.
	failing bool
}

// checkCollations updates c if a check is due. A failure does not invalidate the sample.
func (w *Watcher) checkCollations(ctx context.Context, m *dump.Monitor, name string, c *collations) {
	began := time.Now()
	if began.Before(c.due) {
		return
	}
	limited, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	found, err := m.StaleCollations(limited)
	if err != nil && !c.failing && ctx.Err() == nil {
		w.Log.WarnContext(ctx, "cannot check all collation versions", "database", name, "err", text.Line(err.Error()))
	}
	// The first failure may be temporary. A later one keeps no finding alive, because a database that
	// always rejects the account would otherwise hide the repair of another.
	retry := err != nil && !c.failing
	if c.failing = err != nil; !retry || len(found) > 0 {
		c.stale = nil
		for _, s := range found[:min(len(found), maxCollations)] {
			c.stale = append(c.stale, exchange.StaleCollation(s))
		}
	}
	if c.due = time.Now().Add(collationInterval); retry || len(c.stale) > 0 {
		c.due = time.Now().Add(max(repairInterval, pausePerCost*time.Since(began)))
	}
}
