package state

import (
	"fmt"
	"iter"
	"time"

	"github.com/supervisord/supervisord/autoscale"
)

// SchemaVersion is the version of the snapshot format that WriteTo writes. A
// daemon rejects versions that it does not know.
const SchemaVersion = 1

// Cluster is the entire replicated state at one Raft log index. It is an
// immutable value, and copies share their tables.
type Cluster struct {
	Schema int `json:"schema"`
	// Index is the Raft log index of the last command applied.
	Index uint64 `json:"index"`
	// Time is the latest time that any command carried. Only a correction moves
	// it back, and Corrections counts the corrections.
	Time        time.Time `json:"time"`
	Corrections int       `json:"corrections,omitempty"`
	// ID is generated when the cluster is created. It labels the resources that
	// the cluster owns.
	ID        string               `json:"id"`
	Spec      Spec                 `json:"spec"`
	Hosts     Table[Host]          `json:"hosts"`
	Scales    Table[Scale]         `json:"scales"`
	Instances Table[Instance]      `json:"instances"`
	Failures  Table[FailureStreak] `json:"failures"`
	// Jobs holds the status of each job, keyed by service.
	Jobs Table[JobRun] `json:"jobs,omitzero"`
	// Homes records the hosts that hold the data of stateful services.
	Homes  Table[Home]  `json:"homes"`
	Events Table[Event] `json:"events"`
	// Storage holds the volumes and directories that services use or have used, by Storage.Key.
	Storage Table[Storage] `json:"storage,omitzero"`
	// Pairs holds the primaries and standbys of databases, by service.
	Pairs Table[Pair] `json:"pairs,omitzero"`
	// Authority is the CA for the hosts' certificates, and is zero until the
	// cluster is opened to other hosts. Tokens holds the join tokens by ID.
	// Denied holds the removed servers by ID, whose certificates are no longer
	// accepted.
	Authority Authority     `json:"authority,omitzero"`
	Tokens    Table[Token]  `json:"tokens"`
	Denied    Table[Denial] `json:"denied"`
	// HostCertificates holds the certificates that hosts have or may have,
	// keyed by serial number.
	HostCertificates Table[HostCertificate] `json:"host_certificates,omitzero"`
	// Access holds the API tokens and the audit trail.
	Access Access `json:"access,omitzero"`
	// Releases holds the latest revisions of the spec, keyed by ReleaseKey.
	// Rollout is the rollout in progress.
	Releases Table[Release] `json:"releases,omitzero"`
	Rollout  Rollout        `json:"rollout,omitzero"`
	// Progress holds the stage of each service that a release or restart is updating.
	Progress Table[Progress] `json:"progress,omitzero"`
	// Retired lists the images used only by releases that are no longer
	// retained, oldest first. Every host removes its copies.
	Retired []string `json:"retired,omitempty"`
	// Canary is the current or last canary.
	Canary Canary `json:"canary,omitzero"`
	// Suspicions holds the health checks that are currently suspect, keyed by
	// service.
	Suspicions Table[Suspicion] `json:"suspicions,omitzero"`
	// Adoptions holds the adoption decisions for unmanaged containers, keyed by
	// service.
	Adoptions Table[ServiceAdoption] `json:"takeovers,omitzero"`
	// Publication is the status of the public address.
	Publication Publication `json:"publication,omitzero"`
	// SealKey is the ID of the active sealing key, or empty if there is none
	// yet.
	SealKey string `json:"seal_key,omitempty"`
	// SealsSpecs is set once a spec has arrived sealed. Snapshots then seal all specs.
	SealsSpecs bool `json:"seals_specs,omitempty"`
	// Certificates and CertOrders are keyed by host name. CertOrderTimes lists
	// the start times of the orders that count toward the daily limit, oldest
	// first.
	Certificates   Table[Certificate] `json:"certificates,omitzero"`
	CertOrders     Table[CertOrder]   `json:"cert_orders,omitzero"`
	CertOrderTimes []time.Time        `json:"cert_order_times,omitempty"`
	Blobs          Table[Blob]        `json:"blobs,omitzero"`
	Locks          Table[Lock]        `json:"locks,omitzero"`
	// SideOrders lists the last week's orders that have not failed, oldest first.
	SideOrders []SideOrder `json:"side_orders,omitempty"`
	// Domains holds the customers' hostnames by name.
	Domains    Table[Domain] `json:"domains,omitzero"`
	DomainList DomainList    `json:"domain_list,omitzero"`
	// Backups holds the existing backups by BackupKey, and BackupLines holds
	// each service's backup status. Tasks holds the current task of each
	// service, and TaskResults holds the results of recent tasks.
	Backups     Table[BackupRecord] `json:"backups,omitzero"`
	BackupLines Table[BackupLine]   `json:"backup_lines,omitzero"`
	Tasks       Table[Task]         `json:"tasks,omitzero"`
	TaskResults Table[TaskResult]   `json:"task_results,omitzero"`
	// DataHistories holds the migrations of the live data by service.
	DataHistories Table[DataHistory] `json:"data_histories,omitzero"`
	// Archives holds the continuous backups by service.
	Archives Table[Archive] `json:"archives,omitzero"`
	// Pruning holds the delays of deletions by service.
	Pruning Table[Pruning] `json:"pruning,omitzero"`
	// Ledgers holds the backups that this state has started, by service.
	Ledgers Table[Ledger] `json:"ledgers,omitzero"`
	// Rebuild is the rebuild in progress.
	Rebuild Rebuild `json:"rebuild,omitzero"`
	// Machines holds the machines of the host pool by name.
	Machines Table[Machine] `json:"machines,omitzero"`
	Pool     PoolStatus     `json:"pool,omitzero"`
	// Maintenance is the current or last round of maintenance.
	Maintenance Maintenance `json:"maintenance,omitzero"`
	// LastEvent is the sequence number of the newest event.
	LastEvent uint64 `json:"last_event"`
	// Alerts holds the raised alerts by ID. Silences is keyed by subject and
	// Deliveries by receiver.
	Alerts     Table[Alert]    `json:"alerts,omitzero"`
	Silences   Table[Silence]  `json:"silences,omitzero"`
	Deliveries Table[Delivery] `json:"deliveries,omitzero"`
	// Onsets holds the start times of problems that are not raised yet, by ID.
	Onsets Table[Onset] `json:"onsets,omitzero"`
	// Projects holds the side projects by name, and ProjectChanges counts the changes of their specs.
	Projects       Table[Project] `json:"projects,omitzero"`
	ProjectChanges uint64         `json:"project_changes,omitempty"`

	// view is nil in the view of the main project; see In.
	view *projectView
}

// Scale is a service's desired instance count and its origin.
type Scale struct {
	Service string `json:"service"`
	Desired int    `json:"desired"`
	// Hold is the count set manually by an operator, or nil.
	Hold *int `json:"hold,omitempty"`
	// Rest is set if an operator has stopped the service. Restart is its last
	// restart.
	Rest    *Rest    `json:"rest,omitempty"`
	Restart *Restart `json:"restart,omitempty"`
	// LastOut and LastIn are the times of the last scale-out and scale-in
	// decisions.
	LastOut time.Time `json:"last_out,omitzero"`
	LastIn  time.Time `json:"last_in,omitzero"`
	// Decision is the decision that set Desired. It is zero if the spec or an
	// operator set it.
	Decision autoscale.Decision `json:"decision,omitzero"`
	// Capacity is the confirmed capacity of an instance.
	Capacity Capacity `json:"capacity,omitzero"`
	// Kills counts the recent kills for running out of memory.
	Kills autoscale.Kills `json:"kills,omitzero"`
	// Asleep makes Wanted return 0, and Sleep describes its last change.
	Asleep bool  `json:"asleep,omitempty"`
	Sleep  Sleep `json:"sleep,omitzero"`
	// Rewind is set while the service's data has gone back in time.
	Rewind Rewind `json:"rewind,omitzero"`
}

// FailureStreak counts a service's consecutive failures, for backoff.
type FailureStreak struct {
	Service string    `json:"service"`
	Count   int       `json:"count"`
	Last    time.Time `json:"last"`
	// Retry is the earliest time of the next attempt.
	Retry time.Time `json:"retry"`
	// Reason and Host describe the last failure.
	Reason string `json:"reason"`
	Host   string `json:"host,omitempty"`
	// Fault classifies Reason; see LastFault.
	Fault Fault `json:"fault,omitempty"`
	// Unstartable is the hash of an earlier definition whose container could not be started, if that was
	// the last failure.
	Unstartable string `json:"unstartable,omitempty"`
	// TakenSlots lists the slots whose names are used by unmanaged containers.
	TakenSlots []int `json:"taken_slots,omitempty"`
}

// Phase is the stage of an instance's life cycle. Only a parked instance
// returns to an earlier phase:
//
//	assigned ──► starting ──► ready ──► draining ──► (gone)
//	    │            ▲          │          ▼
//	    │            └──────────┼─────── parked
//	    └────────────┴──────────┴──────────┴──► failed ──► (gone)
type Phase string

// The phases.
const (
	// Assigned means placed on a host whose agent has not started it yet.
	Assigned Phase = "assigned"
	// Starting means that the container is running but has not passed its
	// health check yet.
	Starting Phase = "starting"
	// Ready means that the instance is serving.
	Ready Phase = "ready"
	// Draining means that the instance gets no new requests and is removed once
	// its current requests finish.
	Draining Phase = "draining"
	// Parked means that the container is paused. It gets no requests, keeps its
	// memory, and can resume within moments.
	Parked Phase = "parked"
	// Failed means that the instance will not serve again and its container is
	// being removed.
	Failed Phase = "failed"
	// Done means that a job's container has exited successfully and is kept for
	// its log.
	Done Phase = "done"
)

// Role is an instance's purpose. It determines which part of the planner
// manages the instance and whether it counts toward its service's desired
// count.
type Role string

// The roles.
const (
	// RoleServing instances make up their service's desired count.
	RoleServing Role = ""
	// RoleCanary instances run the canary's spec, in addition to the desired
	// count.
	RoleCanary Role = "canary"
	// RoleJob instances are runs of a job that must complete.
	RoleJob Role = "job"
	// RoleSpare instances are parked or about to be, in addition to the desired
	// count.
	RoleSpare Role = "spare"
)

// Routed reports whether nginx sends requests to ready instances with this
// role.
func (r Role) Routed() bool { return r == RoleServing || r == RoleCanary }

// Instance is a container in the cluster's desired state.
type Instance struct {
	// ID consists of the name and the Raft log index of the placement. It is
	// never reused.
	ID string `json:"id"`
	// Name is "<service>-<slot>", which is also the container name. It is
	// reused after the instance is gone.
	Name    string `json:"name"`
	Service string `json:"service"`
	Slot    int    `json:"slot"`
	Host    string `json:"host"`
	// Revision is the hash of the definition that the instance was created
	// from.
	Revision string `json:"revision"`
	Phase    Phase  `json:"phase"`
	// PhaseAt and PhaseIndex are the time and Raft log index at which the phase
	// began.
	PhaseAt    time.Time `json:"phase_at"`
	PhaseIndex uint64    `json:"phase_index"`
	PlacedAt   time.Time `json:"placed_at"`
	// Container is Docker's container ID, and Address is the "IP:port" that
	// nginx uses. They are empty until the host has started the instance, and
	// Address stays empty without an ingress.
	Container string `json:"container,omitempty"`
	Address   string `json:"address,omitempty"`
	// Owner is the ID of the instance whose network namespace a sidecar shares.
	Owner string `json:"owner,omitempty"`
	// Adopted is set if another tool created the container; see Adoption.
	Adopted Adoption `json:"adopted,omitzero"`
	// Reason explains the current phase.
	Reason string `json:"reason,omitempty"`
	Role   Role   `json:"role,omitempty"`
	// Restart names who restarted the service, if this instance is still to be
	// replaced.
	Restart string `json:"restart,omitempty"`
	// Unhealthy is the reason a ready instance fails its health checks, and
	// UnhealthySince is since when. Both are zero while it is healthy.
	Unhealthy      string    `json:"sick,omitempty"`
	UnhealthySince time.Time `json:"sick_since,omitzero"`
	// Slow reports whether the instance is unhealthy because its check times
	// out.
	Slow bool `json:"slow,omitempty"`
	// Avoided is the reason that nginx avoids a ready instance, or "".
	Avoided Symptom `json:"avoided,omitempty"`
	// SlowStart is the health check result of an instance that is still starting after its start timeout.
	SlowStart string `json:"slow_start,omitempty"`
	// Misconfigured is as in ReportSlowStart.
	Misconfigured bool `json:"misconfigured,omitempty"`
	// Killed reports whether the instance was killed while stopping.
	Killed bool `json:"killed,omitempty"`
	// Exited reports whether the instance is draining because it has exited cleanly.
	Exited bool `json:"exited,omitempty"`
	// PostStartDone and PreStopDone are set by FinishHooks.
	PostStartDone bool `json:"post_start_done,omitempty"`
	PreStopDone   bool `json:"pre_stop_done,omitempty"`
	// Reusable is set on a healthy instance that has failed because its host was lost; see
	// Cluster.MayReuse.
	Reusable bool `json:"reusable,omitempty"`
	// Reserve is set on a draining instance that keeps running until the verdict on the release that replaces
	// it. Reinstated is set once it serves again.
	Reserve    bool `json:"reserve,omitempty"`
	Reinstated bool `json:"reinstated,omitempty"`
	// AfterJobs is set during an optional drain, which waits for the declared jobs.
	AfterJobs bool `json:"after_jobs,omitempty"`
	// Resizing is set while the instance's limits are being changed to those of
	// its definition, and ResizedAt is when that last happened. ResizeError is
	// the reason they cannot be changed in place.
	Resizing    bool      `json:"relimiting,omitempty"`
	ResizedAt   time.Time `json:"relimited_at,omitzero"`
	ResizeError string    `json:"unfit,omitempty"`
	// Parking is set while the instance drains in order to be parked.
	// UnroutedIndex is the Raft log index at which that drain began; a host
	// with older routes, such as one that was lost meanwhile, may still send it
	// requests. UnparkedAt is when it was last resumed, and Served reports
	// whether it served before it was parked.
	Parking       bool      `json:"parking,omitempty"`
	UnroutedIndex uint64    `json:"unrouted_index,omitempty"`
	UnparkedAt    time.Time `json:"unparked_at,omitzero"`
	Served        bool      `json:"served,omitempty"`
}

// Active reports whether the instance is serving or about to, and so counts
// toward the desired count.
func (i Instance) Active() bool {
	return i.Phase == Assigned || i.Phase == Starting || i.Phase == Ready
}

// RoutedIn reports whether the nginx of every host that is not lost is known to
// send requests to the instance. That follows within moments of the instance
// becoming ready.
func (i Instance) RoutedIn(c Cluster) bool {
	for h := range c.Hosts.Values() {
		if !h.IsLost() && (h.Routes < i.PhaseIndex || c.blocksSite(h, i.Service)) {
			return false
		}
	}
	return i.Phase == Ready
}

// blocksSite reports whether route changes must wait because a host's nginx has rejected a site.
// A pool host gets no public traffic, and may never have a file or module that the site needs.
func (c Cluster) blocksSite(h Host, service string) bool {
	_, rejected := h.RejectedSites[service]
	return rejected && !c.InPool(h.Name)
}

// InstanceName returns the name of a service's instance in a slot.
func InstanceName(service string, slot int) string {
	return fmt.Sprintf("%s-%d", service, slot)
}

// InstanceID returns the ID of the instance placed in a slot at a Raft log
// index.
func InstanceID(service string, slot int, index uint64) string {
	return fmt.Sprintf("%s-%d.%d", service, slot, index)
}

// New returns the initial, empty state.
func New() Cluster { return Cluster{Schema: SchemaVersion} }

// Of iterates over a service's instances in ID order, except for its standby.
func (c Cluster) Of(service string) iter.Seq[Instance] {
	return func(yield func(Instance) bool) {
		// IDs start with the service name, but the prefix also matches a
		// service named "<service>-x".
		for _, i := range c.Instances.Prefix(service + "-") {
			if i.Service == service && i.Role != RoleStandby && !yield(i) {
				return
			}
		}
	}
}

// Replicas iterates over the instances that count toward a service's desired
// count, which are those with RoleServing.
func (c Cluster) Replicas(service string) iter.Seq[Instance] {
	return c.InRole(service, RoleServing)
}

// InRole iterates over a service's instances that have the given role.
func (c Cluster) InRole(service string, role Role) iter.Seq[Instance] {
	return func(yield func(Instance) bool) {
		for i := range c.Of(service) {
			if i.Role == role && !yield(i) {
				return
			}
		}
	}
}

// Unrouted reports whether the nginx of every host that is not lost is known to
// have removed the instance since it began to drain. The host named caller is
// checked even if the state marks it as lost.
func (c Cluster) Unrouted(i Instance, caller string) bool {
	if i.Phase == Ready || i.Reserve || c.IsLastResort(i) {
		return false
	}
	since := c.unroutedFrom(i)
	if i.Role == RoleSpare {
		if StaleSite(c, i.Service, caller) {
			return false
		}
		// A spare was unrouted before it was parked, or never had requests.
		since = i.UnroutedIndex
	}
	for h := range c.Hosts.Values() {
		if h.IsLost() && h.Name != caller {
			continue
		}
		// A site that nginx rejected keeps its previous configuration, which
		// may still include the instance.
		if c.blocksSite(h, i.Service) || h.Routes < since {
			return false
		}
	}
	return true
}

// StaleSite reports whether the nginx of any host that is not lost may still
// have an old configuration of a service's site. That can include the address
// of a removed instance that a new one has since reused, so even a spare may
// get requests. The host named caller is checked even if the state marks it
// as lost.
func StaleSite(c Cluster, service, caller string) bool {
	for h := range c.Hosts.Values() {
		if h.IsLost() && h.Name != caller {
			continue
		}
		if c.blocksSite(h, service) || h.NginxError != "" {
			return true
		}
	}
	return false
}

// EventsAfter returns the events with a sequence number above seq, oldest
// first.
func (c Cluster) EventsAfter(seq uint64) []Event {
	var out []Event
	for e := range c.Events.Values() {
		if e.Seq > seq {
			out = append(out, e)
		}
	}
	return out
}
