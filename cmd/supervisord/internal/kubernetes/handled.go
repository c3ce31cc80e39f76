package kubernetes

import (
	"cmp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/project/compose"
)

// handledKeys maps the pattern of a mapping to the keys in it that the export converts, reports from the spec,
// or can drop without a loss. A handled key that has no entry here covers the keys below it.
func handledKeys() map[string]string {
	const service = "services.NAME"
	return map[string]string{
		"":             "configs include name networks secrets services version volumes x-context x-supervisor",
		"configs.NAME": "content driver_opts environment file labels name x-local",
		"secrets.NAME": "driver_opts environment file labels name x-local",
		service: `annotations attach build cap_add cap_drop cgroup cgroup_parent command configs container_name cpu_period
			cpu_quota cpu_shares cpus cpuset depends_on deploy develop device_cgroup_rules devices dns dns_opt
			dns_search domainname entrypoint env_file environment expose extends extra_hosts gpus group_add
			healthcheck hostname image init ipc labels links logging mac_address mem_limit mem_reservation
			mem_swappiness memswap_limit network_mode networks oom_kill_disable oom_score_adj pid pids_limit platform
			ports post_start pre_stop privileged profiles pull_policy pull_refresh_after read_only restart runtime
			scale secrets security_opt shm_size stdin_open stop_grace_period stop_signal storage_opt sysctls tmpfs
			tty ulimits user userns_mode uts volumes volumes_from working_dir x-autoscale x-database x-deploy
			x-ingress x-schedule`,
		service + ".configs":                       "gid mode source target uid",
		service + ".deploy":                        "endpoint_mode labels mode placement replicas resources restart_policy rollback_config update_config",
		service + ".deploy.placement":              "constraints max_replicas_per_node preferences",
		service + ".deploy.resources":              "limits reservations",
		service + ".deploy.resources.limits":       "cpus memory pids",
		service + ".deploy.resources.reservations": "cpus devices memory",
		service + ".deploy.restart_policy":         "condition delay max_attempts window",
		service + ".deploy.update_config":          "delay failure_action max_failure_ratio monitor order parallelism",
		service + ".env_file":                      "format path required",
		service + ".healthcheck":                   "disable interval retries start_interval start_period test timeout",
		service + ".networks.NAME": `aliases driver_opts gw_priority interface_name ipv4_address ipv6_address link_local_ips mac_address
			priority use_service_name_alias`,
		service + ".ports":                 "app_protocol host_ip mode name protocol published target",
		service + ".secrets":               "gid mode source target uid",
		service + ".volumes":               "bind consistency read_only source target tmpfs type volume x-local x-shared",
		service + ".volumes.bind":          "create_host_path propagation recursive selinux",
		service + ".volumes.tmpfs":         "mode size",
		service + ".volumes.volume":        "labels nocopy subpath",
		service + ".x-autoscale":           "cpu idle in_flight latency max memory min park requests scale_in scale_out spares unpark",
		service + ".x-autoscale.cpu":       "scale_in_below scale_out_above",
		service + ".x-autoscale.in_flight": "per_instance",
		service + ".x-autoscale.latency":   "p50 p95 p99",
		service + ".x-autoscale.memory":    "scale_in_below scale_out_above",
		service + ".x-autoscale.requests":  "per_instance",
		service + ".x-autoscale.scale_in":  "cooldown max_step stabilization",
		service + ".x-autoscale.scale_out": "cooldown max_step stabilization",
		service + ".x-database":            "engine port",
		service + ".x-deploy":              "ready_within",
		service + ".x-ingress":             "allow basic_auth drain health hosts paths port protocol tls",
		service + ".x-ingress.health":      "every fall headers host path port rise service timeout type",
		service + ".x-schedule":            "cron timeout timezone",
		"volumes.NAME":                     "driver driver_opts external labels name x-shared",
		"x-supervisor":                     "",
	}
}

// listUnhandled adds a note for each set key that handledKeys lacks, so that the export drops no new key silently.
func (c *converter) listUnhandled() {
	handled := handledKeys()
	c.WalkKeys(func(at string, k compose.Key) bool {
		names, listed := handled[k.Parent()]
		if !listed {
			return false
		}
		if slices.Contains(strings.Fields(names), k.Name()) {
			return true
		}
		c.note(at, "%s", cmp.Or(k.Kubernetes, noEquivalent))
		return false
	})
}
