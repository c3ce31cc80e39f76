package kubernetes

import (
	"reflect"
	"strings"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// gap is a field of the spec that has no equivalent. key is its compose key,
// relative to the service if the field belongs to one.
type gap struct{ key, advice string }

const (
	byController = "configure it in your ingress controller"
	byNode       = "configure it on the nodes"
	noEquivalent = "no equivalent"
	noRollback   = "Kubernetes never pauses or rolls back a failed rollout; use a tool such as Argo Rollouts or Flagger"
)

// gaps maps the path of each field of state.Spec that is not converted to its
// gap. The tests require every other field to affect the output.
func gaps() map[string]gap {
	all := map[string]gap{
		"Nginx":      {"x-supervisor.nginx", byController},
		"TLS":        {"x-supervisor.tls", "configure the CA, account and DNS provider in the cert-manager ClusterIssuer"},
		"Databases":  {"x-supervisor.databases", "external databases are no longer monitored or backed up"},
		"Backup":     {"x-supervisor.backup", "configure it in your backup tool"},
		"Alerts":     {"x-supervisor.alerts", "write Prometheus alerting rules"},
		"Notify":     {"x-supervisor.notify", "configure receivers in Alertmanager"},
		"StatusPage": {"x-supervisor.status_page", noEquivalent},
		"Previews":   {"x-supervisor.previews", "use a namespace for each preview"},
		"HostPool":   {"x-supervisor.host_pool", "use Cluster Autoscaler or Karpenter"},

		"Maintenance":    {"x-supervisor.maintenance", "use kured or the provider's node upgrades"},
		"PublicAddress":  {"x-supervisor.public_address", "use a LoadBalancer service or ExternalDNS"},
		"Volumes.Labels": {"volumes", "labels are not converted"},
	}
	for path, g := range serviceGaps() {
		all["Services."+path] = g
	}
	for path, key := range ingressGaps() {
		all["Services.Ingress."+path] = gap{"x-ingress." + key, byController}
	}
	for path, key := range settingsGaps() {
		all["Services.Container.Settings."+path] = gap{key, noEquivalent}
	}
	return all
}

func serviceGaps() map[string]gap {
	const adapter = "configure how the metric is read in Prometheus and its adapter"
	return map[string]gap{
		"Backup":    {"x-backup", "the database is no longer backed up; use a database operator or a CronJob"},
		"DependsOn": {"depends_on", "Kubernetes starts all pods at the same time; make the service retry, or add an init container"},
		"Idle":      {"x-autoscale.min", "an HPA keeps at least one pod; KEDA and Knative scale to zero"},
		"Rehearsal": {"x-deploy.rehearsal", noEquivalent},
		"Parking":   {"x-autoscale.park", "pods cannot be parked; raise minReplicas instead"},

		"Database.Standby": {"x-database.standby", "the database has no standby; use a database operator"},
		"MountedFiles":     {"volumes", "changes to a mounted file stay on one node; move the file to a volume"},

		"Autoscale.SampleEvery": {"x-autoscale.sample_every", "the interval is a setting of the cluster"},
		"Autoscale.WarmUp":      {"x-autoscale.warm_up", "the warm-up period is a setting of the cluster"},
		"Autoscale.Out.Window":  {"x-autoscale.scale_out.window", noEquivalent},
		"Autoscale.In.Window":   {"x-autoscale.scale_in.window", noEquivalent},
		"Autoscale.Schedule":    {"x-autoscale.schedule", "an HPA has no schedule; KEDA's cron scaler has one"},
		"OwnMetric.Path":        {"x-autoscale.metric", adapter},
		"OwnMetric.Port":        {"x-autoscale.metric", adapter},
		"OwnMetric.Labels":      {"x-autoscale.metric", adapter},
		"OwnMetric.Command":     {"x-autoscale.metric", adapter},
		"OwnMetric.In":          {"x-autoscale.metric", adapter},
		"OwnMetric.Every":       {"x-autoscale.metric", adapter},

		"Update.LockWait":        {"x-deploy.lock_wait", "set lock_timeout in the migration instead"},
		"Update.Monitor":         {"deploy.update_config.monitor", noRollback},
		"Update.OnFailure":       {"deploy.update_config.failure_action", noRollback},
		"Update.MaxFailureRatio": {"deploy.update_config.max_failure_ratio", noRollback},

		"Ingress.Health.Method":       {"x-ingress.health.method", "a probe always uses GET"},
		"Ingress.Health.Status":       {"x-ingress.health.status", "a probe accepts the statuses 200 to 399"},
		"Ingress.Health.Body":         {"x-ingress.health.body", "a probe ignores the body"},
		"Ingress.Health.IgnoreErrors": {"x-ingress.health.ignore_errors", "Kubernetes never replaces a pod for errors in its responses"},
		"Ingress.Internal":            {"x-ingress.internal", "a Service balances connections instead of requests; use a service mesh"},
		"Ingress.Files":               {"x-ingress.files", "an Ingress serves no files; run a web server for them"},
		"Ingress.Directives":          {"x-ingress.nginx", "custom directives, including any access rules, are not converted"},

		"Container.Ulimits":             {"ulimits", byNode},
		"Container.Logging":             {"logging", byNode},
		"Container.Resources.PidsLimit": {"pids_limit", byNode},
		"Container.StopSignal":          {"stop_signal", "set STOPSIGNAL in the image"},
		"Container.PostStart":           {"post_start", "add the command to the container's lifecycle.postStart"},
		"Container.PreStop":             {"pre_stop", "add the command to the container's lifecycle.preStop"},
		"Container.Files.UID":           {"secrets", "root owns the files from a Secret; check that the user can read them"},
		"Container.Files.GID":           {"secrets", "root owns the files from a Secret; check that the user can read them"},
		"Container.Mounts.SELinux":      {"volumes", "set SELinux labels in the securityContext"},
		"Container.Mounts.TmpfsMode":    {"volumes", "an emptyDir has no mount options other than its size"},
		"Container.Networks.IPv4":       {"networks", "pods have no fixed addresses"},
		"Container.Networks.IPv6":       {"networks", "pods have no fixed addresses"},
		"Container.Settings.Runtime":    {"runtime", "create a RuntimeClass and set runtimeClassName"},
		"Container.Settings.Devices":    {"devices", "use a device plugin"},
		"Container.Settings.GPUs":       {"gpus", "install the vendor's device plugin and add a limit such as nvidia.com/gpu"},
	}
}

// ingressGaps maps the fields of lbconfig.Ingress that depend on the ingress
// controller to their keys.
func ingressGaps() map[string]string {
	return map[string]string{
		"Balance": "balance", "StickyCookie": "sticky", "RateLimit": "rate_limit", "CORS": "cors", "Retry": "retry", "MaxBody": "max_body",
		"MaxResponseHeaders": "max_response_headers", "Timeouts": "timeouts", "SlowStart": "slow_start", "Static": "static", "HSTS": "hsts",
		"Canonical": "canonical_host", "RequestHeaders": "request_headers", "ResponseHeaders": "response_headers", "StripPrefix": "strip_prefix",
		"ErrorPages": "error_pages", "Maintenance": "maintenance", "FastCGI": "fastcgi", "BufferResponses": "buffer_responses",
		"ZoneLimit": "zone_limit", "StreamResponses": "buffer_responses", "IdleIgnore": "idle_ignore", "Domains": "domains",
	}
}

// settingsGaps maps the fields of state.Settings that have no equivalent to
// their keys.
func settingsGaps() map[string]string {
	return map[string]string{
		"Domainname": "domainname", "DeviceRules": "device_cgroup_rules", "UTS": "uts", "UserNS": "userns_mode", "Cgroup": "cgroup",
		"CgroupParent": "cgroup_parent", "MemorySwap": "memswap_limit",
		"Swappiness": "mem_swappiness", "CPUShares": "cpu_shares", "CPUSet": "cpuset",
		"OOMScoreAdjust": "oom_score_adj", "OOMKillDisable": "oom_kill_disable", "StorageOptions": "storage_opt",
	}
}

// listUnconverted adds a note for each gap whose field is set to other than its
// default.
func (c *converter) listUnconverted() {
	all := gaps()
	list := func(prefix, path string, value, defaults any) {
		walk(path, reflect.ValueOf(value), reflect.ValueOf(defaults), func(path string, set bool) bool {
			g, found := all[path]
			if found && set {
				c.note(prefix+g.key, "%s", g.advice)
			}
			return !found && path != "Services"
		})
	}
	list("", "", c.Spec, state.Spec{})
	for name, s := range c.Spec.Services {
		in := lbconfig.Ingress{}
		if s.Ingress != nil {
			in.Protocol = s.Ingress.Protocol
		}
		policy := autoscale.Policy{}
		list("services."+name+".", "Services", s, state.Service{Ingress: new(in.WithDefaults()), Autoscale: new(policy.WithDefaults())})
	}
	for key, n := range c.Spec.Networks {
		if len(c.Spec.Networks) > 1 || !reflect.DeepEqual(n, state.Network{Name: n.Name}) {
			c.note("networks."+key, "all pods share one network without restrictions; isolate them with NetworkPolicies")
		}
	}
}

// walk calls visit with the path of every field below v, and with whether the
// field is neither zero nor equal to its default. If visit returns false, walk
// skips the fields below that field. Paths omit embedded structs, indexes and
// map keys.
func walk(path string, v, defaults reflect.Value, visit func(path string, set bool) bool) {
	if !defaults.IsValid() {
		defaults = reflect.Zero(v.Type())
	}
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			walk(path, v.Elem(), defaults.Elem(), visit)
		}
	case reflect.Slice, reflect.Map:
		for _, item := range v.Seq2() {
			walk(path, item, reflect.Value{}, visit)
		}
	case reflect.Struct:
		for f, value := range v.Fields() {
			below := strings.TrimPrefix(path+"."+f.Name, ".")
			usual := defaults.FieldByIndex(f.Index)
			if f.Anonymous {
				walk(path, value, usual, visit)
			} else if f.IsExported() && visit(below, !value.IsZero() && !reflect.DeepEqual(value.Interface(), usual.Interface())) {
				walk(below, value, usual, visit)
			}
		}
	}
}
