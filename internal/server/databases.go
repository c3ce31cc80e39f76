package server

import (
	"net/http"
	"net/netip"
	"slices"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/observe/health"
	"github.com/supervisord/supervisord/supervisor/api"
)

// databasesHandler returns the handler for GET /v1/databases.
func (s *server) databasesHandler() func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		v := s.view(r)
		return api.Databases{At: v.now, Databases: v.databases(), Continuous: v.continuousBackups(), Standbys: v.standbys()}, nil
	}
}

// databases returns the monitored databases that still exist.
func (v view) databases() []api.Database {
	all := health.DatabaseSymptoms(v.entire, v.local.Databases)
	all = slices.DeleteFunc(all, func(d api.Database) bool { return !v.shows(d.Name) })
	for k, d := range all {
		all[k] = v.withPermittedStatements(d)
		all[k].Clients = slices.DeleteFunc(slices.Clone(d.Clients), func(c exchange.DatabaseClient) bool {
			return v.limited && c.Service != "" && !v.shows(c.Service)
		})
		// A standby itself can only tell the age of its last transaction, which grows while the
		// primary is idle.
		p, _ := v.Pairs.Get(d.Name)
		if d.Instance != "" && d.Host == p.Standby.Host && p.Standby.Streaming && d.Error == "" {
			all[k].Lag = new(p.Standby.Lag.Seconds())
		}
	}
	return all
}

func withoutClients(all []api.Database) []api.Database {
	for n := range all {
		all[n].Clients = nil
		all[n].SlowStatements = nil
	}
	return all
}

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
