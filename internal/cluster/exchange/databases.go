package exchange

import (
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/decide/problems"
)

// Database is a sample of a database's load.
type Database struct {
	// Name is the name of the service or external database. Instance is empty
	// for an external database.
	Name     string `json:"name"`
	Instance string `json:"instance,omitempty"`
	Engine   string `json:"engine"`
	Version  string `json:"version,omitempty"`
	// Host is the host that took the sample, and At is when.
	Host string    `json:"host"`
	At   time.Time `json:"at"`
	// Error is the reason the database could not be queried. If it is set,
	// there are no metrics.
	Error string `json:"error,omitempty"`
	// Connections is the number of open connections and MaxConnections is the
	// server's limit, of which Reserved are reserved for administrators.
	Connections    int `json:"connections"`
	MaxConnections int `json:"max_connections,omitzero"`
	Reserved       int `json:"reserved_connections,omitzero"`
	// Clients lists the clients, those with the most connections first. A very
	// long list is truncated.
	Clients []DatabaseClient `json:"clients,omitempty"`
	// Size is in bytes. MaxSize is the size limit, if any.
	Size    int64 `json:"size_bytes,omitzero"`
	MaxSize int64 `json:"max_size_bytes,omitzero"`
	// Slow counts the statements that have been running for more than 5s.
	// SlowTotal is the server's own count of slow statements, if it has one.
	Slow      int    `json:"slow_queries"`
	SlowTotal *int64 `json:"slow_queries_total,omitempty"`
	// SlowStatements lists the ten oldest slow statements of a PostgreSQL server.
	SlowStatements []SlowStatement `json:"slow_statements,omitempty"`
	// LockWaits lists the current waits for locks in a PostgreSQL server while a job runs.
	LockWaits []problems.LockWait `json:"lock_waits,omitempty"`
	// Lag is the replication lag behind the primary in seconds. It is omitted
	// if the database is not a replica.
	Lag      *float64          `json:"replication_lag_seconds,omitempty"`
	Replicas []DatabaseReplica `json:"replicas,omitempty"`
	// StaleCollations is the result of the last check of a PostgreSQL server. A very long list is truncated.
	StaleCollations []StaleCollation `json:"stale_collations,omitempty"`
	// SwitchLosses lists what a switch or a failover to the standby would lose. A very long list is truncated.
	// SwitchLossesError is set if the check has failed. Both require the read role.
	SwitchLosses      []SwitchLoss `json:"switch_losses,omitempty"`
	SwitchLossesError string       `json:"switch_losses_error,omitempty"`
}

// SwitchLoss is something that a PostgreSQL standby would lack after its promotion.
type SwitchLoss struct {
	// Kind is "unlogged_table", "unlogged_sequence" or "replication_slot" on a primary. On a standby, it is
	// "pending_setting", which takes effect at that server's next start.
	Kind string `json:"kind"`
	Name string `json:"name"`
}

// SlowStatement is a statement that has been running for more than 5s.
type SlowStatement struct {
	PID int `json:"pid"`
	// Client is the name of the instance if it connects directly, and otherwise the client's address.
	Client      string  `json:"client,omitempty"`
	Application string  `json:"application,omitempty"`
	Seconds     float64 `json:"seconds"`
	// Blocked is set if the statement is waiting for a lock.
	Blocked bool `json:"blocked,omitzero"`
	// Text has no comments, and "?" for each literal value. It may be truncated.
	Text string `json:"text"`
}

// StaleCollation is a collation whose version differs from the version that a database has recorded.
type StaleCollation struct {
	Database string `json:"database"`
	// Collation is omitted for the default collation of the database.
	Collation string `json:"collation,omitempty"`
	// Recorded or Actual is omitted if that library has no versions, like musl.
	Recorded string `json:"recorded_version,omitempty"`
	Actual   string `json:"actual_version,omitempty"`
}

// Limit returns the number of connections available to applications, or 0 if it
// is unknown.
func (d Database) Limit() int { return max(0, d.MaxConnections-d.Reserved) }

// Refuses reports whether the database could not be queried because it has run out of connections.
func (d Database) Refuses() bool {
	// The messages of PostgreSQL, MySQL and Redis.
	messages := []string{"too many clients", "remaining connection slots", "Too many connections", "max number of clients reached"}
	return slices.ContainsFunc(messages, func(m string) bool { return strings.Contains(d.Error, m) })
}

// DatabaseClient is a client with connections to a database.
type DatabaseClient struct {
	// Service and Instance are empty for a client outside the cluster.
	// Instances on other hosts connect through a relay and are counted together
	// in an entry with OtherHosts set.
	Service    string `json:"service,omitempty"`
	Instance   string `json:"instance,omitempty"`
	OtherHosts bool   `json:"other_hosts,omitzero"`
	// ThisHost is set for the local proxy through which the instances on the database's
	// own host connect if the database has a standby.
	ThisHost bool `json:"this_host,omitzero"`
	// Address is empty for a client local to the server.
	Address string `json:"address,omitempty"`
	// Connections is the total, and States breaks it down: "active", "idle",
	// "idle in transaction", or "unknown" if the account may not see the state.
	Connections int            `json:"connections"`
	States      map[string]int `json:"states"`
}

// DatabaseReplica is a replica of a database.
type DatabaseReplica struct {
	Address string  `json:"address"`
	State   string  `json:"state"`
	Lag     float64 `json:"lag_seconds"`
}
