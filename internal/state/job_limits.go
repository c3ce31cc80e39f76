package state

import "time"

// RehearsalLimits is x-deploy.rehearsal: the limits that a job must meet on a copy of its database.
// A zero field sets no limit, except that MaxDuration then is an hour.
type RehearsalLimits struct {
	MaxDuration time.Duration `json:"max_duration,omitempty"`
	// MaxLock limits how long one transaction blocks the reads or writes of a table.
	MaxLock time.Duration `json:"max_lock,omitempty"`
	// MaxGrowth is in bytes.
	MaxGrowth int64 `json:"max_growth,omitempty"`
	// MayDrop lists the tables and columns that the job may drop, rename, or add as required. An empty list
	// allows none, and nil allows all.
	MayDrop []string `json:"may_drop,omitzero"`
}
