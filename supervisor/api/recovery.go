package api

import "github.com/supervisord/supervisord/internal/state"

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
