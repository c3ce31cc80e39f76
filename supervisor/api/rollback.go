package api

import (
	"context"
	"net/url"
	"strconv"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// Rollback is the body of POST /v1/rollback.
type Rollback struct {
	// Revision is the revision to roll back to. Zero selects the last healthy
	// revision before the active one that has not been rolled back.
	Revision uint64 `json:"revision,omitempty"`
	By       string `json:"by,omitempty"`
	// Confirm confirms a change of storage or project, which is rejected otherwise.
	Confirm *state.Confirmation `json:"confirm,omitempty"`
	// NoVersionCheck allows a database image that seems unable to open its data.
	NoVersionCheck bool `json:"no_version_check,omitempty"`
	// Readmit confirms that the revision lets in users, addresses or credentials that a later one has locked out.
	Readmit bool `json:"readmit,omitempty"`
	// WithData also restores the backups that were taken when the revision was replaced. If the
	// active release is a rollback, its target is then the default revision.
	WithData bool `json:"with_data,omitempty"`
	// Detach responds before the backups are loaded. The response then has the active release, with
	// the rollback in Release.Rollback. Set it only if RollbackPlan.LoadsFirst is not empty.
	Detach bool `json:"detach,omitempty"`
	// Data selects other backups for WithData.
	Data *RollbackBackups `json:"data,omitempty"`
	// Active, if set, rejects the request unless that revision is still active.
	Active uint64 `json:"active,omitempty"`
}

// RollbackBackups selects the data of a rollback separately from its revision.
type RollbackBackups struct {
	// Backups lists at most one backup ID for each service. Any other service gets its backup
	// from the same deploy.
	Backups []string `json:"backups"`
}

func (r Rollback) BackupIDs() []string {
	if r.Data == nil {
		return nil
	}
	return r.Data.Backups
}

// RollbackPlan is the response to GET /v1/rollback/plan.
type RollbackPlan struct {
	// Revision is the revision to roll back to.
	Revision uint64 `json:"revision"`
	// Active is the revision that the plan replaces.
	Active uint64 `json:"active,omitempty"`
	// Migrates reports whether the revision's jobs run, because the data lacks their effect.
	Migrates bool `json:"migrates,omitempty"`
	// Backups are in the order in which they are restored. DiscardedHours is the age of the oldest,
	// and so the period whose writes are discarded.
	Backups        []Backup `json:"backups,omitempty"`
	DiscardedHours float64  `json:"discarded_hours,omitempty"`
	// LoadsFirst lists the IDs of the backups that are loaded and checked before the revision changes.
	LoadsFirst []string `json:"loads_first,omitempty"`
	Warnings   []string `json:"warnings,omitempty"`
	// Repeated reports that the active revision is this rollback. A request then starts nothing.
	Repeated bool `json:"repeated,omitempty"`
}

// PlanRollback returns what a rollback would restore.
func (c *Client) PlanRollback(ctx context.Context, r Rollback) (RollbackPlan, error) {
	query := url.Values{"revision": {strconv.FormatUint(r.Revision, 10)}, "with_data": {strconv.FormatBool(r.WithData)}}
	if ids := r.BackupIDs(); len(ids) > 0 {
		query.Set("backups", strings.Join(ids, ","))
	}
	return c.get[RollbackPlan](ctx, "v1/rollback/plan", query)
}

// PreparedRollback is a rollback with data that loads its copies before it changes the revision.
type PreparedRollback struct {
	// ID is never reused. To is the revision to roll back to.
	ID uint64 `json:"id"`
	To uint64 `json:"to"`
	// Progress lists what each copy is waiting for. It is set only during the loads.
	Progress []ReleaseProgress `json:"progress,omitempty"`
	// Result is the revision that the rollback has created after the loads.
	Result uint64 `json:"result,omitempty"`
	// Error is the reason if the rollback has failed without changing any data.
	Error string `json:"error,omitempty"`
}
