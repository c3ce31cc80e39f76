package server

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/maintenance"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func (s *server) maintain(r *http.Request) (any, error) {
	var body api.MaintenanceOrder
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
			return nil, &api.Error{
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
		plan.State = api.MaintenancePlanned
		plan.Waiting = why
		return plan, nil
	}
	if why != "" {
		return nil, &api.Error{Status: http.StatusConflict, Message: "the maintenance cannot start: " + why, Hint: "run supervisord status"}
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
			return nil, &api.Error{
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
		out.State = api.MaintenanceNone
	case m.Phase != "":
		out.State, out.Waiting = api.MaintenanceRunning, maintenance.Waiting(v.symptoms())
	case m.Error != "":
		out.State = api.MaintenanceFailed
	case m.Canceled:
		out.State = api.MaintenanceCanceled
	default:
		out.State = api.MaintenanceFinished
	}
	return out, nil
}

// describeRound converts a round, except for its state. ahead adds the downtime of the remaining hosts.
func describeRound(c state.Cluster, m state.Maintenance, ahead bool) api.Maintenance {
	out := api.Maintenance{ID: m.ID, By: m.By, Since: m.Since, Hosts: []api.MaintainedHost{}, Error: m.Error, Next: m.Next}
	out.Updates = c.Spec.Maintenance != nil && len(c.Spec.Maintenance.Exec) > 0
	for n, name := range m.Hosts {
		h := api.MaintainedHost{Name: name, Phase: "pending"}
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

func downtime(c state.Cluster, host string) api.Downtime {
	d := api.Downtime{OnlyAddress: maintenance.HasOnlyAddress(c, host)}
	for _, s := range maintenance.Staying(c, host) {
		d.Staying = append(d.Staying, api.StayingService{Service: s.Service, Reason: s.Reason, Down: s.Down})
	}
	return d
}

// withDrain adds the progress of a permanent host's drain to its status.
func (v view) withDrain(out api.Host) api.Host {
	if h, _ := v.Hosts.Get(out.Name); h.Draining && !out.Pool {
		out.Drain = &api.HostDrain{Downtime: downtime(v.entire.Main(), h.Name), Waiting: maintenance.Unsafe(v.symptoms(), h)}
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
