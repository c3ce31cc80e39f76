// Package exchange defines, in one place, the values that hosts send each other
// and that the API returns: reports, frames, progress and health. It has no
// behavior beyond defining errors, and does no I/O.
package exchange

import (
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/capacity"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
)

// Receipt is the result of a proposal.
type Receipt struct {
	// Index is the proposal's index in the Raft log.
	Index uint64 `json:"index"`
	// Refused has one entry per command: the reason it was rejected, or "" if
	// it was applied.
	Refused []string `json:"refused"`
}

// Report holds one round of measurements from one host. It is also the host's
// heartbeat, so it is sent even if there is nothing to measure.
type Report struct {
	Host string `json:"host"`
	// At is the sender's estimate of cluster time when it sends the report. The
	// leader corrects the samples by its error. ClockAhead is how far the
	// host's own clock is ahead of At.
	At         time.Time     `json:"at"`
	ClockAhead time.Duration `json:"clock_ahead,omitzero"`

	Samples []autoscale.Sample `json:"samples"`
	// Traffic maps instance ID to the requests that this host's nginx has sent
	// to it since the previous report, for instances on all hosts. It is nil if
	// unknown.
	Traffic map[string]accesslog.Counts `json:"traffic,omitzero"`
	// InFlight maps instance ID to the number of requests from this host that
	// are awaiting a response. It is nil if unknown.
	InFlight map[string]int `json:"in_flight,omitzero"`
	// Own maps instance ID to its custom metric, for this host's instances of
	// services scaled on one. Unknown values are omitted.
	Own map[string]float64 `json:"own,omitempty"`
	// Routes holds samples of the responses in Traffic.
	Routes traffic.RouteReport `json:"routes,omitempty"`
	// Databases holds this host's recent database samples.
	Databases []Database `json:"databases,omitempty"`
	// Facts is the host's own health data.
	Facts problems.Facts `json:"facts,omitzero"`
	// NoEngine is the reason Docker is unreachable on the host, or "" if it is
	// reachable.
	NoEngine string `json:"no_engine,omitempty"`
}

// Memory holds the recent frames of a host's own instances.
type Memory struct {
	// At is the host's estimate of cluster time.
	At time.Time `json:"at"`
	// Frames maps service name to frames, oldest first.
	Frames map[string][]autoscale.Frame `json:"frames"`
	// Databases holds the latest successful samples of the host's databases.
	Databases []Database `json:"databases,omitempty"`
}

// Round is the result of the leader's latest planning round.
type Round struct {
	At        time.Time                     `json:"at"`
	Decisions map[string]autoscale.Decision `json:"decisions"`
	Pending   map[string]string             `json:"pending"`
	Samples   map[string]autoscale.Sample   `json:"samples"`
	// Verdicts maps service name to the verdict on its canary.
	Verdicts map[string]plan.Verdict `json:"verdicts,omitempty"`
	// Pool is the decision of the host pool, or nil if there is no pool.
	Pool *plan.PoolDecision `json:"pool,omitempty"`
	// Memory maps service name to its recorded memory behavior.
	Memory map[string]capacity.Memory `json:"memory,omitempty"`
	// FullAt is when the hosts will run out of CPU at the current growth rate,
	// or zero if that is not foreseeable.
	FullAt time.Time `json:"full_at,omitzero"`
	// Skew maps host name to how far its clock is ahead of cluster time.
	Skew map[string]time.Duration `json:"skew"`
	// Databases holds the database samples of all hosts.
	Databases []Database `json:"databases,omitempty"`
	// Connections lists the usage of each database's connections.
	Connections []plan.ConnectionUsage `json:"connections,omitempty"`
	// Facts maps host name to its own health data.
	Facts map[string]problems.Facts `json:"facts,omitempty"`
	// FailingRoutes lists the routes that have been failing since a release.
	FailingRoutes []traffic.Finding `json:"failing_routes,omitempty"`
}

// Standing is the status of a server's Raft log.
type Standing struct {
	LastIndex uint64 `json:"last_index"`
	LastTerm  uint64 `json:"last_term"`
	// Commit is the last index known to be committed.
	Commit uint64 `json:"commit"`
	// LastContact is the time since the last contact with the leader.
	LastContact time.Duration `json:"last_contact"`
}

// Entry is a Raft server that requests to join the cluster.
type Entry struct {
	Server string `json:"server"`
	// Address is the "IP:port" at which other servers reach it.
	Address string `json:"address"`
}

// PointsQuery requests an instance's resource usage over a time range.
type PointsQuery struct {
	Instance string    `json:"instance"`
	From     time.Time `json:"from"`
	To       time.Time `json:"to"`
}

// Point is an instance's usage during about one second, as fractions of its
// limits.
type Point struct {
	At     time.Time `json:"at"`
	CPU    float64   `json:"cpu"`
	Memory float64   `json:"memory"`
}

// TaskProgress is a host's progress on a task.
type TaskProgress struct {
	ID      string `json:"id"`
	Kind    string `json:"kind"`
	Service string `json:"service"`
	Host    string `json:"host"`
	Backup  string `json:"backup,omitempty"`
	// Phase is "dump", "read back", "start", "restore", "check" or "swap".
	Phase string `json:"phase,omitempty"`
	// Dumped is the size of the dump so far and Stored is the size of the
	// archive, in bytes.
	Dumped  int64   `json:"dumped_bytes"`
	Stored  int64   `json:"stored_bytes"`
	Seconds float64 `json:"seconds"`
	// AwaySeconds is the expected downtime of the service, if known.
	AwaySeconds float64 `json:"away_seconds,omitempty"`
}

// LogQuery selects a log: either an instance's log or one of a host's nginx
// logs.
type LogQuery struct {
	// Instance is the instance ID.
	Instance string `json:"instance"`
	// Nginx is one of NginxLogs and Host is the host to read it from. Both are
	// empty for an instance's log.
	Nginx string `json:"nginx,omitempty"`
	Host  string `json:"host,omitempty"`
	// Failed is the name of a failed instance whose log Host has saved.
	Failed string `json:"failed,omitempty"`
	// Stopped is like Failed, for an instance that was removed without failing.
	Stopped string `json:"stopped,omitempty"`
	// Service, if set, limits nginx's lines to the requests for that service.
	Service string `json:"service,omitempty"`
	Follow  bool   `json:"follow"`
	// Since omits older lines unless it is zero. Tail is the number of lines
	// from the end, or 0 for all.
	Since      time.Time `json:"since,omitzero"`
	Tail       int       `json:"tail"`
	Timestamps bool      `json:"timestamps"`
}

// The logs of a host's nginx.
const (
	NginxAccess = "access"
	// NginxRequests has the requests that the access log lacks in a parsable
	// format.
	NginxRequests = "requests"
	NginxErrors   = "errors"
)

// NginxLogs returns the names of all nginx logs.
func NginxLogs() []string { return []string{NginxAccess, NginxRequests, NginxErrors} }

// Rehearsal maps host name to the error of its trial certificate order, or ""
// on success.
type Rehearsal map[string]string

// HostRehearsal is the result of a trial order from one host.
type HostRehearsal struct {
	Host string `json:"host"`
	// Name is empty if the host itself was unreachable.
	Name string `json:"name,omitempty"`
	// Error is empty on success.
	Error string `json:"error,omitempty"`
}

// PurgeOrder selects the cached responses to remove.
type PurgeOrder struct {
	Service string `json:"service"`
	// Path is empty to select all responses of the service; see lbconfig.Purge.
	Path string `json:"path,omitempty"`
}

// Purged is the number of cached responses that a host removed.
type Purged struct {
	Host    string `json:"host"`
	Answers int    `json:"answers"`
	// Error is empty on success.
	Error string `json:"error,omitempty"`
}
