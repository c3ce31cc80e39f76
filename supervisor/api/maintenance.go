package api

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/maintenance"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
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
	return get[Maintenance](ctx, c, "v1/maintenance", nil)
}

// Maintain starts, plans or cancels a round of maintenance.
func (c *Client) Maintain(ctx context.Context, o MaintenanceOrder) (Maintenance, error) {
	return send[Maintenance](ctx, c, http.MethodPost, "v1/maintenance", o)
}

func (s *server) maintain(r *http.Request) (any, error) {
	var body MaintenanceOrder
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	v := s.view(r)
	by := cmp.Or(body.By, "an operator")
	if body.Cancel && (body.DryRun || len(body.Hosts) > 0) {
		return nil, invalid("body: cancel: cannot be combined with dry_run or hosts")
	}
	if body.Cancel {
		return s.changeMaintenance(r, state.CancelMaintenance{By: by}, func(m state.Maintenance) bool { return m.Canceled })
	}
	for _, name := range body.Hosts {
		if _, known := v.Hosts.Get(name); !known {
			return nil, noHost(name)
		}
		if v.InPool(name) {
			return nil, &Error{
				Status: http.StatusConflict, Message: name + " belongs to the host pool", Hint: "to replace it, run supervisord hosts drain " + name,
			}
		}
	}
	c := v.entire.Main()
	last := v.entire.Maintenance
	start := maintenance.Start(c, body.Hosts, by)
	why := maintenance.Obstacle(v.symptoms(), start.Hosts)
	if last.Phase != "" {
		why = "a round is in progress, at host " + last.Host() + "; add --follow to watch it"
	}
	if body.DryRun {
		plan := describeRound(c, state.Maintenance{By: by, Hosts: start.Hosts, Next: last.Next}, true)
		plan.State = MaintenancePlanned
		plan.Waiting = why
		return plan, nil
	}
	// A host with an earlier version reports no boot, and the error of the proposal explains that better.
	if why != "" && c.CanPropose(start) == nil {
		return nil, &Error{Status: http.StatusConflict, Message: "the maintenance cannot start: " + why, Hint: "run supervisord status"}
	}
	return s.changeMaintenance(r, start, func(m state.Maintenance) bool { return m.ID != last.ID })
}

// changeMaintenance commits a command, and responds once this host has applied it.
func (s *server) changeMaintenance(r *http.Request, cmd state.Command, applied func(state.Maintenance) bool) (any, error) {
	if err := s.proposeIfSupported(r, cmd); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), 5*time.Second)
	defer cancel()
	for {
		c, changed := s.backend.Current()
		if applied(c.Maintenance) {
			return s.maintenance(r)
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil, &Error{
				Status:  http.StatusServiceUnavailable,
				Message: "the change is committed, but this host is behind the leader", Hint: "run supervisord events to follow it",
			}
		}
	}
}

func (s *server) maintenance(r *http.Request) (any, error) {
	v := s.view(r)
	m := v.entire.Maintenance
	out := describeRound(v.entire.Main(), m, m.Phase != "")
	switch {
	case m.ID == 0:
		out.State = MaintenanceNone
	case m.Phase != "":
		out.State, out.Waiting = MaintenanceRunning, maintenance.Waiting(v.symptoms())
	case m.Error != "":
		out.State = MaintenanceFailed
	case m.Canceled:
		out.State = MaintenanceCanceled
	default:
		out.State = MaintenanceFinished
	}
	return out, nil
}

// describeRound converts a round, except for its state. ahead adds the downtime of the remaining hosts.
func describeRound(c state.Cluster, m state.Maintenance, ahead bool) Maintenance {
	out := Maintenance{ID: m.ID, By: m.By, Since: m.Since, Hosts: []MaintainedHost{}, Error: m.Error, Next: m.Next}
	out.Updates = c.Spec.Maintenance != nil && len(c.Spec.Maintenance.Exec) > 0
	for n, name := range m.Hosts {
		h := MaintainedHost{Name: name, Phase: "pending"}
		switch {
		case n < m.Done:
			h.Phase = "done"
		case n == m.Done && m.Phase != "":
			h.Phase = string(m.Phase)
		}
		if ahead && n >= m.Done {
			h.Downtime = downtime(c, name)
		}
		out.Hosts = append(out.Hosts, h)
	}
	return out
}

func downtime(c state.Cluster, host string) Downtime {
	d := Downtime{OnlyAddress: maintenance.HasOnlyAddress(c, host)}
	for _, s := range maintenance.Staying(c, host) {
		d.Staying = append(d.Staying, StayingService{Service: s.Service, Reason: s.Reason, Down: s.Down})
	}
	return d
}

// withDrain adds the progress of a permanent host's drain to its status.
func (v view) withDrain(out Host) Host {
	if h, _ := v.Hosts.Get(out.Name); h.Draining && !out.Pool {
		out.Drain = &HostDrain{Downtime: downtime(v.entire.Main(), h.Name), Waiting: maintenance.Unsafe(v.symptoms(), h)}
		if a := v.entire.Main().Spec.PublicAddress; a != nil {
			out.Drain.AddressTTLSeconds = int(a.TTL.Seconds())
		}
	}
	return out
}

// maintenancePhase returns Host.Maintenance.
func (v view) maintenancePhase(h state.Host) string {
	if m := v.entire.Maintenance; m.Host() == h.Name && m.Phase != "" {
		return string(m.Phase)
	}
	if h.Reboot.InProgress() && plan.MayBeDown(v.entire, h, v.now) {
		return string(state.MaintenanceRebooting)
	}
	return ""
}
