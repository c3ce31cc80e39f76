package server

import (
	"net/netip"
	"slices"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/supervisor/api"
)

// withPermittedStatements returns a sample without the statements and table names that the caller may not read.
func (v view) withPermittedStatements(d api.Database) api.Database {
	d.SlowStatements = slices.DeleteFunc(slices.Clone(d.SlowStatements), func(s exchange.SlowStatement) bool {
		_, notAddress := netip.ParseAddr(s.Client)
		ofInstance := s.Client != "" && notAddress != nil
		return !v.reader || (v.limited && ofInstance && !v.shows(s.Client))
	})
	if !v.reader {
		d.SwitchLosses = nil
		d.SwitchLossesError = ""
		d.LockWaits = slices.Clone(d.LockWaits)
		for n := range d.LockWaits {
			d.LockWaits[n].Table = ""
		}
	}
	return d
}
