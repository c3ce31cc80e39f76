package server

import (
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
	"github.com/supervisord/supervisord/supervisor/api"
)

// scope selects whether an endpoint serves host or cluster metrics. If
// Prometheus scrapes every host, it must take the cluster metrics from only one
// of them, or they would be counted several times.
type scope int

const (
	ofHost scope = iota
	ofCluster
)

// newMetrics returns a handler for the metrics of one scope. It uses a
// dedicated registry, so that no other code in the process can add metrics.
func newMetrics(b Backend, of scope, now func() time.Time, log *slog.Logger) (http.Handler, error) {
	registry := prometheus.NewRegistry()
	all := []prometheus.Collector{newCollector(b, of, now)}
	if of == ofHost {
		all = append(all, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	}
	for _, c := range all {
		if err := registry.Register(c); err != nil {
			return nil, err
		}
	}
	return promhttp.HandlerFor(registry, promhttp.HandlerOpts{
		ErrorLog: errorLog{log},
		// Fail a partly broken scrape instead of letting it look complete.
		ErrorHandling:       promhttp.HTTPErrorOnError,
		MaxRequestsInFlight: 4,
	}), nil
}

type errorLog struct{ log *slog.Logger }

func (l errorLog) Println(v ...any) { l.log.Error("metrics", "err", fmt.Sprint(v...)) }

// collector reads the backend on each scrape and does nothing between scrapes.
//
// Only the event counters need state. The cluster state retains just the newest
// events, so a count of the retained events would drop as old ones expire.
// Instead, the collector relies on events being numbered without gaps: each
// scrape counts the events after the last one counted. The counters therefore
// only increase, and no event is counted twice, regardless of who scrapes or
// how often. The counters start with the events that the state still retains.
// Events are missed only if more than state.MaxEvents occur between two
// scrapes. supervisord_events_total is the newest sequence number, so it is
// always exact.
type collector struct {
	backend Backend
	scope   scope
	now     func() time.Time

	mu      sync.Mutex
	counted uint64
	events  map[eventKey]uint64
}

// eventKey is the key by which events are counted.
type eventKey struct {
	project, service string
	kind             state.EventKind
}

func newCollector(b Backend, of scope, now func() time.Time) *collector {
	return &collector{backend: b, scope: of, now: now, events: map[eventKey]uint64{}}
}

// Describe sends no descriptors, which makes this an unchecked collector. The
// set of metrics depends on the state.
func (c *collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c *collector) Collect(out chan<- prometheus.Metric) {
	reported := newView(c.backend, c.now())
	m := metrics{out: out, view: reported}
	m.now = m.Time
	if c.scope == ofHost {
		m.thisHost(reported)
		return
	}
	m.counter("events_total", "Cluster events since the cluster was created.", float64(m.LastEvent))
	m.spec()
	for h := range m.Hosts.Values() {
		m.host(m.view.host(h))
	}
	for _, name := range m.names() {
		m.service(name)
	}
	m.poolMetrics(reported.pool())
	m.certMetrics(c.now())
	m.backups()
	m.archives()
	m.standbyMetrics()
	m.problems(reported.problems())
	m.eventCounters(c.count(m.Cluster))
}

// thisHost emits the metrics that are available only on this host.
func (m metrics) thisHost(reported view) {
	m.daemon()
	m.machine(m.local.Machine)
	for _, i := range m.instances() {
		if i.Host == m.local.Host {
			m.instance(i)
		}
	}
	for _, name := range m.names() {
		if m.For(name).Spec.Services[name].Ingress != nil {
			m.traffic(name, m.local.Traffic[name])
		}
	}
	for _, l := range m.local.Links {
		m.link(l)
	}
	for _, r := range m.local.Receivers {
		for result, n := range map[string]int{"sent": r.Sent, "failed": r.Failed} {
			m.counter("notifications_total", "Notifications sent to a receiver since the daemon started.", float64(n), "receiver", r.Name, "result", result)
		}
	}
	for _, d := range m.view.databases() {
		// Each database is reported by the host that polls it.
		if d.Host == m.local.Host {
			m.databaseMetrics(d)
		}
	}
	m.health(reported)
}

// count returns the counts of the events seen so far.
func (c *collector) count(cluster state.Cluster) map[eventKey]uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range cluster.EventsAfter(c.counted) {
		c.events[eventKey{e.Project, e.Service, e.Kind}]++
		c.counted = e.Seq
	}
	maps.DeleteFunc(c.events, func(key eventKey, _ uint64) bool {
		_, exists := cluster.Projects.Get(key.project)
		return key.project != "" && !exists
	})
	return maps.Clone(c.events)
}

// metrics emits the metrics of one scrape.
type metrics struct {
	view
	out chan<- prometheus.Metric
}

// labels holds alternating label names and values.
type labels []string

func (m metrics) emit(kind prometheus.ValueType, name, help string, value float64, l labels) {
	var names, values []string
	for pair := range slices.Chunk(l, 2) {
		names = append(names, pair[0])
		values = append(values, pair[1])
	}
	desc := prometheus.NewDesc("supervisord_"+name, help, names, nil)
	m.out <- prometheus.MustNewConstMetric(desc, kind, value, values...)
}

func (m metrics) gauge(name, help string, value float64, l ...string) {
	m.emit(prometheus.GaugeValue, name, help, value, l)
}

func (m metrics) counter(name, help string, value float64, l ...string) {
	m.emit(prometheus.CounterValue, name, help, value, l)
}

func (m metrics) distribution(name, help string, upTo map[float64]uint64, sum float64, all uint64, l ...string) {
	m.out <- prometheus.MustNewConstHistogram(prometheus.NewDesc("supervisord_"+name, help, l[:1], nil), all, sum, upTo, l[1])
}

// oneOf emits one gauge per state: 1 for the current state and 0 for the
// others.
func (m metrics) oneOf(name, help, label, is string, all []string, l ...string) {
	for _, s := range all {
		m.gauge(name, help, number(s == is), append(slices.Clone(l), label, s)...)
	}
}

func number(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func (m metrics) daemon() {
	m.gauge("build_info", "The daemon's version; always 1.", 1, "version", m.local.Version, "goversion", runtime.Version())
	m.gauge("last_round_timestamp_seconds", "Unix time when the control loop last completed a round; 0 before the first.", unix(m.local.LastRound))
	r := m.local.Raft
	m.gauge("raft_term", "Current Raft term of this host.", float64(r.Term))
	m.gauge("raft_is_leader", "Whether this host is the leader.", number(r.IsLeader))
	m.gauge("raft_has_leader", "Whether this host has a leader.", number(r.Leader != ""))
	m.gauge("raft_commit_index", "Highest committed Raft log index.", float64(r.Commit))
	m.gauge("raft_applied_index", "Highest Raft log index applied on this host.", float64(r.Applied))
}

func (m metrics) spec() {
	m.gauge("spec_revision", "Active revision of the compose file.", float64(m.Spec.Revision))
	all := []string{
		string(state.ReleaseRolling), string(state.ReleaseHealthy), string(state.ReleaseFailed),
		string(state.ReleasePaused), string(state.ReleaseSuperseded),
	}
	share := 0.0
	if m.Canary.Active() {
		share = m.Canary.Share
	}
	m.gauge("canary_share_ratio", "Fraction of requests routed to the canary; 0 if there is none.", share)
	m.oneOf("release_state", "State of the active release: 1 for the current state.", "state", string(m.view.spec().State), all)
	for h := range m.Hosts.Values() {
		m.gauge("spec_error", "Whether a host's compose file was rejected.", number(h.SpecError != ""), "host", h.Name)
		m.gauge("nginx_rejected_sites", "Sites that a host's nginx rejected; their previous configuration stays active.", float64(len(h.RejectedSites)), "host", h.Name)
	}
}

func (m metrics) host(h api.Host) {
	m.oneOf("host_state", "State of a host: 1 for the current state.", "state", h.State, []string{api.HostReady, api.HostDraining, api.HostLost}, "host", h.Name)
	m.gauge("host_voter", "Whether a host is a Raft voter.", number(h.Role == api.RoleVoter || h.Role == api.RoleLeader), "host", h.Name)
	m.gauge("host_instances", "Instances on a host, in any phase.", float64(h.Instances), "host", h.Name)
	m.gauge("host_cpus", "CPU cores of a host.", h.CPUs, "host", h.Name)
	m.gauge("host_reserved_cpus", "CPU cores reserved by a host's instances.", h.ReservedCPUs, "host", h.Name)
	m.gauge("host_memory_bytes", "Total memory of a host.", float64(h.Memory), "host", h.Name)
	m.gauge("host_reserved_memory_bytes", "Memory reserved by a host's instances.", float64(h.ReservedMemory), "host", h.Name)
	m.gauge("host_clock_ahead_seconds", "Offset of a host's clock from cluster time; 0 if it is within a few seconds.", h.ClockAhead, "host", h.Name)
}

func (m metrics) service(name string) {
	s := m.view.service(name)
	m.gauge("service_desired_instances", "Desired number of instances of a service.", float64(s.Desired), "service", name)
	m.gauge("service_serving_instances", "Instances of a service that are ready, healthy and on a host that is not lost.", float64(s.Serving), "service", name)
	m.gauge("service_held", "Whether an operator is holding the instance count.", number(s.Hold != nil), "service", name)
	m.gauge("service_pending", "Whether desired instances cannot be placed.", number(s.Pending != ""), "service", name)
	for _, p := range []struct {
		phase state.Phase
		n     int
	}{
		{state.Assigned, s.Phases.Assigned}, {state.Starting, s.Phases.Starting}, {state.Ready, s.Phases.Ready},
		{state.Draining, s.Phases.Draining}, {state.Failed, s.Phases.Failed}, {state.Done, s.Phases.Done},
		{state.Parked, s.Phases.Parked}, {api.PhaseLost, s.Phases.Lost},
	} {
		m.gauge("instances", "Instances by service and phase.", float64(p.n), "service", name, "phase", string(p.phase))
	}
	m.gauge("service_parked_memory_bytes", "Memory held by a service's parked instances.", float64(s.ParkedMemory), "service", name)
	m.gauge("service_unhealthy_instances", "Ready instances that are failing their health checks.", float64(s.Unhealthy), "service", name)
	m.gauge("service_avoided_instances", "Ready instances that nginx avoids because their requests fail, hang or are slow.", float64(s.Avoided), "service", name)
	m.gauge("service_health_check_suspected", "Whether so many instances are unhealthy that the health check is suspect and they keep serving.", number(s.Suspected != ""), "service", name)
	failures := 0
	if s.Failures != nil {
		failures = s.Failures.Count
	}
	m.gauge("service_failure_streak", "Consecutive failures of a service's instances.", float64(failures), "service", name)
	if s.CPU != nil {
		m.gauge("service_cpu_utilization_ratio", "Mean CPU usage of ready instances, as a fraction of their limit.", *s.CPU, "service", name)
		m.gauge("service_memory_utilization_ratio", "Mean memory usage of ready instances, as a fraction of their limit.", *s.Memory, "service", name)
	}
	if s.Sleep != nil {
		m.gauge("service_asleep", "Whether a service that scales to zero is asleep.", number(s.Sleep.Asleep), "service", name)
	}
	if s.Autoscaled {
		m.autoscaled(s)
	}
}

func (m metrics) link(l api.Link) {
	if l.Service == "" {
		m.gauge("gateway_connections", "Open connections from other hosts to instances on this host.", float64(l.Open))
		m.counter("gateway_connections_total", "Connections from other hosts since the gateway started.", float64(l.Total))
		m.counter("gateway_failures_total", "Connections from other hosts that could not reach their instance.", float64(l.Failed))
		return
	}
	m.gauge("link_up", "Whether this host can reach a service on other hosts.", number(l.Problem == ""), "service", l.Service)
	m.gauge("link_connections", "Open connections from this host to a service on other hosts.", float64(l.Open), "service", l.Service)
	m.counter("link_connections_total", "Connections to a service on other hosts since its link started.", float64(l.Total), "service", l.Service)
	m.counter("link_failures_total", "Connections to a service on other hosts that found no instance.", float64(l.Failed), "service", l.Service)
	m.counter("link_sent_bytes_total", "Bytes sent to a service on other hosts.", float64(l.Sent), "service", l.Service)
	m.counter("link_received_bytes_total", "Bytes received from a service on other hosts.", float64(l.Received), "service", l.Service)
	m.gauge("link_connect_p95_seconds", "95th percentile of the time to connect to a service on other hosts.", l.ConnectP95, "service", l.Service)
}

func (m metrics) databaseMetrics(d api.Database) {
	l := labels{"database", d.Name, "replica", d.Instance}
	m.gauge("database_watched", "Whether a database responds to activity queries.", number(d.Error == ""), l...)
	if d.Error != "" {
		return
	}
	states := map[string]int{"active": 0, "idle": 0}
	services := map[string]int{}
	for _, k := range d.Clients {
		for state, n := range k.States {
			states[state] += n
		}
		services[k.Service] += k.Connections
	}
	m.gauge("database_connections", "Open connections of a database.", float64(d.Connections), l...)
	m.gauge("database_max_connections", "Connection limit of a database for applications; 0 if unknown.", float64(d.Limit()), l...)
	for state, n := range states {
		m.gauge("database_connections_by_state", "Open connections of a database by state.", float64(n), append(slices.Clone(l), "state", state)...)
	}
	for service, n := range services {
		m.gauge("database_connections_by_service", "Open connections of a database by client service; the label is empty for other hosts and programs.", float64(n), append(slices.Clone(l), "service", service)...)
	}
	m.gauge("database_size_bytes", "Total size of a server's databases; for Redis, its memory usage.", float64(d.Size), l...)
	m.gauge("database_slow_queries", "Statements that have been running for more than 5 seconds.", float64(d.Slow), l...)
	if d.SlowTotal != nil {
		m.counter("database_slow_queries_total", "Slow statements counted by the database since it started.", float64(*d.SlowTotal), l...)
	}
	if d.Lag != nil {
		m.gauge("database_replication_lag_seconds", "Replication lag of a replica.", *d.Lag, l...)
	}
	for _, r := range d.Replicas {
		m.gauge("database_replica_lag_seconds", "Replication lag of a database's replica, as reported by the primary.", r.Lag, append(slices.Clone(l), "address", r.Address)...)
	}
}

func (m metrics) autoscaled(s api.Service) {
	m.gauge("service_min_instances", "Minimum number of instances of an autoscaled service.", float64(s.Min), "service", s.Name)
	m.gauge("service_max_instances", "Maximum number of instances of an autoscaled service.", float64(s.Max), "service", s.Name)
	d, ok := m.local.Decisions[s.Name]
	if !ok {
		return
	}
	m.gauge("decision_wanted_instances", "Instances that the load calls for, before limits are applied.", float64(d.Wanted), "service", s.Name)
	m.gauge("decision_missing_samples", "Ready instances without a fresh sample.", float64(d.Missing), "service", s.Name)
	m.oneOf("decision_reason", "Reason for the latest scaling decision: 1 for the current reason.", "reason", string(d.Reason), reasons(d.Reason), "service", s.Name)
}

// reasons returns all possible reasons for a scaling decision, always including
// the given one.
func reasons(given autoscale.Reason) []string {
	all := []string{
		string(autoscale.ReasonAboveThreshold), string(autoscale.ReasonAtMax), string(autoscale.ReasonAtMin),
		string(autoscale.ReasonBelowThreshold), string(autoscale.ReasonBursts), string(autoscale.ReasonCooldown), string(autoscale.ReasonDeploying), string(autoscale.ReasonForeseen), string(autoscale.ReasonHostFull), string(autoscale.ReasonMemoryNotShared), string(autoscale.ReasonMetricsMissing),
		string(autoscale.ReasonOperator), string(autoscale.ReasonSaturated), string(autoscale.ReasonStabilizing), string(autoscale.ReasonSurplus),
		string(autoscale.ReasonWarmingUp), string(autoscale.ReasonWithinBand), string(autoscale.ReasonWouldOverload),
		string(autoscale.ReasonBottleneck), string(autoscale.ReasonLatencyUnmet), string(autoscale.ReasonQueueing),
		string(autoscale.ReasonConnections),
	}
	if !slices.Contains(all, string(given)) {
		all = append(all, string(given))
	}
	return all
}

func (m metrics) instance(i api.Instance) {
	if i.Sample == nil {
		return
	}
	l := labels{"service", i.Service, "replica", i.Name}
	m.gauge("instance_cpu_utilization_ratio", "CPU usage of an instance, as a fraction of its limit.", i.Sample.Use[autoscale.CPU], l...)
	m.gauge("instance_memory_utilization_ratio", "Memory usage of an instance, as a fraction of its limit.", i.Sample.Use[autoscale.Memory], l...)
	m.gauge("instance_cpu_throttled_ratio", "Fraction of scheduling periods in which an instance was throttled by its CPU limit.", i.Sample.Throttled, l...)
	m.gauge("instance_cpu_cores", "CPU usage of an instance in cores.", i.Sample.CPUCores, l...)
	m.gauge("instance_memory_bytes", "Memory usage of an instance, excluding reclaimable cache.", float64(i.Sample.MemoryBytes), l...)
	if m.For(i.Service).Spec.Services[i.Service].Ingress == nil {
		return
	}
	m.gauge("instance_requests_per_second", "Requests that nginx on all hosts sends to an instance.", i.Sample.Use[autoscale.Requests], l...)
	m.gauge("instance_errors_per_second", "Responses from an instance with a 5xx status.", i.Sample.Errors, l...)
	m.gauge("instance_requests_in_flight", "Requests in flight to an instance.", i.Sample.Use[autoscale.InFlight], l...)
	if queued := i.Sample.Queued; queued != nil {
		m.gauge("instance_connections_queued", "Connections in an instance's accept queue.", float64(*queued), l...)
	}
	m.gauge("instance_latency_p50_seconds", "Median response time of an instance.", i.Sample.Use[autoscale.LatencyP50], l...)
	m.gauge("instance_latency_p95_seconds", "95th percentile response time of an instance.", i.Sample.Use[autoscale.LatencyP95], l...)
	m.gauge("instance_latency_p99_seconds", "99th percentile response time of an instance.", i.Sample.Use[autoscale.LatencyP99], l...)
}

func (m metrics) health(v view) {
	if len(v.reports) == 0 {
		return
	}
	latest := v.reports[len(v.reports)-1]
	all := []string{api.Degraded, api.Healthy, api.Unhealthy}
	m.gauge("health_timestamp_seconds", "Unix time of the latest health report.", unix(latest.At))
	m.oneOf("health_status", "Health of this host and its dependencies: 1 for the current state.", "status", v.in("").health().Overall, append(all, api.Unknown))
	parts := monitoringOf(latest)
	for _, c := range latest.Components {
		m.oneOf("health_component_status", "Health of a component: 1 for the current state.", "status", c.Status, all, "component", c.Name)
	}
	for _, d := range parts.Databases {
		m.gauge("database_up", "Whether a database accepts connections.", number(d.Status == api.Healthy), "database", d.Name)
	}
}

// eventCounters emits the event counters. A service's counters exist from the time
// the service is created, so that its first event also registers as an
// increase.
func (m metrics) eventCounters(seen map[eventKey]uint64) {
	for name, s := range m.Services() {
		for direction, kind := range map[string]state.EventKind{"in": state.EventScaledIn, "out": state.EventScaledOut} {
			m.counter("scale_events_total", "Scaling decisions that changed a service's instance count.", float64(seen[eventKey{s.Project, name, kind}]), "service", name, "direction", direction)
		}
		m.counter("instance_failures_total", "Instances of a service that failed and were replaced.", float64(seen[eventKey{s.Project, name, state.EventInstanceFailed}]), "service", name)
		m.counter("instance_unhealthy_total", "Instances of a service that became unhealthy.", float64(seen[eventKey{s.Project, name, state.EventInstanceUnhealthy}]), "service", name)
	}
	for result, kind := range map[string]state.EventKind{
		"healthy": state.EventReleaseHealthy, "failed": state.EventReleaseFailed, "paused": state.EventReleasePaused, "rolled_back": state.EventRolledBack,
	} {
		var n uint64
		for what, times := range seen {
			if what.kind == kind && what.project == "" {
				n += times
			}
		}
		m.counter("releases_total", "Releases by result.", float64(n), "result", result)
	}
}

// durations returns the histogram's bounds as indexes of the access log
// buckets: 4ms to 16s, in powers of two.
func durations() []int { return []int{4, 6, 8, 10, 12, 14, 16, 18, 20, 22, 24, 28} }

func (m metrics) traffic(service string, c accesslog.Counts) {
	for class, n := range c.Classes {
		m.counter("requests_total", "Responses to a service's clients on this host by status class, including nginx's own responses.", float64(n), "service", service, "code", fmt.Sprintf("%dxx", class+2))
	}
	upTo, sum, all := histogram(c)
	m.distribution("request_duration_seconds", "Response time of a service's instances for requests through this host's nginx.", upTo, sum, all, "service", service)
}

// histogram returns the cumulative number of responses for each upper bound in
// seconds, their approximate total duration, and their total number.
func histogram(c accesslog.Counts) (upTo map[float64]uint64, sum float64, all uint64) {
	upTo, at := map[float64]uint64{}, 0
	for n, k := range c.Buckets {
		all += k
		if at < len(durations()) && n == durations()[at] {
			upTo[accesslog.Bound(n).Seconds()] = all
			at++
		}
	}
	for ; at < len(durations()); at++ {
		upTo[accesslog.Bound(durations()[at]).Seconds()] = all
	}
	return upTo, c.Seconds(), all
}

// machine emits this host's resource usage.
func (m metrics) machine(x api.Machine) {
	m.gauge("host_cpu_utilization_ratio", "CPU usage of this host.", x.CPU, "host", m.local.Host)
	m.gauge("host_memory_used_bytes", "Memory in use on this host.", float64(x.MemoryUsed), "host", m.local.Host)
	m.gauge("host_disk_bytes", "Size of the file system that holds the daemon's state or the engine's data, whichever is fuller.", float64(x.DiskBytes), "host", m.local.Host)
	m.gauge("host_disk_used_bytes", "Usage of the file system that holds the daemon's state or the engine's data, whichever is fuller.", float64(x.DiskUsed), "host", m.local.Host)
	m.gauge("host_load1", "One-minute load average of this host.", x.Load1, "host", m.local.Host)
	m.counter("host_network_receive_bytes_total", "Network bytes received by this host.", float64(x.Network.ReceivedBytes), "host", m.local.Host)
	m.counter("host_network_transmit_bytes_total", "Network bytes sent by this host.", float64(x.Network.SentBytes), "host", m.local.Host)
	m.counter("host_network_receive_errors_total", "Packets that this host received with errors.", float64(x.Network.ReceiveErrors), "host", m.local.Host)
	m.counter("host_network_transmit_errors_total", "Packets that this host failed to send.", float64(x.Network.SendErrors), "host", m.local.Host)
	if p := x.Pressure; p != nil {
		for resource, wait := range map[string]exchange.Wait{"cpu": p.CPU, "memory": p.Memory, "io": p.IO} {
			m.counter("host_pressure_waiting_seconds_total", "Time that processes on this host spent waiting for a resource; absent if the kernel does not report pressure.", wait.Seconds, "host", m.local.Host, "resource", resource)
		}
	}
}

// unix returns t in seconds since 1970, or 0 for the zero time.
func unix(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return float64(t.UnixMilli()) / 1000
}
