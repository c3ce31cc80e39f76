package api

import (
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// ReleaseProgress is the status of one service in an open release.
type ReleaseProgress struct {
	Service string `json:"service"`
	// Stage is "backups", "jobs", "dependencies", "replacement", "monitoring" or "verdict". It
	// is omitted until all hosts run a version that records it.
	Stage state.Stage `json:"stage,omitempty"`
	// Since is when the service's update last advanced.
	Since time.Time `json:"since,omitzero"`
	// Waiting is what the service is waiting for, if anything.
	Waiting string `json:"waiting,omitempty"`
}
