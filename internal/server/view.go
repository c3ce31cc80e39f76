package server

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/base/suggest"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/observe/health"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/wording"
	"github.com/supervisord/supervisord/supervisor/api"
)

// view is a snapshot of the data from which responses are built.
type view struct {
	// Cluster has the rows of the selected projects, and entire has the rows of all projects.
	state.Cluster
	entire state.Cluster
	selection
	// limited is set for a project token.
	limited bool
	// reader is set if the caller has the read role.
	reader  bool
	local   api.Local
	reports []api.HealthReport
	now     time.Time
	// found returns the problems. It caches them, because each service needs them.
	found func() []problems.Problem
}

// newView returns the view of all projects.
func newView(b Backend, now time.Time) view {
	c, _ := b.Current()
	v := view{Cluster: c, entire: c, all: true, local: b.Local(), reports: b.Reports(), now: now.UTC()}
	v.found = sync.OnceValue(func() []problems.Problem { return problems.Find(v.symptoms()) })
	return v
}

// names returns the service names, sorted by project and name.
func (v view) names() (names []string) {
	for _, spec := range v.specs() {
		names = append(names, slices.Sorted(maps.Keys(spec.Services))...)
	}
	return names
}

func (v view) spec() api.Spec {
	s := api.Spec{Revision: v.Spec.Revision, Hash: v.Spec.Hash, Project: v.Spec.Project, Problems: []api.SpecProblem{}}
	if r, ok := v.Releases.Get(state.ReleaseKey(v.Spec.Revision)); ok {
		s.State = r.State
		s.Why = suggest.In(v.Scope(), r.Why)
	}
	for h := range v.Hosts.Values() {
		if h.SpecError != "" && v.project == "" {
			s.Problems = append(s.Problems, api.SpecProblem{Host: h.Name, Problem: h.SpecError})
		}
	}
	return s
}

func (v view) hosts() []api.Host {
	out := []api.Host{}
	for h := range v.Hosts.Values() {
		out = append(out, v.host(h))
	}
	return out
}

func (v view) services() []api.Service {
	out := []api.Service{}
	for _, name := range v.names() {
		out = append(out, v.service(name))
	}
	return out
}

func (v view) countReplicas(s state.Service, out *api.Service) {
	for i := range v.Replicas(out.Name) {
		countPhase(&out.Phases, v.phaseOf(i))
		if i.Revision != s.Hash {
			out.Outdated++
		}
		if i.Unhealthy != "" && !v.OnLostHost(i) {
			out.Unhealthy++
		}
		if i.Avoided != "" && !v.OnLostHost(i) {
			out.Avoided++
		}
	}
}

func (v view) service(name string) api.Service {
	v = v.forService(name)
	s := v.Spec.Services[name]
	scale, _ := v.Scales.Get(name)
	out := api.Service{
		Name: name, Image: cmp.Or(s.Container.Named, s.Container.Image), Stateful: s.Stateful,
		Desired: scale.Wanted(), Hold: scale.Hold, LastOut: scale.LastOut, LastIn: scale.LastIn, Stopped: scale.Rest, Restart: scale.Restart,
		Pending: v.pending(name), Failures: v.failures(name), Rejected: v.rejected(name),
	}
	if s.Autoscale != nil {
		out.Autoscaled, out.Min, out.Max = true, s.MinInstances(), s.Autoscale.Max
	}
	if out.Sleep = v.sleep(name); v.Asleep(name) {
		out.Sentence = explainSleep(out.Sleep, name, "")
	} else if d, ok := v.local.Decisions[name]; ok {
		out.Sentence = d.Sentence(name)
		out.Reason = d.Reason
	}
	v.countReplicas(s, &out)
	if i, exists := v.StandbyOf(name); exists && scale.Stopped() {
		// A service has stopped when its standby has too.
		countPhase(&out.Phases, v.phaseOf(i))
	}
	for i := range v.InRole(name, state.RoleSpare) {
		countPhase(&out.Phases, i.Phase)
		if i.Phase == state.Parked {
			out.ParkedMemory += s.Container.Resources.Memory()
		}
	}
	if suspicion, ok := v.Suspicions.Get(name); ok {
		out.Suspected = wording.Event(state.Event{Kind: state.EventCheckSuspected, Service: name, Reason: suspicion.Why})
	}
	exit, exited := v.ExitOf(name)
	out.Exited = exit.Unexpected
	if run, ok := v.Jobs.Get(name); ok && (s.Once() || (exited && !exit.Unexpected)) {
		out.Job = v.jobRun(name, run)
	}
	out.CPU, out.Memory, out.MemoryBytes = v.meanUsage(name)
	out.MemoryLimit = s.Container.Resources.MemoryLimit
	out.Backup = v.backupStatus(name)
	out.Recovery = v.recovery(name)
	// A preview ignores x-backup, and its data is disposable.
	if out.Preview = v.InPreview(name); !out.Preview {
		out.Exposure, out.Unprotected = v.ExposureOf(name), v.Unprotected(name)
	}
	if out.Exposure != "" {
		out.ExposureNote = wording.Exposure(name, out.Exposure, out.Unprotected)
	}
	s.Name = name
	v.summarize(&out, s)
	return out
}

func countPhase(p *api.Phases, phase state.Phase) {
	switch phase {
	case state.Assigned:
		p.Assigned++
	case state.Starting:
		p.Starting++
	case state.Ready:
		p.Ready++
	case state.Draining:
		p.Draining++
	case state.Failed:
		p.Failed++
	case state.Done:
		p.Done++
	case state.Parked:
		p.Parked++
	case api.PhaseLost:
		p.Lost++
	}
}

// meanUsage returns the mean CPU and memory usage of a service's ready instances.
func (v view) meanUsage(name string) (cpu, memory *float64, memoryBytes int64) {
	var n, c, m float64
	for i := range v.Replicas(name) {
		if sample, ok := v.local.Samples[i.ID]; ok && v.phaseOf(i) == state.Ready {
			n = n + 1
			c = c + sample.Use[autoscale.CPU]
			m = m + sample.Use[autoscale.Memory]
			memoryBytes += int64(sample.MemoryBytes)
		}
	}
	if n == 0 {
		return nil, nil, 0
	}
	c = c / n
	m = m / n
	return &c, &m, memoryBytes / int64(n)
}

func (v view) failures(name string) *api.Failures {
	f, failing := state.Failing(v.Cluster, name, v.now)
	if !failing {
		return nil
	}
	return &api.Failures{Count: f.Count, Last: f.Last, Retry: f.Retry, Reason: v.about(name, f.Reason)}
}

func (v view) rejected(name string) map[string]string {
	out := map[string]string{}
	for h := range v.Hosts.Values() {
		if why, ok := h.RejectedSites[name]; ok {
			out[h.Name] = why
		}
	}
	return out
}

func (v view) detail(name string) api.ServiceDetail {
	s := v.Spec.Services[name]
	out := api.ServiceDetail{
		Service: v.service(name), Instances: v.of(name), Policy: policyOf(s),
		Parking: s.Parks(), Definition: definitionOf(s), Problems: v.problemsOf(name),
	}
	if in := s.Ingress; in != nil {
		out.Ingress = &api.Ingress{
			Hosts: append([]string{}, in.Hosts...), Port: in.Port, HealthPath: in.Health.Path, Balance: in.Balance, Internal: s.IsInternal(),
		}
	}
	return out
}

func policyOf(s state.Service) *autoscale.Policy {
	if s.Autoscale == nil {
		return nil
	}
	p := s.Autoscale.WithDefaults()
	return &p
}

func definitionOf(s state.Service) api.Definition {
	c := s.Container.Redacted()
	var dependsOn []string
	for _, d := range s.DependsOn {
		dependsOn = append(dependsOn, d.Service)
	}
	return api.Definition{
		DependsOn: dependsOn, Revision: s.Hash, User: c.User, ReadOnly: c.ReadOnly, Environment: c.Environment,
		Ports: c.Ports, Mounts: c.Mounts, Networks: c.Networks, Resources: c.Resources,
		StopGraceSeconds: c.StopGrace.Seconds(), DrainSeconds: s.Drain.Seconds(),
	}
}

// instances returns all instances, sorted by service and slot.
func (v view) instances() []api.Instance {
	out := []api.Instance{}
	for i := range v.Instances.Values() {
		out = append(out, v.instance(i))
	}
	slices.SortFunc(out, bySlot)
	return out
}

// of returns a service's instances, sorted by slot.
func (v view) of(service string) []api.Instance {
	out := []api.Instance{}
	for i := range v.Of(service) {
		out = append(out, v.instance(i))
	}
	if i, exists := v.StandbyOf(service); exists {
		out = append(out, v.instance(i))
	}
	slices.SortFunc(out, bySlot)
	return out
}

func bySlot(a, b api.Instance) int {
	return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Slot, b.Slot), cmp.Compare(a.ID, b.ID))
}

func (v view) instance(i state.Instance) api.Instance {
	s, _ := v.ServiceOf(i)
	i.Reason = v.about(i.Service, i.Reason)
	out := api.Instance{
		Instance: i, Unhealthy: i.Unhealthy, Outdated: i.Revision != s.Hash,
		Canary: i.Role == state.RoleCanary, Routed: s.Ingress != nil && i.RoutedIn(v.Cluster),
	}
	if out.Phase = v.phaseOf(i); out.Phase == api.PhaseLost {
		h, _ := v.Hosts.Get(i.Host)
		out.PhaseAt = h.Lost
		out.Routed = false
	} else if sample, ok := v.local.Samples[i.ID]; ok {
		out.Sample = &sample
	}
	out.Serving = out.Phase == state.Ready && i.Unhealthy == ""
	return out
}

// find looks up an instance by name or ID.
func (v view) find(name string) (state.Instance, bool) {
	for i := range v.Instances.Values() {
		if i.Name == name || i.ID == name {
			return i, true
		}
	}
	return state.Instance{}, false
}

func (v view) explain(name string) api.Explanation {
	v = v.forService(name)
	s := v.Spec.Services[name]
	scale, _ := v.Scales.Get(name)
	e := api.Explanation{
		Service: name, Autoscaled: s.Autoscale != nil, Desired: scale.Wanted(), Hold: scale.Hold,
		Policy: policyOf(s), Pending: v.pending(name), Failures: v.failures(name),
	}
	now := v.service(name)
	e.Parked = now.Phases.Parked
	e.ParkedMemory = now.ParkedMemory
	// A count set by a current or past hold did not come from the decision.
	if d := scale.Decision; d.Changes() && d.To == scale.Desired && scale.Hold == nil {
		e.Changed, e.ChangedSentence = &scale.Decision, scale.Decision.Sentence(name)
	}
	d, decided := v.local.Decisions[name]
	switch {
	case scale.Stopped():
		e.Sentence = fmt.Sprintf("%s has no instances: it was stopped by %s", name, scale.Rest.By)
	case e.Autoscaled && decided && !v.Asleep(name):
		e.Latest, e.Sentence = &d, d.Sentence(name)
	case e.Hold != nil:
		e.Sentence = fmt.Sprintf("%s stays at %d: an operator is holding it there", name, e.Desired)
	case e.Autoscaled:
		e.Sentence = fmt.Sprintf("%s stays at %d: this host has made no decision yet", name, e.Desired)
	default:
		e.Sentence = fmt.Sprintf("%s stays at %d: it is not autoscaled, so deploy.replicas sets the count", name, e.Desired)
	}
	e.Sentence = explainSleep(now.Sleep, name, e.Sentence)
	return e
}

// latestHealth returns the newest report. Its overall state is Unknown if the
// report is missing or stale.
func (v view) latestHealth() api.Monitoring {
	if len(v.reports) == 0 {
		return api.Monitoring{Overall: api.Unknown, Databases: []api.Component{}}
	}
	m := monitoringOf(v.report(v.reports[len(v.reports)-1]))
	if v.now.Sub(m.At) > staleAfter {
		m.Overall = api.Unknown
	}
	return m
}

const databasePrefix = "database:"

func monitoringOf(r api.HealthReport) api.Monitoring {
	m := api.Monitoring{At: r.At, Overall: r.Overall, Databases: []api.Component{}}
	for _, c := range r.Components {
		name, isDatabase := strings.CutPrefix(c.Name, databasePrefix)
		switch {
		case isDatabase:
			c.Name = name
			m.Databases = append(m.Databases, c)
		case c.Name == "system":
			m.System = &c
		case c.Name == "engine":
			m.Engine = &c
		case c.Name == "nginx":
			m.Nginx = &c
		case c.Name == "raft":
			m.Raft = &c
		default:
			m.Others = append(m.Others, c)
		}
	}
	return m
}

func (v view) symptoms() problems.View {
	l := v.local
	return health.Symptoms{
		Host: l.Host, Connected: l.Connected, Facts: FactsOf(l, v.reports), Receivers: l.Receivers,
		Round: exchange.Round{
			Facts: l.Facts, Pending: l.Pending, Decisions: l.Decisions, Samples: l.Samples,
			Skew: l.Skew, Memory: l.Memory, FullAt: l.FullAt, Databases: l.Databases, FailingRoutes: l.FailingRoutes,
		},
	}.View(v.entire, v.now)
}

// FactsOf returns a host's health, derived from its reports, links and resource usage.
func FactsOf(l api.Local, reports []api.HealthReport) problems.Facts {
	h := health.HostSymptoms{Reports: reports, Names: l.Names, Metrics: l.Metrics, Machine: l.Machine, Stalled: l.Stalled}
	own := l.Facts[l.Host]
	h.CannotHold = own.CannotHold
	h.Disk = own.Disk
	h.System = own.System
	for _, link := range l.Links {
		h.Links = append(h.Links, health.LinkSymptoms{Service: link.Service, Problem: link.Problem})
	}
	return h.Facts()
}

// health returns the newest report. Its overall state is the worst of the
// host's components and the current problems, so it is never healthy while a
// problem affects clients or operators.
func (v view) health() api.Monitoring {
	m := v.latestHealth()
	if m.Overall == api.Unknown {
		return m
	}
	m.Problems = v.problems()
	switch worst := problems.Worst(m.Problems); {
	case worst == state.SeverityError:
		m.Overall = api.Unhealthy
	case worst == state.SeverityWarning && m.Overall == api.Healthy:
		m.Overall = api.Degraded
	}
	return m
}
