package server

import (
	"cmp"
	"fmt"
	"net/http"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/supervisor/api"
)

func (s *server) standbyRoutes() []route {
	return []route{
		{pattern: "POST /v1/services/{name}/switch", needs: needsAdmin, scope: scopeProject,
			summary: "Make a database's standby its primary",
			request: api.SwitchOrder{}, response: api.Standby{}, answer: s.switchPrimary},
		{pattern: "POST /v1/services/{name}/accept", needs: needsAdmin, scope: scopeProject,
			summary: "Continue with data that has gone back in time",
			request: api.Operator{}, response: api.Operated{},
			answer: s.operate(func(name, by string) state.Command { return state.AcceptRewind{Service: name, By: by} })},
	}
}

func (s *server) switchPrimary(r *http.Request) (any, error) {
	var body api.SwitchOrder
	if err := readBody(r, &body); err != nil {
		return nil, err
	}
	name := r.PathValue("name")
	isSwitching := func() bool {
		p, _ := s.current(r).Pairs.Get(name)
		return p.Switch.Phase != ""
	}
	attempt := func() error {
		err := s.beginSwitch(r, name, body)
		// Only the switch of a healthy primary waits. The operator has accepted no loss from a later failure.
		body.Force = false
		return err
	}
	if err := inTurn(r, isSwitching, attempt); err != nil {
		return nil, err
	}
	return s.view(r).standby(name), nil
}

func (s *server) beginSwitch(r *http.Request, name string, body api.SwitchOrder) error {
	v := s.view(r)
	if _, ok := v.Spec.Services[name]; !ok {
		return &api.Error{Status: http.StatusNotFound, Message: fmt.Sprintf("service %q not found", name)}
	}
	// An unhealthy primary serves no clients that a switch could cut off.
	primary, _ := v.PrimaryOf(name)
	if why := plan.SwitchCutsOff(v.entire.For(name), name, problems.BrokenLinks(v.symptoms().Facts)); why != "" && primary.Unhealthy == "" {
		return &api.Error{Status: http.StatusConflict, Message: name + " was not switched, because " + why, Hint: "run supervisord status"}
	}
	// A failover waits for nothing.
	primaryRuns := primary.Phase == state.Ready && !v.OnLostHost(primary)
	planned := primaryRuns && (primary.Unhealthy == "" || !body.Force) && !body.Cancel
	b, blocked := v.entire.BlockerOf(v.Time, state.Operation{Kind: state.OperationSwitch, Service: name})
	if planned && blocked && v.Spec.Services[name].HasStandby() {
		return exchange.Busy(b)
	}
	return s.propose(r, state.SwitchPrimary{Service: name, By: cmp.Or(body.By, "an operator"), Force: body.Force, Cancel: body.Cancel})
}

// standbys returns the status of the services that set x-database.standby, sorted by name.
func (v view) standbys() (all []api.Standby) {
	for _, name := range v.names() {
		// A promotion outlasts the removal of the key.
		if p, _ := v.Pairs.Get(name); v.For(name).Spec.Services[name].HasStandby() || p.Switch.Phase == state.SwitchPromoting || p.Switch.Canceled {
			all = append(all, v.standby(name))
		}
	}
	return all
}

const synchronous = "synchronous"

func (v view) standby(service string) api.Standby {
	v = v.forService(service)
	p, _ := v.Pairs.Get(service)
	i, _ := v.StandbyOf(service)
	out := api.Standby{Service: service, Primary: v.HomeOf(v.Spec.Services[service]), Host: p.Standby.Host, Error: cmp.Or(p.Standby.Unfit, p.Error)}
	switch {
	case p.Standby.Host == "":
		out.State = "missing"
	case p.Standby.Stage != state.StandbyBuilt:
		out.State = "building"
	case p.Switch.Phase == state.SwitchPromoting:
		out.State = "promoting"
	case !p.Standby.Streaming || i.Phase != state.Ready:
		out.State = "disconnected"
	default:
		out.State, out.Lag = "asynchronous", new(p.Standby.Lag.Seconds())
		if p.CanFailOver(v.Cluster) && p.Standby.Unfit == "" {
			out.State = synchronous
		}
	}
	if s := p.Switch; s.ID != 0 {
		out.Switch = &api.PrimarySwitch{ID: s.ID, From: s.From, To: s.To, By: s.By, Error: s.Error}
		if s.Phase == "" {
			out.Switch.Ended = s.Since
		}
		if s.Phase == "" && s.Error == "" {
			out.Switch.Seconds = s.Since.Sub(s.Stopped).Seconds()
		}
	}
	return out
}

func (m metrics) standbyMetrics() {
	for _, s := range m.standbys() {
		l := labels{"service", s.Service}
		m.gauge("standby_connected", "Whether a database's standby receives the primary's WAL.", number(s.Lag != nil), l...)
		m.gauge("standby_synchronous", "Whether a database's standby has every acknowledged commit and can take over automatically.", number(s.State == synchronous), l...)
		if s.Lag != nil {
			m.gauge("standby_lag_seconds", "Approximate replay delay of a database's standby.", *s.Lag, l...)
		}
	}
}
