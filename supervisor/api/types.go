package api

import (
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

// Times are RFC 3339 in UTC, ratios are fractions (0.7 is 70%), sizes are in
// bytes and durations are in seconds, except in the types of packages autoscale
// and state, which use nanoseconds. Fields are only ever added.

// Liveness states of the daemon.
const (
	// LivenessOK means that the daemon's loop is making progress.
	LivenessOK = "ok"
	// LivenessStarting means that the loop has not completed its first round.
	LivenessStarting = "starting"
	// LivenessStalled means that the loop's last round is too old.
	LivenessStalled = "stalled"
)

// Liveness is the response to GET /health. The status is 200 while the daemon's
// loop makes progress and 503 otherwise. It does not reflect the health of the
// managed services.
type Liveness struct {
	Status    string    `json:"status"`
	Host      string    `json:"host"`
	Version   string    `json:"version"`
	StartedAt time.Time `json:"started_at"`
	LastRound time.Time `json:"last_round,omitzero"`
}

// Unknown is the overall health if there is no report yet or the latest report
// is stale.
const Unknown = "unknown"

// Monitoring is the response to GET /admin/monitoring/health. The status is 200
// if Overall is healthy or degraded, and 503 if it is unhealthy or unknown.
// Components that were not checked are omitted.
type Monitoring struct {
	At      time.Time  `json:"at,omitzero"`
	Overall string     `json:"overall"`
	System  *Component `json:"system,omitempty"`
	Engine  *Component `json:"engine,omitempty"`
	Nginx   *Component `json:"nginx,omitempty"`
	Raft    *Component `json:"raft,omitempty"`
	// Databases is sorted by name. Others holds all remaining components.
	Databases []Component `json:"databases"`
	Others    []Component `json:"others,omitempty"`
	// Problems lists the cluster's problems, most severe first. Overall is
	// never better than the most severe problem.
	Problems []problems.Problem `json:"problems,omitempty"`
}

// MonitoringHistory is the response to GET /admin/monitoring/health/history.
// Reports are ordered oldest first.
type MonitoringHistory struct {
	Reports []Monitoring `json:"reports"`
}

// SystemMetrics is the response to GET /admin/monitoring/system/metrics.
type SystemMetrics struct {
	At        time.Time     `json:"at"`
	Host      string        `json:"host"`
	Machine   Machine       `json:"machine"`
	Raft      Raft          `json:"raft"`
	Instances []InstanceUse `json:"instances"`
}

// InstanceUse is the latest resource usage of an instance. Sample is omitted
// until the instance has been sampled.
type InstanceUse struct {
	Name    string            `json:"name"`
	Service string            `json:"service"`
	Phase   state.Phase       `json:"phase"`
	Sample  *autoscale.Sample `json:"sample,omitempty"`
}

// Status is the response to GET /v1/status, an overview of the cluster.
type Status struct {
	// At is the daemon's time of the response. Ages are relative to it.
	At        time.Time `json:"at"`
	Cluster   string    `json:"cluster"`
	Host      string    `json:"host"`
	Version   string    `json:"version"`
	StartedAt time.Time `json:"started_at"`
	// URL is the address of this host's API and web UI. It is omitted if the daemon listens
	// only on its socket.
	URL  string `json:"url,omitempty"`
	Raft Raft   `json:"raft"`
	Spec Spec   `json:"spec"`
	// Health is this host's health; see GET /admin/monitoring/health.
	Health   Monitoring `json:"health"`
	Hosts    []Host     `json:"hosts"`
	Services []Service  `json:"services"`
	// External is the backup status of databases that are not services in the
	// compose file. It is omitted if there are none.
	External  []BackupStatus `json:"external,omitempty"`
	LastEvent uint64         `json:"last_event"`
	// Problems lists all current problems, most severe first.
	Problems []problems.Problem `json:"problems"`
	// Links lists the relayed connections between this host and the others. It
	// is omitted if there are none.
	Links []Link `json:"links,omitempty"`
	// Databases is the load on each database. GET /v1/databases also lists
	// their clients.
	Databases []Database `json:"databases,omitempty"`
	// Canary is the canary in progress, if any.
	Canary *Canary `json:"canary,omitempty"`
	// Pool is omitted if the cluster has no host pool.
	Pool *Pool `json:"pool,omitempty"`
	// Connected is false while this host is partitioned from the others, in
	// which case the fields above may be stale.
	Connected bool `json:"connected"`
	// Project is the side project that the status describes. It is omitted for the main project.
	Project *Project `json:"project,omitempty"`
	// SideProjects counts the side projects that have not been removed. It is set only for the main project.
	SideProjects int `json:"side_projects,omitempty"`
}

// Spec identifies the active compose file.
type Spec struct {
	// Revision is the number of compose files accepted so far.
	Revision uint64 `json:"revision"`
	Hash     string `json:"hash"`
	Project  string `json:"project"`
	// State is the status of the revision's rollout, as in Release. It is
	// omitted if the revision has no release record. Why is the reason for a
	// pause.
	State state.ReleaseState `json:"state,omitempty"`
	Why   string             `json:"why,omitempty"`
	// Problems explains why a host's compose file was not applied. The revision
	// above stays active meanwhile.
	Problems []SpecProblem `json:"problems"`
}

// SpecProblem describes the errors in one host's compose file, one per line.
type SpecProblem struct {
	Host    string `json:"host"`
	Problem string `json:"problem"`
}

// Hosts is the response to GET /v1/hosts.
type Hosts struct {
	Hosts []Host `json:"hosts"`
	// Pool is omitted if the cluster has no host pool.
	Pool *Pool `json:"pool,omitempty"`
}

// Host describes a host of the cluster.
type Host struct {
	Name string `json:"name"`
	// Address is the address on which the host's instances are published. Peer
	// is the "IP:port" at which other hosts reach it, and is empty in a
	// single-host cluster.
	Address string            `json:"address"`
	Peer    string            `json:"peer,omitempty"`
	Labels  map[string]string `json:"labels,omitempty"`
	// CPUs is in cores and Memory is in bytes. The Reserved fields are the
	// totals reserved by the host's instances.
	CPUs           float64 `json:"cpus"`
	Memory         int64   `json:"memory_bytes"`
	ReservedCPUs   float64 `json:"reserved_cpus"`
	ReservedMemory int64   `json:"reserved_memory_bytes"`
	Version        string  `json:"version"`
	// Leader reports whether the host is the leader. Role is "leader", "voter",
	// "non-voter" or "none".
	Leader bool   `json:"leader"`
	Role   string `json:"role"`
	// State is "ready", "draining" or "lost". LostSince is when the host was
	// lost.
	State     string    `json:"state"`
	LostSince time.Time `json:"lost_since,omitzero"`
	Instances int       `json:"instances"`
	Phases    Phases    `json:"phases"`
	// Pool reports whether the host is a machine of the host pool.
	Pool bool `json:"pool,omitempty"`
	// Public reports whether the public address is known to point to the host.
	Public bool `json:"public,omitempty"`
	// Data lists the services whose data is stored on the host.
	Data []string `json:"data,omitempty"`
	// Readers lists the services that must run on the host because they read that data.
	Readers []string `json:"readers,omitempty"`
	// ClockAhead is the host's clock skew from cluster time in seconds,
	// negative if the host is behind. It is set only if the skew exceeds a few
	// seconds.
	ClockAhead float64 `json:"clock_ahead_seconds,omitzero"`
	// RejectedSites maps each service whose site the host's nginx rejected to
	// nginx's error message. The site's previous configuration stays active.
	RejectedSites map[string]string `json:"rejected_sites,omitempty"`
	SpecError     string            `json:"spec_error,omitempty"`
	// Kernel and Docker are versions, and RebootDue is when an update started to need a reboot. They are
	// omitted if the host has not reported them.
	Kernel    string    `json:"kernel,omitempty"`
	Docker    string    `json:"docker,omitempty"`
	RebootDue time.Time `json:"reboot_due,omitzero"`
	// OutdatedHelpers lists the names of the host's helper containers that run another version than its daemon.
	OutdatedHelpers []string `json:"outdated_helpers,omitempty"`
	// Maintenance is the host's phase in a round of maintenance, or "rebooting" during another planned reboot.
	Maintenance string `json:"maintenance,omitempty"`
	// Drain is set only in the response about one permanent host, while that host is drained.
	Drain *HostDrain `json:"drain,omitempty"`
	// Usage is omitted if the host is lost or has not reported yet.
	Usage *HostUsage `json:"usage,omitempty"`
}

// Services is the response to GET /v1/services, sorted by name.
type Services struct {
	Services []Service `json:"services"`
}

// Service is the status of a service in the compose file.
type Service struct {
	Name  string `json:"name"`
	Image string `json:"image"`
	// State is the service's overall state. StateReason and StateSince describe its most
	// severe problem, and are omitted if it has none.
	State       ServiceState `json:"state,omitempty"`
	StateReason string       `json:"state_reason,omitempty"`
	StateSince  time.Time    `json:"state_since,omitzero"`
	// Serving counts the instances that are ready, pass their health check and run on a
	// host that is not lost.
	Serving int `json:"serving"`
	// Hostnames, TLS and Traffic are omitted if the service has no ingress. Traffic is also
	// omitted if no host can read its access log, and for a few seconds after an election.
	Hostnames []string `json:"hostnames,omitempty"`
	TLS       bool     `json:"tls,omitzero"`
	Traffic   *Traffic `json:"traffic,omitempty"`
	// MissingCertificates lists the hostnames with TLS that have no valid certificate.
	MissingCertificates []MissingCertificate `json:"missing_certificates,omitempty"`
	// Schedule is omitted unless the service is a scheduled job. LastRun is omitted
	// unless it is a job that has run.
	Schedule *Schedule `json:"schedule,omitempty"`
	LastRun  *JobRun   `json:"last_run,omitempty"`
	// Desired is the desired instance count. Min and Max are its bounds if the
	// service is autoscaled, and 0 otherwise.
	Desired    int  `json:"desired"`
	Autoscaled bool `json:"autoscaled"`
	Min        int  `json:"min,omitzero"`
	Max        int  `json:"max,omitzero"`
	// Hold is the count set manually by an operator. It is omitted if the load
	// or the compose file determines the count.
	Hold *int `json:"hold,omitempty"`
	// Stopped records who stopped the service and when, and is omitted unless
	// the service is stopped. Desired is 0 for a stopped service. Restart is
	// the last restart.
	Stopped *state.Rest    `json:"stopped,omitempty"`
	Restart *state.Restart `json:"restart,omitempty"`
	// Sleep is omitted unless the service scales to zero, alone or with its project.
	Sleep *Sleep `json:"sleep,omitempty"`
	// Stateful services own data and are never duplicated.
	Stateful bool `json:"stateful"`
	// Preview reports whether the service belongs to a preview, whose data is disposable.
	Preview bool `json:"preview,omitempty"`
	// Phases counts the instances by phase. Outdated counts the instances that
	// run an older definition.
	Phases   Phases `json:"phases"`
	Outdated int    `json:"outdated,omitzero"`
	// ParkedMemory is the memory held by parked instances, in bytes.
	ParkedMemory int64 `json:"parked_memory,omitzero"`
	// Unhealthy counts the ready instances that fail their health checks. If
	// most instances do, Suspected explains why they continue to serve.
	Unhealthy int    `json:"unhealthy,omitzero"`
	Suspected string `json:"suspected,omitempty"`
	// Avoided counts the ready instances that nginx avoids.
	Avoided int `json:"avoided,omitzero"`
	// CPU and Memory are the mean usage of the ready instances as fractions of
	// their limits. They are omitted if no instance has been sampled.
	CPU    *float64 `json:"cpu,omitempty"`
	Memory *float64 `json:"memory,omitempty"`
	// MemoryBytes is the same mean in bytes. MemoryLimit is omitted if the service has no limit.
	MemoryBytes int64 `json:"memory_bytes,omitzero"`
	MemoryLimit int64 `json:"memory_limit,omitzero"`
	// LastOut and LastIn are the times of the last scale-out and scale-in
	// decisions.
	LastOut time.Time `json:"last_out,omitzero"`
	LastIn  time.Time `json:"last_in,omitzero"`
	// Sentence describes the latest decision, and Reason is its code.
	Sentence string           `json:"sentence,omitempty"`
	Reason   autoscale.Reason `json:"reason,omitempty"`
	// Pending explains why desired instances have not been placed.
	Pending string `json:"pending,omitempty"`
	// Failures is the failure streak that delays the next attempt.
	Failures *Failures `json:"failures,omitempty"`
	// Job is the last run of a job. It is omitted for long-running services.
	Job *state.JobRun `json:"job,omitempty"`
	// Exited reports whether a long-running service without a restart policy has exited
	// with code 0 and stays down.
	Exited bool `json:"exited,omitempty"`
	// Backup is the service's backup status. It is omitted if the service has
	// no backups.
	Backup *BackupStatus `json:"backup,omitempty"`
	// Exposure is why the service's data would be lost with its host. It is omitted
	// if the service has no data, or has backups away from the host.
	Exposure state.Exposure `json:"exposure,omitempty"`
	// ExposureNote explains Exposure in a sentence.
	ExposureNote string `json:"exposure_note,omitempty"`
	// Unprotected names the service's volumes and directories that are in no backup.
	Unprotected []string `json:"unprotected,omitempty"`
	// Recovery is present while the host with the service's data is lost.
	Recovery *Recovery `json:"recovery,omitempty"`
	// Rejected maps host name to the reason its nginx rejected the service's
	// site.
	Rejected map[string]string `json:"rejected,omitempty"`
}

// Phases counts instances by phase.
type Phases struct {
	Assigned int `json:"assigned"`
	Starting int `json:"starting"`
	Ready    int `json:"ready"`
	Draining int `json:"draining"`
	Failed   int `json:"failed"`
	// Done counts completed job runs.
	Done int `json:"done,omitzero"`
	// Parked counts paused instances, which are in addition to the desired
	// count.
	Parked int `json:"parked,omitzero"`
	// Lost counts the instances in PhaseLost.
	Lost int `json:"lost,omitzero"`
}

// Failures describes a service's consecutive failures.
type Failures struct {
	Count int       `json:"count"`
	Last  time.Time `json:"last"`
	// Retry is the earliest time of the next attempt.
	Retry  time.Time `json:"retry"`
	Reason string    `json:"reason"`
}

// ServiceDetail is the response to GET /v1/services/{name}.
type ServiceDetail struct {
	Service
	Instances  []Instance        `json:"instances"`
	Policy     *autoscale.Policy `json:"policy,omitempty"`
	Parking    autoscale.Parking `json:"parking,omitzero"`
	Ingress    *Ingress          `json:"ingress,omitempty"`
	Definition Definition        `json:"definition"`
	// Problems lists the service's problems, most severe first.
	Problems []problems.Problem `json:"problems,omitempty"`
}

// Ingress describes how nginx serves a service.
type Ingress struct {
	Hosts      []string `json:"hosts"`
	Port       int      `json:"port"`
	HealthPath string   `json:"health_path,omitempty"`
	Balance    string   `json:"balance,omitempty"`
	// Internal is set if nginx balances the calls of other containers. Hosts may then be empty.
	Internal bool `json:"internal,omitempty"`
}

// Definition is the part of a service's container definition that is safe to
// show. It omits fields that often hold passwords: command lines, log driver
// options and environment variable values.
type Definition struct {
	// Revision identifies the definition.
	Revision string `json:"revision"`
	User     string `json:"user,omitempty"`
	ReadOnly bool   `json:"read_only"`
	// Environment has "NAME=…" for each variable.
	Environment []string           `json:"environment,omitempty"`
	Ports       []state.Port       `json:"ports,omitempty"`
	Mounts      []state.Mount      `json:"mounts,omitempty"`
	Networks    []state.Attachment `json:"networks,omitempty"`
	Resources   state.Resources    `json:"resources"`
	// DependsOn lists the services in depends_on.
	DependsOn []string `json:"depends_on,omitempty"`
	// StopGraceSeconds is the time between the stop signal and the kill.
	// DrainSeconds is the time a draining instance has to finish its requests.
	StopGraceSeconds float64 `json:"stop_grace_seconds"`
	DrainSeconds     float64 `json:"drain_seconds"`
}

// Instances is the response to GET /v1/instances, sorted by service and slot.
type Instances struct {
	// At is the daemon's time of the response.
	At        time.Time  `json:"at"`
	Instances []Instance `json:"instances"`
}

// Instance is a container in the cluster's desired state.
type Instance struct {
	state.Instance
	// Unhealthy is the reason the instance fails its health checks, if it does.
	// The embedded struct encodes the same value as "sick".
	Unhealthy string `json:"unhealthy,omitempty"`
	// Serving reports whether the instance is ready, passes its health check and runs on a
	// host that is not lost.
	Serving bool `json:"serving"`
	// Canary reports whether Role is canary. The status command of 1.0.0-rc.1 reads it.
	Canary bool `json:"canary,omitempty"`
	// Routed reports whether every host's nginx sends requests to the instance.
	// If the service has an ingress, this follows shortly after the instance is
	// ready.
	Routed bool `json:"routed,omitzero"`
	// Outdated reports whether the instance runs a definition older than the
	// active one.
	Outdated bool              `json:"outdated,omitzero"`
	Sample   *autoscale.Sample `json:"sample,omitempty"`
}

// InstanceHistory is the response to GET
// /v1/instances/{name}/history?from=&to=. Both times are RFC 3339, and the
// default range is the last hour.
type InstanceHistory struct {
	Instance string    `json:"instance"`
	From     time.Time `json:"from"`
	To       time.Time `json:"to"`
	Points   []Point   `json:"points"`
}

// Decisions is the response to GET /v1/decisions. It has one entry per service,
// sorted by name.
type Decisions struct {
	Decisions []Explanation `json:"decisions"`
}

// Explanation is the response to GET /v1/decisions/{service}. It explains the
// service's instance count.
type Explanation struct {
	Service    string `json:"service"`
	Autoscaled bool   `json:"autoscaled"`
	Desired    int    `json:"desired"`
	Hold       *int   `json:"hold,omitempty"`
	// Sentence is the explanation as text. It is always set.
	Sentence string `json:"sentence"`
	// Policy has its defaults filled in.
	Policy *autoscale.Policy `json:"policy,omitempty"`
	// Latest is the latest decision, which usually leaves the count unchanged.
	// It is omitted before the first decision and on hosts other than the
	// leader.
	Latest *autoscale.Decision `json:"latest,omitempty"`
	// Changed is the decision that set the current count. It is omitted if the
	// compose file or an operator set the count.
	Changed         *autoscale.Decision `json:"changed,omitempty"`
	ChangedSentence string              `json:"changed_sentence,omitempty"`
	Pending         string              `json:"pending,omitempty"`
	Failures        *Failures           `json:"failures,omitempty"`
	// Parked counts the parked instances, which can resume within moments.
	// ParkedMemory is the memory they hold.
	Parked       int   `json:"parked,omitzero"`
	ParkedMemory int64 `json:"parked_memory,omitzero"`
}

// Events is the response to GET /v1/events?after=SEQ&limit=N, oldest first. It
// holds the first N events after SEQ, or the last N events if after is not
// given. N defaults to 100 and is at most state.MaxEvents. The parameters of an
// EventFilter apply before the limit.
type Events struct {
	Events []state.Event `json:"events"`
	// Oldest is the oldest retained event and LastEvent is the newest. Both are
	// 0 if there are no events.
	Oldest    uint64 `json:"oldest"`
	LastEvent uint64 `json:"last_event"`
}

// Scale is the body of POST /v1/services/{name}/scale. A null count, which must
// be given explicitly, returns control of the count to autoscaling or
// deploy.replicas.
type Scale struct {
	Count *int `json:"count"`
}
