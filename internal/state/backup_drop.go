package state

import "cmp"

// BackupDrop records that a backup is much smaller than the one before it. Until
// an operator acknowledges the drop, no backup of the service is pruned.
type BackupDrop struct {
	// Previous is the ID of the earlier backup. Rows and Size are its row count
	// and archive size.
	Previous string `json:"previous"`
	Rows     int64  `json:"rows"`
	Size     int64  `json:"size"`
	// InRows reports whether the row count dropped, as opposed to only the size.
	InRows bool `json:"in_rows,omitempty"`
	// AcknowledgedBy is the operator who acknowledged the drop, if any.
	AcknowledgedBy string `json:"acknowledged_by,omitempty"`
}

// DefaultMaxDrop is the default of Backup.MaxDrop.
const DefaultMaxDrop = 0.5

// Smaller losses are noise, unless no row remains.
const (
	minRowDrop  = 10
	minSizeDrop = 64 << 10
)

// DropIn compares a new backup with the service's newest undamaged backup and
// returns nil unless it has lost more than the service's MaxDrop. If counted is
// false, r.Rows is incomplete and only sizes are compared.
func (c Cluster) DropIn(r BackupRecord, counted bool) *BackupDrop {
	c = c.For(r.Service)
	b := c.Spec.BackupOf(r.Service)
	if b == nil {
		return nil
	}
	var previous BackupRecord
	for old := range c.BackupsOf(r.Service) {
		if old.ID != r.ID && old.Damaged == "" {
			previous = old
		}
	}
	dropped := func(from, to, least int64) bool {
		return (from-to >= least || to == 0) && float64(from-to) > float64(from)*cmp.Or(b.MaxDrop, DefaultMaxDrop)
	}
	inRows := counted && dropped(previous.Rows, r.Rows, minRowDrop)
	if !inRows && !dropped(previous.Size, r.Size, minSizeDrop) {
		return nil
	}
	return &BackupDrop{Previous: previous.ID, Rows: previous.Rows, Size: previous.Size, InRows: inRows}
}

// HoldsPruning reports whether the backup has an unacknowledged drop.
func (r BackupRecord) HoldsPruning() bool { return r.Drop != nil && r.Drop.AcknowledgedBy == "" }

// HasData reports whether the backup contains rows and is not known to be damaged.
func (r BackupRecord) HasData() bool { return r.Rows > 0 && r.Damaged == "" }

// OpenDrop returns the service's oldest backup that holds pruning.
func (c Cluster) OpenDrop(service string) (BackupRecord, bool) {
	for r := range c.BackupsOf(service) {
		if r.HoldsPruning() {
			return r, true
		}
	}
	return BackupRecord{}, false
}

// AcknowledgeDrop accepts the drop in one backup. It names the backup so that an
// operator cannot acknowledge a later drop without having seen it.
type AcknowledgeDrop struct {
	Backup string `json:"backup"`
	By     string `json:"by"`
}

func (cmd AcknowledgeDrop) apply(ch *change) error {
	r, ok := ch.FindBackup(cmd.Backup)
	switch {
	case !ok:
		return refuse("backup %s not found", cmd.Backup)
	case r.Drop == nil:
		return refuse("backup %s has no drop to acknowledge", cmd.Backup)
	case cmd.By == "":
		return refuse("an acknowledgment must name the operator")
	case !r.HoldsPruning():
		return nil
	}
	drop := *r.Drop
	drop.AcknowledgedBy = cmd.By
	r.Drop = &drop
	ch.Backups = ch.Backups.Put(BackupKey(r.Service, r.ID), r)
	return nil
}
