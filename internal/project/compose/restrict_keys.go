package compose

// restrictedKeys maps each mapping of a compose file to the keys that previews and project tokens may use in it.
// Paths are as in Keys, without "[]". The type allowlist handles all other keys, and
// restrictValues limits the values of some allowed keys.
func restrictedKeys() map[string]string {
	all := map[string]string{
		"":              "name version include services networks volumes secrets configs x-context x-supervisor",
		"include":       "path env_file project_directory",
		"x-supervisor":  "previews",
		"services":      anyName,
		"networks":      anyName,
		"volumes":       anyName,
		"secrets":       anyName,
		"configs":       anyName,
		"networks.NAME": "attachable driver enable_ipv4 internal labels",
		"volumes.NAME":  "driver labels x-shared",
		"secrets.NAME":  "environment file labels",
		"configs.NAME":  "content environment file labels",
		// The daemon reads a token's declaration, but does not apply it.
		"x-supervisor.previews": "allow domain expire idle names share",
		"services.NAME": `attach build cap_drop command configs container_name cpu_period cpu_quota cpus depends_on
			deploy develop dns_opt dns_search domainname entrypoint env_file environment expose extends extra_hosts
			group_add healthcheck hostname image init labels links logging mem_limit mem_reservation memswap_limit
			network_mode networks pids_limit platform post_start pre_stop profiles pull_policy pull_refresh_after read_only restart scale
			secrets security_opt shm_size stdin_open stop_grace_period stop_signal tmpfs tty ulimits user volumes
			volumes_from working_dir x-autoscale x-database x-deploy x-ingress x-schedule`,
	}
	for _, table := range []map[string]string{restrictedServiceKeys(), restrictedExtensionKeys()} {
		for path, keys := range table {
			all["services.NAME."+path] = keys
		}
	}
	return all
}

// anyName stands for the keys that the file's author chooses.
const anyName = "NAME"

func restrictedServiceKeys() map[string]string {
	return map[string]string{
		"configs":         "source target uid gid mode",
		"secrets":         "source target uid gid mode",
		"depends_on":      anyName,
		"depends_on.NAME": "condition required restart",
		"env_file":        "path required format",
		"extends":         "service file",
		"healthcheck":     "test interval timeout retries start_period start_interval disable",
		"logging":         "driver options",
		"logging.options": "max-size max-file compress mode tag",
		"networks":        anyName,
		"networks.NAME":   "aliases priority gw_priority use_service_name_alias",
		"post_start":      "command environment user working_dir",
		"pre_stop":        "command environment user working_dir",
		"ulimits":         anyName,
		"ulimits.NAME":    "soft hard",
		"volumes":         "type source target read_only consistency bind volume tmpfs x-shared",
		"volumes.bind":    "create_host_path selinux",
		"volumes.volume":  "nocopy",
		"volumes.tmpfs":   "size mode",

		"deploy": "endpoint_mode labels mode placement replicas resources restart_policy rollback_config update_config",

		"deploy.placement":              "constraints preferences max_replicas_per_node",
		"deploy.placement.preferences":  "spread",
		"deploy.resources":              "limits reservations",
		"deploy.resources.limits":       "cpus memory pids",
		"deploy.resources.reservations": "cpus memory",
		"deploy.restart_policy":         "condition delay max_attempts window",
		"deploy.update_config":          "delay failure_action max_failure_ratio monitor order parallelism",
	}
}

func restrictedExtensionKeys() map[string]string {
	return map[string]string{
		"x-database":         "engine port standby",
		"x-deploy":           "lock_wait ready_within rehearsal",
		"x-deploy.rehearsal": "max_duration max_growth max_lock may_drop",
		"x-schedule":         "cron timezone timeout",

		"x-autoscale": `cpu idle in_flight latency max memory metric min park requests sample_every scale_in scale_out
			schedule spares unpark warm_up`,
		"x-autoscale.cpu":       "scale_in_below scale_out_above",
		"x-autoscale.memory":    "scale_in_below scale_out_above",
		"x-autoscale.in_flight": "per_instance",
		"x-autoscale.requests":  "per_instance",
		"x-autoscale.latency":   "p50 p95 p99",
		"x-autoscale.metric":    "command every in labels name path per_instance port shared",
		"x-autoscale.scale_in":  "cooldown max_step stabilization window",
		"x-autoscale.scale_out": "cooldown max_step stabilization window",
		"x-autoscale.schedule":  "at max min timezone",
		"x-autoscale.unpark":    "exec http signal",

		"x-ingress": `allow balance basic_auth buffer_responses canonical_host cors domains drain error_pages fastcgi files health
			hosts hsts idle_ignore internal maintenance max_body max_response_headers paths port protocol rate_limit request_headers
			response_headers retry slow_start static sticky strip_prefix timeouts tls zone_limit`,
		"x-ingress.cors":        "credentials headers max_age methods origins",
		"x-ingress.domains":     "check path",
		"x-ingress.error_pages": "502 503 504",
		"x-ingress.fastcgi":     "index root scripts",
		"x-ingress.files":       "fallback image_dir max_age path",
		"x-ingress.health":      "body every fall headers host ignore_errors method path port rise service status timeout type",
		"x-ingress.hsts":        "include_subdomains max_age preload",
		"x-ingress.idle_ignore": "paths user_agents",
		"x-ingress.maintenance": "on page",
		"x-ingress.rate_limit":  "burst rate",
		"x-ingress.static":      "ignore_cookies max_age path",
		"x-ingress.sticky":      "cookie",
		"x-ingress.timeouts":    "connect queue read send websocket",
	}
}
