package exchange

import "github.com/supervisord/supervisord/internal/state"

// Deploy is the body of POST /v1/deploy.
type Deploy struct {
	// Text is the compose file to apply. If it is empty, the active file is
	// used with Images applied.
	Text string `json:"text,omitempty"`
	// Project holds the files and variables that Text refers to. Those that it lacks come
	// from the active revision or the host.
	Project *state.Bundle `json:"project,omitempty"`
	// Images maps service name to its new image.
	Images map[string]string `json:"images,omitempty"`
	// Only changes only the services in Images. By default, services that share
	// their image change too.
	Only bool `json:"only,omitempty"`
	// Pull resolves image tags in their registries, even if this host has the images.
	Pull bool `json:"pull,omitempty"`
	// By describes who requested the deploy.
	By string `json:"by,omitempty"`
	// Canary, if not 0, deploys a canary alongside the active revision with
	// this fraction of the requests.
	Canary float64 `json:"canary,omitempty"`
	// NoBackup skips the backups that x-backup.before_deploy requests.
	NoBackup bool `json:"no_backup,omitempty"`
	// AcceptErrors keeps the responses that clients get from failing this release.
	AcceptErrors bool `json:"accept_errors,omitempty"`
	// NoVersionCheck allows a database image that seems unable to open its data.
	NoVersionCheck bool `json:"no_version_check,omitempty"`
	// Confirm confirms a change of storage or project, which is rejected otherwise.
	Confirm *state.Confirmation `json:"confirm,omitempty"`
	// Restore rebuilds a lost cluster: the data of all services is restored before any of them starts.
	Restore *state.RebuildSource `json:"restore,omitempty"`
	// Base is the revision whose file the daemon has edited to get Text, or 0. The deploy is rejected if
	// another revision is active at its turn, because Text would undo that revision.
	Base uint64 `json:"-"`
}

// Deployment is the result of a deploy.
type Deployment struct {
	// Revision is the active revision after the deploy.
	Revision uint64
	// Warnings lists the warnings for the submitted text, in file order.
	Warnings []string
	// Base is the state on which the deploy is based, after any wait for other deploys. It may be nil.
	Base *state.Cluster `json:"-"`
}

// TaskOrder requests a backup-related task.
type TaskOrder struct {
	Kind state.TaskKind
	// Service is the service to back up. Backup is the ID of the backup to
	// operate on.
	Service, Backup string
	// To is the destination of a restore (see state.Task), or the host that
	// receives the data of Service.
	To string
	state.RestoreOptions
	By string
	// Before is the revision for which a backup is taken.
	Before uint64
	// Again restores a backup even if it has just been restored. AfterMigration accepts a backup or a restore
	// during a migration, and lets the task wait.
	Again, AfterMigration bool
	// Project has the stores of a backup without a Service.
	Project string
}

// IsForSet reports whether an order applies to all stores of a project.
func (o TaskOrder) IsForSet() bool {
	return (o.Kind == state.TaskBackup && o.Service == "") || (!o.Kind.Relocates() && state.IsSet(o.Backup))
}

// MaxIndexSize limits DataOrder.Have, which both daemons hold in memory. An index reaches it at
// about a million files or 2.5 TB.
const MaxIndexSize = 64 << 20

// DataOrder requests a service's data for a task that moves it to the
// requesting host.
type DataOrder struct {
	Task    string `json:"task"`
	Service string `json:"service"`
	// Revision is the hash of the definition that locates the data.
	Revision string `json:"revision"`
	// Have summarizes the data that the host already has, as computed by its
	// engine. If it is empty, all data is sent.
	Have []byte `json:"have,omitempty"`
	// Ahead marks a preliminary copy while the service may still be running.
	// The data is requested again after the service has stopped.
	Ahead bool `json:"ahead,omitempty"`
}

// BackupFileOrder requests a file of the backup that a task of the requesting host restores.
type BackupFileOrder struct {
	Task    string `json:"task"`
	Service string `json:"service"`
	// Target is the directory that has the backup, and Name the file's path in it.
	Target string `json:"target"`
	Name   string `json:"name"`
}
