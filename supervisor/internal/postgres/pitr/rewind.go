package pitr

import (
	"context"

	"github.com/supervisord/supervisord/supervisor/internal/postgres/admin"
	"github.com/supervisord/supervisord/supervisor/internal/stateformat"
	"github.com/supervisord/supervisord/supervisor/state"
)

// chainAhead returns an open chain that can restore WAL that a server has lost. The state must have
// been read before the status. A restore closes the chains.
func chainAhead(c state.Cluster, service string, f admin.Status) (state.Chain, bool) {
	a, _ := c.Archives.Get(service)
	for _, h := range a.Chains {
		sameHistory := f.System == h.Source.System && f.Timeline == currentSource(h).Timeline
		if sameHistory && state.LSN(f.Position) < h.Head().End && canUndoRewind(c, h) && !storageChanged(c, service, h) {
			return h, true
		}
	}
	return state.Chain{}, false
}

// reportRewind stops a database if the foreign WAL in a target shows that this host has gone back in time.
func (u *uploader) reportRewind(ctx context.Context, c state.Cluster, h state.Chain) error {
	// WAL that appears after the first comparison comes from a clone, which must not stop the original.
	if home, _ := c.Homes.Get(u.service); u.compared || home.Host != u.Host || !canUndoRewind(c, h) {
		return nil
	}
	// A snapshot includes the spool. If the spool was deleted, even this host's last uploads look foreign.
	if segments, err := u.spoolOf(u.service, h).segments(); err != nil || len(segments) == 0 {
		return err
	}
	return u.propose(ctx, state.ReportRewind{Service: u.service, Host: u.Host, Chain: h.ID})
}

// canUndoRewind reports whether a database should stop so that it can be restored from a chain.
func canUndoRewind(c state.Cluster, h state.Chain) bool {
	return h.Open() && len(h.Bases) > 0 && c.Supports(stateformat.Avoidance)
}

// storageChanged reports whether a service was given other storage after a chain's last transaction.
func storageChanged(c state.Cluster, service string, h state.Chain) bool {
	for s := range c.Storage.Values() {
		if s.Service == service && s.Replaced.After(h.Head().Until) {
			return true
		}
	}
	return false
}
