package api

import (
	"context"
	"net/http"
	"time"
)

// Maintenance is the current or last round of updates and reboots.
type Maintenance struct {
	// ID increases with each round. It is omitted for a dry run, and if there has been no round.
	ID uint64 `json:"id,omitempty"`
	By string `json:"by,omitempty"`
	// State is "none", "planned", "running", "finished", "failed" or "canceled". Since is the start
	// of the current phase, or the end of the round.
	State string    `json:"state"`
	Since time.Time `json:"since,omitzero"`
	// Hosts are in the order of the round.
	Hosts []MaintainedHost `json:"hosts"`
	// Waiting is what the current phase waits for, or why a planned round could not start now.
	Waiting string `json:"waiting,omitempty"`
	Error   string `json:"error,omitempty"`
	// Updates is false if the hosts only reboot, because x-supervisor.maintenance has no exec.
	Updates bool `json:"updates"`
	// Next is the start of the next scheduled round.
	Next time.Time `json:"next,omitzero"`
}

// States of a round of maintenance.
const (
	MaintenanceNone     = "none"
	MaintenancePlanned  = "planned"
	MaintenanceRunning  = "running"
	MaintenanceFinished = "finished"
	MaintenanceFailed   = "failed"
	MaintenanceCanceled = "canceled"
)

// MaintainedHost is a host in a round of maintenance.
type MaintainedHost struct {
	Name string `json:"name"`
	// Phase is "pending", "waiting", "draining", "updating", "updated", "rebooting", "checking" or "done".
	Phase string `json:"phase"`
	// Downtime is omitted once the host is done, or the round has ended.
	Downtime
}

// Downtime is the effect of a host's reboot after a drain.
type Downtime struct {
	// Staying lists the services that cannot leave the host.
	Staying []StayingService `json:"staying,omitempty"`
	// OnlyAddress is set if the public address cannot point to another host.
	OnlyAddress bool `json:"only_public_address,omitempty"`
}

// StayingService is a service that a drain cannot take off a host.
type StayingService struct {
	Service string `json:"service"`
	Reason  string `json:"reason"`
	// Down is false if the service's instances on other hosts continue to serve.
	Down bool `json:"down"`
}

// HostDrain is the progress of a permanent host's drain.
type HostDrain struct {
	Downtime
	// Waiting is what a reboot must wait for. It is omitted once a reboot is safe.
	Waiting string `json:"waiting,omitempty"`
	// AddressTTLSeconds is how long that may include waiting for DNS caches.
	AddressTTLSeconds int `json:"address_ttl_seconds,omitempty"`
}

// MaintenanceOrder is the body of POST /v1/maintenance.
type MaintenanceOrder struct {
	// Hosts defaults to all permanent hosts.
	Hosts []string `json:"hosts,omitempty"`
	// DryRun returns the plan and starts nothing.
	DryRun bool `json:"dry_run,omitempty"`
	// Cancel instead ends the current round, or dismisses the failure of the last one.
	Cancel bool   `json:"cancel,omitempty"`
	By     string `json:"by,omitempty"`
}

// Maintenance returns the current or last round of maintenance.
func (c *Client) Maintenance(ctx context.Context) (Maintenance, error) {
	return c.get[Maintenance](ctx, "v1/maintenance", nil)
}

// Maintain starts, plans or cancels a round of maintenance.
func (c *Client) Maintain(ctx context.Context, o MaintenanceOrder) (Maintenance, error) {
	return c.send[Maintenance](ctx, http.MethodPost, "v1/maintenance", o)
}
