package state

import (
	"cmp"
	"fmt"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// Event is something that happened that may interest an operator. It holds
// structured facts, which package wording turns into a sentence. Each kind sets
// the fields that its sentence needs.
type Event struct {
	// Seq increases by one for each event, without gaps.
	Seq      uint64    `json:"seq"`
	At       time.Time `json:"at"`
	Kind     EventKind `json:"kind"`
	Severity Severity  `json:"severity,omitempty"`
	// Service, Instance and Host identify the subject. Object is the ID or name
	// of any other subject: a token, certificate, backup, container or file.
	Service  string `json:"service,omitempty"`
	Instance string `json:"instance,omitempty"`
	Host     string `json:"host,omitempty"`
	Object   string `json:"object,omitempty"`
	// Project is the side project that the event concerns, if any.
	Project string `json:"project,omitempty"`
	// From is the host that previously had a service's data.
	From string `json:"from,omitempty"`
	// Reason is the cause, as reported by the host or the tool that failed. By
	// is who requested the action.
	Reason string `json:"reason,omitempty"`
	By     string `json:"by,omitempty"`
	// Duration is how long the action took or the condition lasted. RetryIn is
	// the time until the next attempt, and Failures is the number of
	// consecutive failures.
	Duration time.Duration `json:"duration_ns,omitempty"`
	RetryIn  time.Duration `json:"retry_in_ns,omitempty"`
	Failures int           `json:"failures,omitempty"`
	// Revision is the spec's revision. Previous is the revision that it is
	// based on or restores, and Change is the difference.
	Revision uint64      `json:"revision,omitempty"`
	Previous uint64      `json:"previous,omitempty"`
	Change   *Difference `json:"change,omitempty"`
	// Count is an instance count, and Was is the previous count.
	Count int `json:"count,omitempty"`
	Was   int `json:"was,omitempty"`
	// Decision is the decision that changed a service's count.
	Decision *autoscale.Decision `json:"decision,omitempty"`
	// Role is the instance's role.
	Role Role `json:"role,omitempty"`
	// Names lists further instances, services or containers.
	Names []string `json:"names,omitempty"`
	// Share is a canary's fraction of the requests, from 0 to 1.
	Share float64 `json:"share,omitempty"`
	// Issuer and Expires describe a certificate. Challenge is the challenge
	// that failed, and Asked is the host whose response was wrong.
	Issuer    string    `json:"issuer,omitempty"`
	Expires   time.Time `json:"expires,omitzero"`
	Challenge string    `json:"challenge,omitempty"`
	Asked     string    `json:"asked,omitempty"`
	// Target is where a backup is stored or restored to. Missing maps the
	// targets without a copy to the reason. Bytes and Rows are the backup's
	// size.
	Target  string            `json:"target,omitempty"`
	Missing map[string]string `json:"missing,omitempty"`
	Bytes   int64             `json:"bytes,omitempty"`
	Rows    int64             `json:"rows,omitempty"`
	// Damaged reports whether the backup itself is at fault, rather than the
	// attempt to read it.
	Damaged bool `json:"damaged,omitempty"`
	// Empty reports that a recovery starts the service without data.
	Empty bool `json:"empty,omitempty"`
	// Detail is a host's description of a success, or a container's output.
	Detail string `json:"detail,omitempty"`
	// Alert is the alert that was raised or cleared.
	Alert *Alert `json:"alert,omitempty"`
	// Message is the event as a sentence. It is stored in the state only for
	// events that have no structured facts.
	Message string `json:"message,omitempty"`
}

// Severity is the importance of an event or a problem.
type Severity string

// The severities.
const (
	// SeverityInfo means that nothing is wrong.
	SeverityInfo Severity = "info"
	// SeverityWarning means that clients are being served, but an operator
	// should investigate.
	SeverityWarning Severity = "warning"
	// SeverityError means that something that clients or operators rely on has
	// failed.
	SeverityError Severity = "error"
)

// EventKind is the machine-readable type of an event.
type EventKind string

// Event kinds.
const (
	EventClusterStarted  EventKind = "cluster_started"
	EventClusterOpened   EventKind = "cluster_opened"
	EventTokenCreated    EventKind = "token_created"
	EventTokenRevoked    EventKind = "token_revoked"
	EventHostAdmitted    EventKind = "host_admitted"
	EventHostCertRevoked EventKind = "host_cert_revoked"
	EventHostJoined      EventKind = "host_joined"
	EventHostLost        EventKind = "host_lost"
	EventHostBack        EventKind = "host_back"
	EventHostDraining    EventKind = "host_draining"
	EventHostResumed     EventKind = "host_resumed"
	EventHostRemoved     EventKind = "host_removed"
	EventClockSkew       EventKind = "clock_skew"
	EventTimeCorrected   EventKind = "time_corrected"
	EventSpecConflict    EventKind = "spec_conflict"
	EventSpecAccepted    EventKind = "spec_accepted"
	EventSpecRejected    EventKind = "spec_rejected"
	// EventAddressPublished reports that the public address points to the hosts in Names.
	EventAddressPublished EventKind = "address_published"
	// EventSpecReinterpreted reports that the upgraded daemon on Host reads the
	// unchanged compose file differently. The next revision replaces the services in Names.
	EventSpecReinterpreted EventKind = "spec_reinterpreted"
	// EventDeployUndone reports that the edit on Host that became Revision replaces the image Object of
	// Service with Target. By had deployed Object as the revision Previous.
	EventDeployUndone EventKind = "deploy_undone"
	// EventSettingNotApplied reports in Detail a setting of Revision that Docker on
	// Host does not apply.
	EventSettingNotApplied EventKind = "setting_not_applied"
	// EventScalingPreviewed reports in Detail how new scaling settings would
	// have performed on the recorded load of the last Duration.
	EventScalingPreviewed EventKind = "scaling_previewed"
	EventScaledOut        EventKind = "scaled_out"
	EventScaledIn         EventKind = "scaled_in"
	EventHeld             EventKind = "held"
	EventReleased         EventKind = "released"
	EventServiceStopped   EventKind = "service_stopped"
	EventServiceStarted   EventKind = "service_started"
	// EventServiceRestarting means that instances are being replaced with new
	// ones of the same definition, and EventServiceRestarted means that this
	// has ended.
	EventServiceRestarting EventKind = "service_restarting"
	EventServiceRestarted  EventKind = "service_restarted"
	EventInstanceReady     EventKind = "instance_ready"
	EventInstanceDraining  EventKind = "instance_draining"
	EventInstanceReserved  EventKind = "instance_reserved"
	EventInstanceFailed    EventKind = "instance_failed"
	EventInstanceGone      EventKind = "instance_gone"
	// EventInstanceParked means that a container was paused, and
	// EventInstanceUnparked means that it is resuming.
	EventInstanceParked    EventKind = "instance_parked"
	EventInstanceUnparked  EventKind = "instance_unparked"
	EventInstanceUnhealthy EventKind = "instance_unhealthy"
	EventInstanceHealthy   EventKind = "instance_healthy"
	EventInstanceResized   EventKind = "instance_resized"
	EventCheckSuspected    EventKind = "check_suspected"
	EventCheckTrusted      EventKind = "check_trusted"
	// EventInstanceAvoided means that nginx avoids an instance. Its Reason is a Symptom.
	// EventInstanceReadmitted means that nginx uses the instance again.
	EventInstanceAvoided    EventKind = "instance_avoided"
	EventInstanceReadmitted EventKind = "instance_readmitted"
	// EventCheckRedirected means that a health check passes with a redirect.
	EventCheckRedirected EventKind = "check_redirected"
	// EventJobCompleted means that a job succeeded, and EventJobDue means that
	// an operator requested another run.
	EventJobCompleted     EventKind = "job_completed"
	EventJobDue           EventKind = "job_due"
	EventInstanceLog      EventKind = "instance_log"
	EventSiteRejected     EventKind = "site_rejected"
	EventSiteAccepted     EventKind = "site_accepted"
	EventNginxFailed      EventKind = "nginx_failed"
	EventNginxRecovered   EventKind = "nginx_recovered"
	EventOrphanRemoved    EventKind = "orphan_removed"
	EventReleaseHealthy   EventKind = "release_healthy"
	EventReleaseFailed    EventKind = "release_failed"
	EventReleasePaused    EventKind = "release_paused"
	EventRolledBack       EventKind = "rolled_back"
	EventRollbackCanceled EventKind = "rollback_canceled"
	EventCanaryStarted    EventKind = "canary_started"
	EventCanaryPromoted   EventKind = "canary_promoted"
	EventCanaryAborted    EventKind = "canary_aborted"
	EventCanaryFailed     EventKind = "canary_failed"
)

// Event kinds for slow starts, kills and delayed jobs.
const (
	// EventInstanceSlow reports that a stateful instance is still starting after Duration.
	EventInstanceSlow EventKind = "instance_slow"
	// EventInstanceKilled reports that an instance was killed instead of stopping cleanly.
	EventInstanceKilled EventKind = "instance_killed"
	// EventProcessKilled reports that a process was killed for memory in an instance that keeps running.
	EventProcessKilled EventKind = "process_killed"
	// EventJobWaiting reports that a job waits for the task, service or host in Object. Without an
	// Object, it reports a wait for a lock in a database.
	EventJobWaiting EventKind = "job_waiting"
	// EventStatementCanceled reports that x-deploy.lock_wait has canceled a statement of the instance whose ID is Object.
	EventStatementCanceled EventKind = "statement_canceled"
	// EventInstanceExited reports that an instance has exited with code 0 after running for Duration.
	EventInstanceExited EventKind = "instance_exited"
	// EventWorkInterrupted reports that an instance was stopped with Count open connections, or with the jobs in Names.
	EventWorkInterrupted EventKind = "work_interrupted"
)

// Event kinds for the stages of a release.
const (
	// EventReleaseResumed reports that a paused release continues. By is empty if no
	// operator acted.
	EventReleaseResumed EventKind = "release_resumed"
	// EventBackupSkipped reports that a release proceeds without a backup of Service.
	EventBackupSkipped EventKind = "backup_skipped"
	// EventProtectionRemoved reports in Detail that Revision ends the backups or the standby of Service.
	EventProtectionRemoved EventKind = "protection_removed"
)

// Events of the host pool. Host is the name of the machine. Duration is the boot time in
// EventMachineJoined, and the billed time in EventMachineDeleted.
const (
	EventMachineRequested EventKind = "machine_requested"
	EventMachineCreated   EventKind = "machine_created"
	EventMachineJoined    EventKind = "machine_joined"
	EventMachineDraining  EventKind = "machine_draining"
	EventMachineResumed   EventKind = "machine_resumed"
	EventMachineFailed    EventKind = "machine_failed"
	EventMachineDeleting  EventKind = "machine_deleting"
	EventMachineDeleted   EventKind = "machine_deleted"
	// EventMachineChecked has a rehearsal's check in Object. EventMachineKept has the time until the deletion in Duration.
	EventMachineChecked EventKind = "machine_checked"
	EventMachineKept    EventKind = "machine_kept"
)

// Certificate events.
const (
	EventCertIssued   EventKind = "cert_issued"
	EventCertRenewed  EventKind = "cert_renewed"
	EventCertImported EventKind = "cert_imported"
	EventCertFailed   EventKind = "cert_failed"
	// EventDomainsRemoved reports that Revision removes x-ingress.domains from Service, which had served Count names.
	EventDomainsRemoved EventKind = "domains_removed"
)

// Backup events.
const (
	EventBackupDone        EventKind = "backup_done"
	EventBackupPartial     EventKind = "backup_partial"
	EventBackupFailed      EventKind = "backup_failed"
	EventRestoreTestPassed EventKind = "drill_passed"
	EventRestoreTestFailed EventKind = "drill_failed"
	EventPruneFailed       EventKind = "prune_failed"
	EventRestoreBegun      EventKind = "restore_begun"
	EventRestored          EventKind = "restored"
	EventRestoreFailed     EventKind = "restore_failed"
)

// Events of moving data to another host.
const (
	// EventDataLeaving means that data is about to be copied or recovered from
	// a backup.
	EventDataLeaving EventKind = "data_leaving"
	EventDataMoved   EventKind = "data_moved"
	// EventDataStops means that the service stops for the final copy, and
	// Duration is the expected downtime, if known. EventDataServes means that
	// the service is back after Duration.
	EventDataStops     EventKind = "data_stops"
	EventDataServes    EventKind = "data_serves"
	EventDataRecovered EventKind = "data_recovered"
	// EventDataStays means that the move or recovery did not complete and the
	// data stays where it was.
	EventDataStays EventKind = "data_stays"
	// EventDataSuperseded: a lost host has returned with data that a recovery
	// replaced. Names are its volumes and directories, Object is the backup that was
	// restored on host Target, and Duration is the age of that backup.
	EventDataSuperseded EventKind = "data_superseded"
)

// The kinds of storage events.
const (
	// EventStorageRecorded reports that an anonymous volume at Target makes a
	// service stateful.
	EventStorageRecorded EventKind = "storage_recorded"
	// EventStorageReplaced reports that a revision left storage behind.
	EventStorageReplaced EventKind = "storage_replaced"
	// EventStorageForgotten reports that an operator removed a record.
	EventStorageForgotten EventKind = "storage_forgotten"
)

// Adoption events.
const (
	// EventAdoptionPending means that a service is waiting for an operator's
	// decision about its unmanaged containers.
	EventAdoptionPending EventKind = "adoption_pending"
	// EventForeignGone means that the unmanaged containers are gone, so no
	// decision is needed.
	EventForeignGone EventKind = "foreign_gone"
	// EventForeignIgnored means that the service starts alongside the unmanaged
	// containers.
	EventForeignIgnored   EventKind = "foreign_ignored"
	EventContainerAdopted EventKind = "container_adopted"
	// EventAdoptionFinishing means that adopted instances are being replaced,
	// and EventAdoptionFinished means that all have been.
	EventAdoptionFinishing EventKind = "adoption_finishing"
	EventAdoptionFinished  EventKind = "adoption_finished"
	// EventContainerReturning means that an adopted container is being returned
	// to the tool that created it, and EventContainerReturned means that this
	// is complete.
	EventContainerReturning EventKind = "container_returning"
	EventContainerReturned  EventKind = "container_returned"
)

// Alert and silence events.
const (
	EventProblemRaised  EventKind = "problem_raised"
	EventProblemCleared EventKind = "problem_cleared"
	EventSilenced       EventKind = "silenced"
	EventSilenceEnded   EventKind = "silence_ended"
)

// Events of side projects.
const (
	// EventProjectRemoving has Expires if the project has expired, and By otherwise.
	EventProjectRemoving EventKind = "project_removing"
	EventProjectRemoved  EventKind = "project_removed"
	// EventProjectRemovalBlocked reports the Reason why Host cannot delete what the project has left.
	EventProjectRemovalBlocked EventKind = "project_removal_blocked"
)

// Events of sleep. Reason is Sleep.Why.
const (
	EventServiceAsleep EventKind = "service_asleep"
	EventServiceWoken  EventKind = "service_woken"
	EventProjectAsleep EventKind = "project_asleep"
	EventProjectWoken  EventKind = "project_woken"
)

// SeverityOf returns the default severity of an event kind.
func SeverityOf(k EventKind) Severity {
	switch k {
	case EventHostLost, EventNginxFailed, EventSpecRejected, EventSiteRejected, EventInstanceFailed, EventReleaseFailed,
		EventCanaryFailed, EventCertFailed, EventBackupFailed, EventRestoreTestFailed, EventRestoreFailed, EventWALGap, EventDataStays:
		return SeverityError
	case EventClockSkew, EventTimeCorrected, EventSpecConflict, EventInstanceUnhealthy, EventInstanceAvoided,
		EventCheckSuspected, EventReleasePaused, EventMachineFailed,
		EventRolledBack, EventRollbackCanceled, EventBackupSkipped, EventBackupPartial, EventPruneFailed,
		EventChainClosed, EventDataSuperseded, EventAdoptionPending, EventProblemRaised,
		EventWorkInterrupted, EventStatementCanceled:
		return SeverityWarning
	}
	return SeverityInfo
}

// MaxEvents is the number of events that the state retains. The oldest are
// dropped first, unless one event keeps repeating.
const MaxEvents = 1000

// maxRepeats is the number of events of one kind and subject above which they displace only each other.
const maxRepeats = MaxEvents / 10

func (ch *change) event(e Event) {
	ch.LastEvent++
	e.Seq = ch.LastEvent
	e.At = ch.now
	e.Project = cmp.Or(e.Project, ch.projectOf(e.Service), ch.view.scope())
	e.Severity = cmp.Or(e.Severity, SeverityOf(e.Kind))
	ch.Events = ch.Events.Put(eventKey(e.Seq), e)
	for ch.Events.Len() > MaxEvents {
		ch.Events = ch.Events.Delete(ch.displacedEvent())
	}
}

// displacedEvent returns the key of the event that makes room for a new one.
func (ch *change) displacedEvent() string {
	oldest, _, _ := ch.Events.First()
	if !ch.Supports(stateformat.DataFacts) {
		return oldest
	}
	type series struct {
		kind                 EventKind
		service, host, alert string
	}
	type tally struct {
		first string
		count int
	}
	most := maxRepeats
	all := map[series]*tally{}
	recycling := recyclingServices(ch.Cluster)
	for key, e := range ch.Events.All() {
		s := series{kind: e.Kind, service: e.Service, host: e.Host}
		if e.Alert != nil {
			s.alert = e.Alert.ID()
		}
		if recycling[e.Service] && (e.Kind == EventInstanceExited || e.Kind == EventInstanceReady) {
			// These are routine, so all services and hosts share one series.
			s = series{kind: EventInstanceExited}
		}
		t := all[s]
		if t == nil {
			t = &tally{first: key}
			all[s] = t
		}
		if t.count++; t.count > most {
			most = t.count
			oldest = t.first
		}
	}
	return oldest
}

// instanceEvent returns an event about an instance.
func instanceEvent(k EventKind, i Instance) Event {
	return Event{Kind: k, Service: i.Service, Instance: i.Name, Host: i.Host}
}

// eventKey returns a key that sorts in numeric order.
func eventKey(seq uint64) string { return fmt.Sprintf("%016x", seq) }
