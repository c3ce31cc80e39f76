package api

import (
	"net/http"
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/observe/health"
)

// Databases is the response to GET /v1/databases.
type Databases struct {
	At time.Time `json:"at"`
	// Databases lists the databases of the cluster's services and the external
	// databases that are backed up, sorted by name.
	Databases []Database `json:"databases"`
	// Continuous lists the continuous backups, sorted by service.
	Continuous []ContinuousBackup `json:"continuous,omitempty"`
	// Standbys lists the services that set x-database.standby, sorted by name.
	Standbys []Standby `json:"standbys,omitempty"`
}

// databasesHandler returns the handler for GET /v1/databases.
func (s *server) databasesHandler() func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		v := s.view(r)
		return Databases{At: v.now, Databases: v.databases(), Continuous: v.continuousBackups(), Standbys: v.standbys()}, nil
	}
}

// databases returns the monitored databases that still exist.
func (v view) databases() []Database {
	all := health.DatabaseSymptoms(v.entire, v.local.Databases)
	all = slices.DeleteFunc(all, func(d Database) bool { return !v.shows(d.Name) })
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

func withoutClients(all []Database) []Database {
	for n := range all {
		all[n].Clients = nil
		all[n].SlowStatements = nil
	}
	return all
}
