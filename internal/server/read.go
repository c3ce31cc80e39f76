package server

import (
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/wording"
	"github.com/supervisord/supervisord/supervisor/api"
)

func (s *server) liveness(w http.ResponseWriter, r *http.Request) {
	local := s.backend.Local()
	body := api.Liveness{
		Status: api.LivenessOK, Host: local.Host, Version: local.Version,
		StartedAt: local.StartedAt, LastRound: local.LastRound,
	}
	status := http.StatusOK
	switch {
	case local.LastRound.IsZero():
		body.Status = api.LivenessStarting
		status = http.StatusServiceUnavailable
	case s.Now().Sub(local.LastRound) > stalledAfter:
		body.Status = api.LivenessStalled
		status = http.StatusServiceUnavailable
	}
	s.write(w, r, status, body)
}

func (s *server) monitoring(w http.ResponseWriter, r *http.Request) {
	body := s.view(r).health()
	status := http.StatusOK
	if body.Overall == api.Unhealthy || body.Overall == api.Unknown {
		status = http.StatusServiceUnavailable
	}
	s.write(w, r, status, body)
}

func (s *server) monitoringHistory(r *http.Request) (any, error) {
	v := s.view(r)
	body := api.MonitoringHistory{Reports: make([]api.Monitoring, len(v.reports))}
	for i, report := range v.reports {
		body.Reports[i] = monitoringOf(v.report(report))
	}
	return body, nil
}

func (s *server) systemMetrics(r *http.Request) (any, error) {
	v := s.view(r)
	body := api.SystemMetrics{At: v.now, Host: v.local.Host, Machine: v.local.Machine, Raft: v.local.Raft, Instances: []api.InstanceUse{}}
	for _, i := range v.instances() {
		body.Instances = append(body.Instances, api.InstanceUse{Name: i.Name, Service: i.Service, Phase: i.Phase, Sample: i.Sample})
	}
	return body, nil
}

func (s *server) status(r *http.Request) (any, error) {
	v := s.view(r)
	health := v.health()
	// Status has a separate field for problems.
	health.Problems = nil
	body := api.Status{
		At: v.now, Cluster: v.ID, Host: v.local.Host, Version: v.local.Version, StartedAt: v.local.StartedAt,
		URL: s.Page, Raft: v.local.Raft, Spec: v.spec(), Health: health, Problems: v.problems(),
		Hosts: v.unfiltered().hosts(), Services: v.services(), External: v.externalBackups(), LastEvent: v.LastEvent, Canary: v.activeCanary(),
		Connected: v.local.Connected, Links: v.links(), Databases: withoutClients(v.databases()), Pool: v.unfiltered().pool(),
	}
	if v.project == "" {
		body.SideProjects = v.sideProjects()
	} else {
		body.Project = new(v.projectStatus())
	}
	if v.limited {
		return statusForProjectToken(body), nil
	}
	return body, nil
}

func (s *server) hosts(r *http.Request) (any, error) {
	v := s.view(r)
	return api.Hosts{Hosts: v.hosts(), Pool: v.pool()}, nil
}

func (s *server) services(r *http.Request) (any, error) {
	return api.Services{Services: s.view(r).services()}, nil
}

func (s *server) service(r *http.Request) (any, error) {
	v := s.view(r)
	name := r.PathValue("name")
	if _, ok := v.Spec.Services[name]; !ok {
		return nil, noService(name)
	}
	return v.detail(name), nil
}

func (s *server) instances(r *http.Request) (any, error) {
	v := s.view(r)
	return api.Instances{At: v.now, Instances: v.instances()}, nil
}

func (s *server) instance(r *http.Request) (any, error) {
	return s.findInstance(r)
}

func (s *server) findInstance(r *http.Request) (api.Instance, error) {
	v := s.view(r)
	name := r.PathValue("name")
	i, ok := v.find(name)
	if !ok {
		return api.Instance{}, noInstance(name)
	}
	return v.instance(i), nil
}

func (s *server) instanceHistory(r *http.Request) (any, error) {
	i, err := s.findInstance(r)
	if err != nil {
		return nil, err
	}
	body := api.InstanceHistory{Instance: i.Name}
	if body.To, err = timeParam(r, "to", s.Now().UTC()); err != nil {
		return nil, err
	}
	if body.From, err = timeParam(r, "from", body.To.Add(-time.Hour)); err != nil {
		return nil, err
	}
	if body.To.Before(body.From) {
		return nil, invalid("from %s is after to %s", body.From.Format(time.RFC3339), body.To.Format(time.RFC3339))
	}
	points, err := s.backend.Points(r.Context(), api.PointsQuery{Instance: i.ID, From: body.From, To: body.To})
	if err != nil {
		return nil, &api.Error{Status: http.StatusServiceUnavailable, Message: "cannot get the history of " + i.Name + ": " + err.Error(), Hint: "it is stored on the instance's host, " + i.Host}
	}
	body.Points = append([]api.Point{}, points...)
	return body, nil
}

func (s *server) decisions(r *http.Request) (any, error) {
	v := s.view(r)
	body := api.Decisions{Decisions: []api.Explanation{}}
	for _, name := range v.names() {
		body.Decisions = append(body.Decisions, v.explain(name))
	}
	return body, nil
}

func (s *server) decision(r *http.Request) (any, error) {
	v := s.view(r)
	name := r.PathValue("service")
	if _, ok := v.Spec.Services[name]; !ok {
		return nil, noService(name)
	}
	return v.explain(name), nil
}

const defaultEvents = 100

func (s *server) events(r *http.Request) (any, error) {
	limit, err := uintParam(r, "limit", defaultEvents)
	if err != nil {
		return nil, err
	}
	if limit == 0 || limit > state.MaxEvents {
		return nil, invalid("limit %d: must be between 1 and %d", limit, state.MaxEvents)
	}
	after, err := uintParam(r, "after", 0)
	if err != nil {
		return nil, err
	}
	filter, err := eventFilterOf(r)
	if err != nil {
		return nil, err
	}
	c, _ := s.backend.Current()
	body := api.Events{Events: []state.Event{}, LastEvent: c.LastEvent}
	if _, first, ok := c.Events.First(); ok {
		body.Oldest = first.Seq
	}
	events := slices.DeleteFunc(c.EventsAfter(after), func(e state.Event) bool {
		return !callerOf(r).includes(e.Project) || !filter.Matches(e)
	})
	if over := len(events) - int(limit); over > 0 && r.URL.Query().Has("after") {
		events = events[:limit]
	} else if over > 0 {
		events = events[over:]
	}
	logs := s.may(r, needsRead)
	for _, e := range events {
		body.Events = append(body.Events, redactEvent(e, logs))
	}
	return body, nil
}

// redactEvent returns an event as it is shown to a caller. Container output is removed
// unless the caller may read logs.
func redactEvent(e state.Event, logs bool) state.Event {
	if e.Kind == state.EventInstanceLog && !logs {
		e.Detail = ""
		e.Message = ""
	}
	return wording.Told(e)
}

func uintParam(r *http.Request, name string, fallback uint64) (uint64, error) {
	text := r.URL.Query().Get(name)
	if text == "" {
		return fallback, nil
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return 0, invalid("%s %q: expected an integer", name, text)
	}
	return n, nil
}

func boolParam(r *http.Request, name string) (bool, error) {
	text := r.URL.Query().Get(name)
	if text == "" {
		return false, nil
	}
	b, err := strconv.ParseBool(text)
	if err != nil {
		return false, invalid("%s %q: expected true or false", name, text)
	}
	return b, nil
}

func timeParam(r *http.Request, name string, fallback time.Time) (time.Time, error) {
	text := r.URL.Query().Get(name)
	if text == "" {
		return fallback, nil
	}
	t, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		return time.Time{}, invalid("%s %q: expected a time such as 2026-03-01T12:00:00Z", name, text)
	}
	return t, nil
}
