package problems

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/decide/traffic"
	"github.com/supervisord/supervisord/internal/state"
)

// Problems that a host detects in itself. A check that has no constant here
// uses its own name as the key.
const (
	NginxDown  Key = "nginx_down"
	EngineDown Key = "engine_down"
	HostCPU    Key = "host_cpu"
	HostMemory Key = "host_memory"
	HostDisk   Key = "host_disk"
	// NginxFull means that nginx is refusing requests for lack of connections
	// or open files.
	NginxFull Key = "nginx_full"
	// UntrustedProxy means that most requests come from a proxy that is not in trusted_proxies.
	UntrustedProxy Key = "untrusted_proxy"
	// EarlyHints means that a service sends the status 103, which this nginx cannot pass on over HTTP/2.
	EarlyHints Key = "early_hints"
	// CannotServe means that a host reaches no instance of the sites that other hosts serve.
	CannotServe Key = "cannot_serve"
	// LimitExceeded means that nginx has recently failed a request for its size or its duration.
	LimitExceeded Key = "limit_exceeded"
	// PathMTU means that the network to other hosts drops full-size packets.
	PathMTU Key = "path_mtu"
	// ConntrackFull means that the kernel's connection table is nearly full.
	ConntrackFull Key = "conntrack_full"
	// HostNeeded means that CPU usage is growing and the hosts will soon run
	// out.
	HostNeeded Key = "host_needed"
	// LoopStalled means that a host's daemon is running but making no progress.
	LoopStalled  Key = "loop_stalled"
	DatabaseDown Key = "database_down"
	// ImageMissing means that the image of a running instance or a scheduled job is gone, so no
	// new instance can start.
	ImageMissing Key = "image_missing"
)

// Facts is a host's own health data.
type Facts struct {
	// Checks lists the host's components that failed their last check.
	Checks []Check `json:"checks,omitempty"`
	// Links maps each remote service that this host cannot reach to the reason.
	// The key "" is the gateway, through which other hosts reach this host's
	// services.
	Links map[string]string `json:"links,omitempty"`
	// Linked lists the remote services that this host reaches by name.
	Linked []string `json:"linked,omitempty"`
	// Names maps each service whose load balancer does not work on this host to the
	// reason.
	Names map[string]string `json:"names,omitempty"`
	// Metrics maps each service whose custom metric cannot be read on this host
	// to the reason.
	Metrics map[string]string `json:"metrics,omitempty"`
	Use     Use               `json:"use,omitzero"`
	Disk    Disk              `json:"disk,omitzero"`
	System  System            `json:"system,omitzero"`
	// State is zero unless the host has found that its state differs.
	State StateDifference `json:"state,omitzero"`
	// OutdatedHelpers lists the names of the host's helper containers that run another version than its daemon.
	OutdatedHelpers []string `json:"outdated_helpers,omitempty"`
	// Stalled is the reason the daemon's loop counts as stalled, or empty if it
	// is not.
	Stalled string `json:"stalled,omitempty"`
	// TrafficUnknown is set if the host cannot count the requests to its nginx, or if a new
	// leader has too few reports to compute their rate.
	TrafficUnknown bool `json:"traffic_unknown,omitempty"`
	// Avoided maps the ID of each instance that this host's nginx avoids to the evidence.
	Avoided map[string]state.Avoidance `json:"avoided,omitempty"`
	// Overloads maps each service whose requests wait in this host's nginx to their numbers.
	Overloads map[string]Overload `json:"overloads,omitempty"`
	// Quiet maps the unused sites that may sleep, and whose requests this host can hold, to the time
	// since they were last used. CannotHold is the reason why the host keeps sites awake, or "".
	Quiet      map[string]time.Duration `json:"quiet,omitempty"`
	CannotHold string                   `json:"cannot_hold,omitempty"`
}

// BrokenLinks returns the Links of each host that has any.
func BrokenLinks(facts map[string]Facts) (broken map[string]map[string]string) {
	for host, f := range facts {
		if len(f.Links) == 0 {
			continue
		}
		if broken == nil {
			broken = map[string]map[string]string{}
		}
		broken[host] = f.Links
	}
	return broken
}

// NginxFull reports whether the host's nginx is refusing requests because it
// has reached a limit.
func (f Facts) NginxFull() bool {
	return slices.ContainsFunc(f.Checks, func(c Check) bool { return Key(c.Name) == NginxFull })
}

// Use is a host's utilization, as ratios from 0 to 1.
type Use struct {
	CPU    float64 `json:"cpu"`
	Memory float64 `json:"memory"`
	Disk   float64 `json:"disk"`
	// Waiting is the fraction of time that a process waits for CPU, or 0 if the
	// kernel does not report it.
	Waiting float64 `json:"cpu_waiting,omitzero"`
}

// Check is a component of a host that is not healthy.
type Check struct {
	// Name is "system", "engine", "nginx", "nginx_full", "path_mtu", "raft", "certificates",
	// "domains_offline", "host_removed", "early_hints:SERVICE", "recovery:SERVICE", "image:NAME" or "database:NAME".
	Name     string         `json:"name"`
	Severity state.Severity `json:"severity"`
	Detail   string         `json:"detail"`
	Since    time.Time      `json:"since,omitzero"`
}

// reporting returns the hosts whose facts are current, which excludes lost
// hosts.
func (v View) reporting() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(v.Facts)), func(name string) bool {
		h, known := v.Cluster.Hosts.Get(name)
		return name != v.Host && (!known || h.IsLost())
	})
}

func hostUsageProblems(v View) (all []Problem) {
	if !v.FullAt.IsZero() {
		all = append(all, Problem{
			Key: HostNeeded, Severity: state.SeverityInfo, Subject: "cluster",
			Summary: fmt.Sprintf("at the current growth rate, the cluster will run out of CPU around %s", v.FullAt.Format(time.DateOnly)),
			Hint:    "add a host before then: supervisord token create",
		})
	}
	for _, host := range v.reporting() {
		f := v.Facts[host]
		disk := "disk"
		if f.Disk.Inodes {
			disk = "disk's inodes"
		}
		for _, figure := range []struct {
			key  Key
			name string
			use  float64
			hint string
		}{
			{HostCPU, "CPU", f.Use.CPU, "run supervisord ps to see what is using it; " +
				capacityHint(v.Cluster, "add a host or reduce the load on this host")},
			{HostMemory, "memory", f.Use.Memory, "run supervisord ps to see what is using it; processes are killed when memory runs out"},
			{HostDisk, disk, f.Use.Disk, "free up space, for example with docker image prune; a full disk prevents starts and backups"},
		} {
			if above := RuleOf(v.Cluster.Spec, figure.key).Above; above > 0 && figure.use >= above {
				p := Problem{
					Key: figure.key, Severity: state.SeverityWarning, Subject: AboutHost.Subject(host),
					Summary: fmt.Sprintf("%s uses %.0f%% of its %s", host, 100*figure.use, figure.name), Hint: figure.hint,
				}
				if p.Key == HostCPU {
					p = v.blameOtherProcesses(p, host)
				}
				all = append(all, p)
			}
		}
		if f.Stalled != "" {
			all = append(all, Problem{
				Key: LoopStalled, Severity: state.SeverityError, Subject: AboutHost.Subject(host),
				Summary: fmt.Sprintf("the daemon on %s is stuck: %s", host, f.Stalled),
				Hint:    "containers keep running; check the daemon's log: journalctl -u supervisord",
			})
		}
	}
	return all
}

// metrics returns a problem for each service whose custom metric cannot be read
// on some host.
func metrics(v View) (all []Problem) {
	unread := map[string][]string{}
	for _, host := range v.reporting() {
		for service := range v.Facts[host].Metrics {
			unread[service] = append(unread[service], host)
		}
	}
	for _, service := range slices.Sorted(maps.Keys(unread)) {
		hosts := unread[service]
		all = append(all, Problem{
			Key: MetricUnknown, Severity: state.SeverityWarning, Subject: AboutService.Subject(service),
			Summary: fmt.Sprintf("the scaling metric of %s cannot be read on %s: %s", service, strings.Join(hosts, ", "), v.Facts[hosts[0]].Metrics[service]),
			Hint:    "the service will not scale in until the metric is readable; fix x-autoscale.metric or the application",
		})
	}
	for name, s := range v.Cluster.Services() {
		scale, _ := v.Cluster.Scales.Get(name)
		if s.MetricIn() == "" || unread[name] != nil || scale.Wanted() == 0 || v.Cluster.Waking(s.MetricIn()) {
			continue
		}
		if _, found := v.Cluster.MetricSource(s); !found && !traffic.FirstStart(v.Cluster, s.MetricIn()) {
			all = append(all, Problem{
				Key: MetricUnknown, Severity: state.SeverityWarning, Subject: AboutService.Subject(name),
				Summary: fmt.Sprintf("the scaling metric of %s cannot be read: %s has no ready instance", name, s.MetricIn()),
				Hint:    "the service will not scale in or sleep until " + s.MetricIn() + " is running",
			})
		}
	}
	return all
}

func (v View) links() (all []Problem) {
	for _, host := range v.reporting() {
		links := v.Facts[host].Links
		all = slices.Concat(all, datagrams(v, host), names(v, host))
		for _, service := range slices.Sorted(maps.Keys(links)) {
			p := Problem{
				Key: LinkDown, Severity: state.SeverityError, Subject: v.linkSubject(host, service), Service: service,
				Summary: fmt.Sprintf("instances on %s cannot reach %s on other hosts: %s", host, service, links[service]),
				Hint:    v.linkHint(host),
			}
			if service == "" {
				p.Summary = fmt.Sprintf("other hosts cannot reach the services on %s: %s", host, links[service])
				p.Hint = "check the daemon's log: journalctl -u supervisord"
			}
			all = append(all, p)
		}
	}
	return all
}

// serviceBehind returns a problem's service. For a link to a read-only name, it returns the database.
func (v View) serviceBehind(p Problem) string {
	if p.Key != LinkDown {
		return p.Service
	}
	for pair := range v.Cluster.Pairs.Values() {
		if state.ReadOnlyName(pair.Service) == p.Service {
			return pair.Service
		}
	}
	return p.Service
}

// linkHint returns the advice for a host that cannot reach a service. A restart of Docker stops the host's
// instances, so the hint suggests that only if no other host seems to have just failed.
func (v View) linkHint(host string) string {
	const check = "check that the other host is up (supervisord hosts) " +
		"and that the port after --peer-listen (TCP 7947 by default) is open between the hosts"
	if !v.Connected || v.hasJustLostHost() {
		return check
	}
	return check + "; if the firewall of " + host + " was started, reloaded or flushed after Docker, run supervisord hosts drain " + host +
		", then systemctl restart docker there, and then supervisord hosts resume " + host
}

// datagrams returns a problem for each UDP port that a host cannot reach,
// because relays carry only TCP.
func datagrams(v View, host string) (all []Problem) {
	for _, service := range v.Facts[host].Linked {
		if readyOn(v.Cluster, service, host) {
			// Datagrams go to the instances on the client's host.
			continue
		}
		for _, port := range v.definition(service).Container.Expose {
			if !strings.HasSuffix(port, "/udp") {
				continue
			}
			all = append(all, Problem{
				Key: DatagramsLost, Severity: state.SeverityWarning, Subject: v.linkSubject(host, service),
				Summary: fmt.Sprintf("instances on %s cannot reach %s at %s: it runs on other hosts, and only TCP is relayed between hosts", host, service, port),
				Hint:    "use deploy.placement.constraints to place it on the same host as its clients",
			})
		}
	}
	return all
}

// checks returns the hosts' failed checks that no problem in before already
// explains.
func (v View) checks(before []Problem) (all []Problem) {
	known := map[Key]bool{}
	for _, p := range before {
		known[p.Key] = known[p.Key] || p.Project == ""
	}
	for _, host := range v.reporting() {
		for _, c := range v.Facts[host].Checks {
			switch {
			case v.predatesReadiness(c),
				c.Name == "raft" && known[NoLeader],
				c.Name == "nginx" && c.Severity != state.SeverityError && known[SiteRejected],
				c.Name == "certificates" && (known[CertificateMissing] || known[CertificateExpiring]):
			default:
				all = append(all, failed(host, c))
			}
		}
	}
	return all
}

// predatesReadiness reports whether a database's check started failing while the instance
// was starting, and may not have been repeated since the instance became ready, or is of a standby that is not ready.
func (v View) predatesReadiness(c Check) bool {
	const reportLag = 15 * time.Second
	name, isDatabase := strings.CutPrefix(c.Name, "database:")
	for i := range v.Cluster.Instances.Values() {
		if isDatabase && i.Name == name && i.Role == state.RoleStandby && i.Phase != state.Ready {
			// StandbyNotReady reports it.
			return true
		}
		if isDatabase && i.Name == name && i.Phase == state.Ready {
			return !c.Since.IsZero() && c.Since.Before(i.PhaseAt) && v.Now.Sub(i.PhaseAt) < reportLag
		}
	}
	return false
}

// failed converts a failed check to a problem.
func failed(host string, c Check) Problem {
	p := Problem{
		Key: Key(c.Name), Severity: c.Severity, Subject: AboutHost.Subject(host), Since: c.Since,
		Summary: fmt.Sprintf("%s on %s: %s", c.Name, host, c.Detail),
	}
	kind, name, _ := strings.Cut(c.Name, ":")
	switch {
	case kind == "database":
		p.Key = DatabaseDown
		p.Subject = AboutDatabase.Subject(name)
		p.Summary = fmt.Sprintf("database %s is not responding: %s", name, c.Detail)
	case kind == "recovery":
		p.Key = RecoveryNotReady
		p.Subject = AboutRecovery.Subject(name + " on " + host)
		p.Summary = fmt.Sprintf("%s could not be recovered on %s: %s", name, host, c.Detail)
		p.Hint = "give " + host + " the files named in x-supervisor.backup and access to the image; the check repeats automatically"
	case kind == "image":
		p.Key = ImageMissing
		p.Subject = AboutImage.Subject(name)
		p.Summary = fmt.Sprintf("image %s is missing on %s: %s", name, host, c.Detail)
		p.Hint = restoreImageHint
	case kind == "nginx" && c.Severity == state.SeverityError:
		p.Key = NginxDown
		p.Summary = fmt.Sprintf("nginx on %s is not responding: %s", host, c.Detail)
		p.Hint = "on " + host + ", run: systemctl status nginx"
	case p.Key == CannotServe:
		// The check names the sites, which may belong to other projects.
		p.Summary = host + " cannot serve, because it reaches no instance; its /health fails"
		p.Hint = "allow TCP between the hosts in every firewall"
	case p.Key == NginxFull:
		p.Summary = fmt.Sprintf("nginx on %s is refusing requests: %s", host, c.Detail)
		p.Hint = "look for a service with a request backlog, or raise worker_connections and worker_rlimit_nofile in nginx.conf"
	case p.Key == UntrustedProxy:
		p.Summary = fmt.Sprintf("most requests to %s come from %s, which is not a trusted proxy: its X-Forwarded-For header is dropped", host, c.Detail)
		p.Hint = "if it is your load balancer or CDN, add it to x-supervisor.nginx.trusted_proxies"
	case p.Key == DomainsOffline:
		// The check is only degraded, so that a load balancer does not withdraw the host's other sites.
		p.Severity = state.SeverityError
		p.Summary = fmt.Sprintf("the customers' domains are offline on %s: %s", host, c.Detail)
	case Key(kind) == EarlyHints:
		p.Key = EarlyHints
		p.Service = name
		p.Subject = fmt.Sprintf("pages of %s on %s", name, host)
		p.Summary = fmt.Sprintf("pages of %s do not load over HTTP/2 on %s: %s", name, host, c.Detail)
		p.Hint = "turn off Early Hints in the application, or install nginx 1.29 or later"
	case Key(kind) == LimitExceeded:
		p.Key = LimitExceeded
		p.Service = name
		p.Subject = fmt.Sprintf("requests of %s on %s", name, host)
		p.Summary = fmt.Sprintf("nginx on %s has recently failed requests to %s that exceeded %s", host, name, c.Detail)
		p.Hint = "if they are legitimate, raise " + c.Detail + "; to list them, run supervisord logs nginx --service " + name + " --grep limit="
	case p.Key == PortsUnfiltered:
		p.Summary = fmt.Sprintf("the internal ports of %s are not restricted to the cluster's hosts: %s", host, c.Detail)
		p.Hint = "on " + host + ", run supervisord install, and check that the kernel supports nftables"
	case p.Key == PathMTU:
		p.Summary = fmt.Sprintf("the network of %s drops large packets: %s", host, c.Detail)
		p.Hint = "large requests and responses between these hosts hang; lower the MTU of their interfaces to match the network"
	case p.Key == ConntrackFull:
		p.Summary = fmt.Sprintf("the kernel's connection table on %s is nearly full: %s", host, c.Detail)
		p.Hint = "a full table drops new connections; on " + host + ", raise the sysctl net.netfilter.nf_conntrack_max"
	case kind == "engine":
		p.Key = EngineDown
		p.Summary = fmt.Sprintf("the container engine on %s is not responding: %s", host, c.Detail)
		p.Hint = "on " + host + ", run: systemctl status docker"
	}
	return p
}

// NotificationFailing means that notifications cannot be delivered to a
// receiver.
const NotificationFailing Key = "notification_failing"

// Failure is an ongoing failure with its start time.
type Failure struct {
	Reason string
	Since  time.Time
}

func receivers(v View) (all []Problem) {
	for _, name := range slices.Sorted(maps.Keys(v.Receivers)) {
		all = append(all, Problem{
			Key: NotificationFailing, Severity: state.SeverityWarning, Subject: AboutReceiver.Subject(name), Since: v.Receivers[name].Since,
			Summary: fmt.Sprintf("%s is not receiving notifications: %s", name, cmp.Or(v.Receivers[name].Reason, "unknown")),
			Hint:    "fix the receiver, then run: supervisord notify test " + name,
		})
	}
	return all
}
