package state

import (
	"slices"
	"time"

	"github.com/supervisord/supervisord/internal/state/stateformat"
)

// This file decides which operations may overlap. The operations in progress are derived from the
// state, so no lock can leak. An operation that waits holds nothing, so two cannot wait for each other.
// The exception is a task with AfterMigration, because a running migration waits for nothing.
// A failover, a recovery and an operator's stop never wait.

// OperationKind is the way in which an operation uses a service.
type OperationKind string

// The kinds of operations.
const (
	// OperationUpkeep tests or prunes backups, and needs only its host.
	OperationUpkeep OperationKind = "upkeep"
	// OperationCopy reads files or a backup, and needs no server.
	OperationCopy OperationKind = "copy"
	// OperationConnect needs the server but locks no live table: a backup of Redis, or a restore to a new database.
	OperationConnect OperationKind = "connect"
	// OperationDump holds a shared lock on every table. A migration's ALTER TABLE would queue behind
	// the dump, and every query of that table would queue behind the ALTER TABLE.
	OperationDump OperationKind = "dump"
	// OperationMigrate is the run of a release's job, which may change the schema.
	OperationMigrate OperationKind = "migrate"
	// OperationReplace replaces the live data. It includes the load before the swap.
	OperationReplace OperationKind = "replace"
	// OperationMove copies the data to another host.
	OperationMove OperationKind = "move"
	// OperationInterrupt stops a service for the final copy of a move, for a restore of storage that
	// it shares, or for its update if it is not a database.
	OperationInterrupt OperationKind = "interrupt"
	// OperationRestart replaces the server of a database.
	OperationRestart OperationKind = "restart"
	// OperationSwitch makes the standby the primary.
	OperationSwitch OperationKind = "switch"
	// OperationReboot updates or reboots a host.
	OperationReboot OperationKind = "reboot"
)

// waitsFor is the table of overlaps. It returns the kinds that must finish before an operation starts.
func (k OperationKind) waitsFor() []OperationKind {
	const (
		upkeep    = OperationUpkeep
		copying   = OperationCopy
		connect   = OperationConnect
		dump      = OperationDump
		migrate   = OperationMigrate
		replace   = OperationReplace
		move      = OperationMove
		interrupt = OperationInterrupt
		restart   = OperationRestart
		switching = OperationSwitch
		reboot    = OperationReboot
	)
	// Nothing that stops a server waits for a reboot, which may need the server to leave its host.
	return map[OperationKind][]OperationKind{
		upkeep:    {reboot},
		copying:   {replace, move, switching, reboot},
		connect:   {replace, move, interrupt, restart, switching, reboot},
		dump:      {migrate, replace, move, interrupt, restart, switching, reboot},
		migrate:   {dump, replace, interrupt, restart, switching, reboot},
		replace:   {copying, connect, dump, migrate, replace, move, restart, switching, reboot},
		move:      {copying, connect, dump, replace, move, switching, reboot},
		interrupt: {connect, dump, migrate, switching},
		restart:   {connect, dump, migrate, replace, switching},
		switching: {copying, connect, dump, migrate, replace, move, interrupt, restart},
		reboot:    {upkeep, copying, connect, dump, migrate, replace, move, interrupt, restart, switching},
	}[k]
}

// maxBackupDelay limits how long a migration holds up backups, so that a hung job cannot stop them.
const maxBackupDelay = time.Hour

// Operation is one use of a service or a host.
type Operation struct {
	Kind OperationKind
	// Service is the service or external database in use. It is empty for a reboot.
	Service string
	// Host is the host that reboots, or a host that the operation needs in addition to the service's.
	Host string
	// Task or Job is set if the operation belongs to a task or to the run of a job.
	Task Task
	Job  Instance
}

// Blocker is an operation in progress that another must wait for.
type Blocker struct {
	Operation
	// Until is when the wait ends even if the operation continues. It is zero if there is no limit.
	Until time.Time
}

// BlockerOf returns an operation in progress that one of the wanted operations must wait for.
// It prefers a migration. A task does not block itself.
func (c Cluster) BlockerOf(now time.Time, wanted ...Operation) (Blocker, bool) {
	if len(wanted) == 0 {
		return Blocker{}, false
	}
	for _, first := range c.operations() {
		for _, second := range wanted {
			if !c.mustWait(second, first) {
				continue
			}
			b := Blocker{Operation: first}
			if first.Kind == OperationMigrate && second.Kind == OperationDump {
				b.Until = first.Job.PlacedAt.Add(maxBackupDelay)
			}
			if b.Until.IsZero() || now.Before(b.Until) {
				return b, true
			}
		}
	}
	return Blocker{}, false
}

func (c Cluster) mustWait(second, first Operation) bool {
	switch {
	case second.Task.Kind == TaskRecover, second.Task.AfterMigration && first.Kind == OperationMigrate:
		return false
	case first.Kind == OperationReboot && c.mayComeFromUpdate(second.Task):
		return false
	case first.Task.ID != "" && first.Task.Service == second.Task.Service:
		// A service has at most one task.
		return first.Task.ID != second.Task.ID
	}
	return c.meet(second, first) && slices.Contains(second.Kind.waitsFor(), first.Kind)
}

// mayComeFromUpdate reports whether a task may be a backup that the update command of a host is waiting for.
func (c Cluster) mayComeFromUpdate(t Task) bool {
	requested := t.By != "" && t.By != "schedule" && t.Before == 0
	return t.Kind == TaskBackup && requested && c.Maintenance.Phase == MaintenanceUpdating
}

// meet reports whether two operations use the same service, or one reboots a host that the other needs.
func (c Cluster) meet(second, first Operation) bool {
	switch {
	case first.Kind == OperationReboot:
		return c.needsHost(second, first.Host)
	case second.Kind == OperationReboot:
		// The jobs and restarts of a preview do not hold up a host.
		expendable := first.Task.ID == "" && c.InPreview(first.Service)
		return !expendable && c.needsHost(first, second.Host)
	}
	return first.Service == second.Service
}

func (c Cluster) needsHost(o Operation, host string) bool {
	if home, _ := c.Homes.Get(o.Service); o.Host == host || home.Host == host {
		return true
	}
	s, _ := c.Service(o.Service)
	server, _ := c.PrimaryOf(o.Service)
	return s.isDatabase() && server.Host == host
}

// checkOverlap rejects operations that must wait. Before stateformat.Avoidance, only their proposers check.
func (ch *change) checkOverlap(wanted ...Operation) error {
	if !ch.Supports(stateformat.Avoidance) {
		return nil
	}
	if b, blocked := ch.BlockerOf(ch.now, wanted...); blocked {
		return refuse("%s", b.InProgress())
	}
	return nil
}

// checkOverlap rejects a drain that takes the only server of a healthy database away from its users.
func (cmd Drain) checkOverlap(ch *change, i Instance) error {
	s := ch.Spec.Services[i.Service]
	if cmd.Urgent || !s.isDatabase() || i.Role != RoleServing {
		return nil
	}
	scale, _ := ch.Scales.Get(i.Service)
	serves := i.Phase == Ready && i.Unhealthy == "" && !ch.OnLostHost(i)
	// A restore or a switch that stops the server has already had its turn.
	t, vacated := Vacated(ch.Cluster, i.Service)
	hadTurn := (vacated && t.Kind != TaskMove) || ch.switching(i.Service)
	if !serves || hadTurn || scale.Wanted() == 0 || ch.otherReady(i) > 0 {
		return nil
	}
	return ch.checkOverlap(s.StopOperation())
}

// Phrase returns the name of the operation in a message, such as "the backup of db".
func (o Operation) Phrase() string {
	switch {
	case o.Kind == OperationMigrate:
		return o.Job.Name
	case o.Kind == OperationReboot:
		return "the maintenance of host " + o.Host
	case o.Kind == OperationSwitch:
		return "the switch of " + o.Service
	case o.Task.Kind == "":
		return "the restart of " + o.Service
	case o.Task.Kind == TaskRestoreTest:
		return "the restore test of " + o.Service
	case o.Task.Kind == TaskRecover:
		return "the recovery of " + o.Service
	case o.Kind == OperationReplace:
		return "the restore of " + o.Service
	}
	return "the " + string(o.Task.Kind) + " of " + o.Task.Service
}

// InProgress returns a sentence that reports the operation as running.
func (o Operation) InProgress() string {
	switch {
	case o.Kind == OperationMigrate:
		return o.Job.Name + " is running and may use " + o.Service
	case o.Task.ID != "":
		return o.Phrase() + " is in progress (" + o.Task.ID + ")"
	}
	return o.Phrase() + " is in progress"
}
