package api

import (
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// Backups is the response to GET /v1/backups?service=NAME.
type Backups struct {
	At time.Time `json:"at"`
	// Services lists, by name, the services that have an x-backup key or
	// existing backups, and the external databases that are backed up.
	Services []BackupStatus `json:"services"`
	// Backups lists all recorded backups, newest first.
	Backups []Backup `json:"backups"`
	// Expired maps a service to the backups and base backups that Revision, the
	// active one, does not retain.
	Expired  map[string][]state.Expiry `json:"expired,omitempty"`
	Revision uint64                    `json:"revision,omitempty"`
}

// Backup is one backup.
type Backup struct {
	state.BackupRecord
	// Partial is set if some targets lack the backup. Restorable is set if it
	// has passed a restore test.
	Partial    bool `json:"partial,omitzero"`
	Restorable bool `json:"restorable"`
	// TestError is why the last restore test failed, if the backup has never passed one and is not
	// known to be damaged. It is omitted once the cluster no longer retains that task's result.
	TestError string `json:"test_error,omitempty"`
	// SharedWith lists the other services whose data a restore in place also replaces.
	SharedWith []string `json:"shared_with,omitempty"`
}

// BackupStatus is the backup status of one service.
type BackupStatus struct {
	Service string `json:"service"`
	Engine  string `json:"engine"`
	// Scheduled is set if backups are taken automatically, and Verified if
	// restore tests are run automatically.
	Scheduled bool `json:"scheduled"`
	Verified  bool `json:"verified"`
	// Next and NextRestoreTest are when the next backup and restore test are due, or
	// zero for never.
	Next            time.Time `json:"next,omitzero"`
	NextRestoreTest time.Time `json:"next_drill,omitzero"`
	// Count is the number of recorded backups. Last is the newest, and
	// KnownToRestore the newest that has passed a restore test.
	Count          int     `json:"count"`
	Last           *Backup `json:"last,omitempty"`
	KnownToRestore *Backup `json:"known_to_restore,omitempty"`
	// Task is the task in progress, if any.
	Task *state.Task `json:"task,omitempty"`
	// Failures counts consecutive failed backups, and RestoreTestFailures consecutive
	// failed restore tests.
	Failures            *Failures `json:"failures,omitempty"`
	RestoreTestFailures *Failures `json:"drill_failures,omitempty"`
	PruneFailures       *Failures `json:"prune_failures,omitempty"`
	Runs                uint64    `json:"runs"`
	Failed              uint64    `json:"failed"`
	// Problem describes the most serious backup problem, or is empty if there
	// is none.
	Problem string `json:"problem,omitempty"`
	// PruningHeldBy is the ID of the oldest backup with an unacknowledged drop.
	PruningHeldBy string `json:"pruning_held_by,omitempty"`
	// Removing counts the base backups whose files are being removed.
	Removing int `json:"removing,omitempty"`
	// Continuous is omitted if the service has no continuous backup.
	Continuous *ContinuousBackup `json:"continuous,omitempty"`
}

// BackupAcknowledgment is the body of POST /v1/backups/{id}/acknowledge and /v1/backups/reconcile.
type BackupAcknowledgment struct {
	By string `json:"by,omitempty"`
}

// BackupNow is the body of POST /v1/backups.
type BackupNow struct {
	Service string `json:"service"`
	By      string `json:"by,omitempty"`
}

// BackupUse is the body of POST /v1/backups/{id}/verify and restore.
type BackupUse struct {
	// To is the restore target: empty to replace the live database,
	// "database:NAME" for a new database alongside it, "service:NAME" to
	// replace that service's database, or "file:PATH" for a file on the host.
	To string `json:"to,omitempty"`
	By string `json:"by,omitempty"`
	// Service is the target service for a backup that the cluster has no record
	// of.
	Service string `json:"service,omitempty"`
	// Again restores the backup even if the same restore has finished within the last 30 minutes.
	Again bool `json:"again,omitempty"`
	state.RestoreOptions
}
