package databases

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/backup/dump"
	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

const (
	// lossInterval is the shortest time between checks of what a switch would lose.
	lossInterval = time.Minute
	// maxLosses is the maximum number of losses listed of each kind.
	maxLosses = 20
)

// losses caches the last check of what a switch would lose.
type losses struct {
	found []exchange.SwitchLoss
	// failure is the error of the last check, or "".
	failure string
	due     time.Time
}

// summary describes the losses of a primary. It omits their names, which only the read role may see.
func (l losses) summary() string {
	var kinds []string
	for _, loss := range l.found {
		if kind := strings.ReplaceAll(loss.Kind, "_", " ") + "s"; loss.Kind != "pending_setting" && !slices.Contains(kinds, kind) {
			kinds = append(kinds, kind)
		}
	}
	switch {
	case len(kinds) > 0:
		slices.Sort(kinds)
		return "its " + strings.Join(kinds, " and ")
	case l.failure != "":
		return "any unlogged tables and replication slots, which could not be listed"
	}
	return ""
}

// reportsLosses reports whether the state can record what a switch away from a server would lose.
func (w *Watcher) reportsLosses(c state.Cluster, s server) bool {
	return s.paired && s.role == state.RoleServing && w.Propose != nil && c.Supports(stateformat.SafeDefaults)
}

// drainWaitsFor reports whether the drain of this host needs a current check of a server.
func (w *Watcher) drainWaitsFor(s server) bool {
	c, _ := w.Cluster.Current()
	p, _ := c.Pairs.Get(s.Name)
	return w.reportsLosses(c, s) && c.AwaitsInspection(p)
}

// inspect checks what a switch would lose, and commits the result for a primary.
func (w *Watcher) inspect(ctx context.Context, m *dump.Monitor, s server, l *losses) {
	awaited := w.drainWaitsFor(s)
	if awaited {
		l.due = time.Time{}
	}
	l.check(ctx, m)
	c, _ := w.Cluster.Current()
	p, _ := c.Pairs.Get(s.Name)
	recorded := !p.Inspected.IsZero() && p.Unreplicated == l.summary()
	// A drain that has started during the check gets the next one.
	if !w.reportsLosses(c, s) || ctx.Err() != nil || (!awaited && (recorded || c.AwaitsInspection(p))) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	if err := w.Propose(ctx, state.AdvancePair{Service: s.Name, Version: p.Version, Step: state.StepInspected, Reason: l.summary()}); err != nil {
		w.Log.WarnContext(ctx, "cannot record what a switch would lose", "service", s.Name, "err", err)
	}
}

// check updates l if a check is due.
func (l *losses) check(ctx context.Context, m *dump.Monitor) {
	began := time.Now()
	if began.Before(l.due) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	found, err := m.SwitchLosses(ctx)
	*l = losses{due: time.Now().Add(max(lossInterval, pausePerCost*time.Since(began)))}
	if err != nil {
		l.failure = text.Line(err.Error())
	}
	counts := map[string]int{}
	for _, loss := range found {
		if counts[loss.Kind]++; counts[loss.Kind] <= maxLosses {
			l.found = append(l.found, exchange.SwitchLoss(loss))
		}
	}
}
