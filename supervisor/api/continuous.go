package api

import (
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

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
