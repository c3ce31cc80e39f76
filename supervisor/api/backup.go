package api

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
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
	// Sets lists the backups of whole projects, newest first. It is omitted for a project with one store.
	Sets []BackupSet `json:"sets,omitempty"`
	// JustRestored has the IDs of the backups that are restored again only with Again.
	JustRestored []string `json:"just_restored,omitempty"`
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
	// It also reports a backup that has left the cluster with its host.
	TestError string `json:"test_error,omitempty"`
	// SharedWith lists the other services whose data a restore in place also replaces.
	SharedWith []string `json:"shared_with,omitempty"`
}

// BackupStatus is the backup status of one service.
type BackupStatus struct {
	Service string `json:"service"`
	Engine  string `json:"engine"`
	// External is set for a database outside the compose file.
	External bool `json:"external,omitempty"`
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
	// Service is empty for a set, which has all stores of the project.
	Service string `json:"service,omitempty"`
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

// BackupPrune is the body of POST /v1/backups/prune.
type BackupPrune struct {
	Service string `json:"service"`
	// Revision is Backups.Revision of the list that the operator has seen. The request
	// is rejected if another revision is active.
	Revision uint64 `json:"revision"`
	// BeforeDeploy also removes the expired backups that rollbacks with data need.
	BeforeDeploy bool `json:"before_deploy,omitempty"`
	// Missing also forgets the files that are missing or at a former S3 endpoint.
	Missing bool   `json:"missing,omitempty"`
	By      string `json:"by,omitempty"`
}

// Reconciliation is the response to POST /v1/backups/reconcile.
type Reconciliation struct {
	// Services lists the services whose targets had unknown files, or whose host was copied.
	Services []string `json:"services"`
	// Pool reports whether the host pool was suspended, and has resumed.
	Pool bool `json:"pool,omitempty"`
}

// ReconcileBackups declares this cluster the only one that uses its backup targets, so that
// deletions resume.
func (c *Client) ReconcileBackups(ctx context.Context, a BackupAcknowledgment) (Reconciliation, error) {
	return c.send[Reconciliation](ctx, http.MethodPost, "v1/backups/reconcile", a)
}

// StoredBackups returns the backups in a location, including those of other clusters.
func (c *Client) StoredBackups(ctx context.Context, location string) (exchange.StoredBackups, error) {
	return c.get[exchange.StoredBackups](ctx, "v1/backups/stored", url.Values{"location": {location}})
}

// ContinuousBackup is the status of a service's continuous backup.
type ContinuousBackup struct {
	Service string `json:"service"`
	// Enabled is false if x-backup.continuous was removed. The archive can still be restored.
	Enabled bool `json:"enabled"`
	// Windows lists the periods in which any time can be restored, oldest first.
	Windows []state.Window `json:"windows"`
	// Latest describes the end of the archive like a backup. Its start time is the time of
	// the last transaction. It is omitted if nothing can be restored.
	Latest *Backup `json:"latest,omitempty"`
	// Follows is the ID of the newest backup whose data is older than Latest. Times cannot show that
	// if a clock was wrong.
	Follows string `json:"follows,omitempty"`
	// ExposureSeconds is the age of that transaction, which is how much would be lost if
	// only the targets were left. It is omitted if nothing can be restored.
	ExposureSeconds *float64 `json:"exposure_seconds,omitempty"`
	// Receiver is the host that receives the WAL, and Streaming reports whether it is
	// connected. If OffHost is set, it also has the transactions that await their upload,
	// and a recovery from the loss of the database's host includes them.
	Receiver  string `json:"receiver,omitempty"`
	Streaming bool   `json:"streaming"`
	OffHost   bool   `json:"off_host"`
	// BaseBackups counts the base backups, and LastBaseBackup is the time of the newest.
	BaseBackups    int       `json:"base_backups"`
	LastBaseBackup time.Time `json:"last_base_backup,omitzero"`
	// Tested is the time of the last restore test that passed.
	Tested time.Time `json:"tested,omitzero"`
	// Problem describes the most serious problem, or is empty if there is none.
	Problem string `json:"problem,omitempty"`
}

// PhaseLost is the phase that the API reports for an active instance on a lost
// host. Such an instance holds data, so it is not replaced automatically.
const PhaseLost state.Phase = "lost"

// Recovery describes how a service can be recovered after the loss of its host.
type Recovery struct {
	// From is the lost host.
	From string `json:"from"`
	// Hosts can take over the service, best first. If there is none, Obstacle has
	// the reason.
	Hosts    []string `json:"hosts"`
	Obstacle string   `json:"obstacle,omitempty"`
	// Restorable reports whether a remaining host has access to a backup. If not,
	// the service can only start empty.
	Restorable bool `json:"restorable"`
	// After lists the services to recover first, because their backups hold storage that
	// this service mounts. Shared is set if other services' backups hold all of its data.
	After  []string `json:"after,omitempty"`
	Shared bool     `json:"shared,omitempty"`
}
