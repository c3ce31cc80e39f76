package problems

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// Problems of databases that are reachable.
const (
	// ConnectionsHigh means that a database is close to its connection limit.
	ConnectionsHigh Key = "database_connections"
	// PoolsTooLarge means that a database would exceed its connection limit if
	// a service scaled out to its maximum.
	PoolsTooLarge Key = "database_pools"
	// CollationChanged means that a PostgreSQL server may sort text differently than when its indexes were built.
	CollationChanged Key = "database_collation"
)

// Database is a database server's connection usage and the state of its collations.
type Database struct {
	Name string
	// Connections is the number of open connections. Limit is the number
	// available to applications, or 0 if it is unknown.
	Connections, Limit int
	// Refuses is set if the server has rejected a query for lack of connections.
	Refuses bool
	// Pools maps service name to its connections.
	Pools map[string]Pool
	// StaleCollations lists the collations whose version has changed.
	StaleCollations []StaleCollation
	// LockWaits lists the waits for locks while a job runs.
	LockWaits []LockWait
}

// StaleCollation is a collation whose version differs from the version that a database has recorded.
// Collation is empty for the default collation, and a version is empty if the library has none.
type StaleCollation struct{ Database, Collation, Recorded, Actual string }

// Pool is the total connections of those instances of a service that the
// database can tell apart.
type Pool struct{ Instances, Connections int }

// connectionsHigh is the fraction of the connection limit at which
// ConnectionsHigh is reported.
const connectionsHigh = 0.8

func (v View) databases() (all []Problem) {
	// A standby has the same collations as its primary.
	stale := map[string]bool{}
	for _, d := range v.Databases {
		if len(d.StaleCollations) > 0 && !stale[d.Name] {
			stale[d.Name], all = true, append(all, d.collationChanged())
		}
		if len(d.LockWaits) > 0 {
			all = append(all, d.locked())
		}
		if d.Limit == 0 && !d.Refuses {
			continue
		}
		if p, high := d.high(); high {
			all = append(all, p)
			continue
		}
		for _, service := range slices.Sorted(maps.Keys(d.Pools)) {
			if p, tooLarge := v.pool(d, service); tooLarge {
				all = append(all, p)
			}
		}
	}
	return all
}

func (d Database) collationChanged() Problem {
	var names []string
	for _, s := range d.StaleCollations {
		if !slices.Contains(names, s.Database) {
			names = append(names, s.Database)
		}
	}
	first := d.StaleCollations[0]
	return Problem{
		Key: CollationChanged, Severity: state.SeverityWarning, Subject: AboutDatabase.Subject(d.Name),
		Summary: fmt.Sprintf("database %s may have corrupt text indexes in %s: the version of %s has changed from %s to %s",
			d.Name, strings.Join(names, ", "), cmp.Or(first.Collation, "the default collation"),
			cmp.Or(first.Recorded, "none"), cmp.Or(first.Actual, "none")),
		Hint: "in each of these databases, run REINDEX DATABASE NAME, and then " + first.refresh(),
	}
}

// refresh returns the statement that records the actual version.
func (s StaleCollation) refresh() string {
	// REFRESH rejects a change from or to a library without versions.
	versioned := s.Recorded != "" && s.Actual != ""
	switch {
	case !versioned:
		return "record the new version as the runbook describes"
	case s.Collation != "":
		return "ALTER COLLATION " + s.Collation + " REFRESH VERSION"
	}
	return "ALTER DATABASE NAME REFRESH COLLATION VERSION"
}

func (d Database) high() (Problem, bool) {
	if !d.Refuses && float64(d.Connections) < connectionsHigh*float64(d.Limit) {
		return Problem{}, false
	}
	p := Problem{
		Key: ConnectionsHigh, Severity: state.SeverityWarning, Subject: AboutDatabase.Subject(d.Name),
		Summary: fmt.Sprintf("database %s is using %d of the %d connections available to applications", d.Name, d.Connections, d.Limit),
		Hint: "run supervisord databases to see which clients hold them; " +
			"reduce connection pool sizes or raise the database's connection limit",
	}
	if d.Connections >= d.Limit {
		p.Severity = state.SeverityError
	}
	if d.Refuses {
		p.Summary = fmt.Sprintf("database %s has run out of connections, and rejects new ones", d.Name)
		p.Hint = "reduce connection pool sizes or raise the database's connection limit"
	}
	return p, true
}

// pool predicts whether a service at its maximum would exceed the connection
// limit. A service scales out under load, which is when its connections must
// not be refused.
func (v View) pool(d Database, service string) (Problem, bool) {
	s := v.definition(service)
	pool := d.Pools[service]
	if s.Autoscale == nil || pool.Instances == 0 {
		return Problem{}, false
	}
	instances := 0
	for i := range v.Cluster.Replicas(service) {
		if i.Phase == state.Ready {
			instances++
		}
	}
	each := (pool.Connections + pool.Instances - 1) / pool.Instances
	then := d.Connections + (s.Autoscale.Max-instances)*each
	if s.Autoscale.Max <= instances || then <= d.Limit {
		return Problem{}, false
	}
	return Problem{
		Key: PoolsTooLarge, Severity: state.SeverityWarning, Subject: AboutDatabase.Subject(d.Name),
		Summary: fmt.Sprintf("%s may scale to %d instances, and database %s would then have %d connections, "+
			"more than its limit of %d (each instance has %d now)",
			service, s.Autoscale.Max, d.Name, then, d.Limit, each),
		Hint: fmt.Sprintf("reduce the connection pool of %s, lower x-autoscale.max, or raise the database's connection limit", service),
	}, true
}
