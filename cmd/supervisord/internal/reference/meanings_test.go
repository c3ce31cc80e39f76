package reference

import (
	"fmt"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// meanings returns a one-sentence description of each supervisord-specific key.
// Defaults are taken from the code.
func meanings() map[string]string {
	a := autoscale.Policy{}.WithDefaults()
	in := lbconfig.Ingress{}.WithDefaults()
	edge := lbconfig.Frontend{}.WithDefaults()
	return map[string]string{
		"x-autoscale.min":                    "minimum number of instances; with 0, an idle service sleeps",
		"x-autoscale.max":                    "maximum number of instances",
		"x-autoscale.idle":                   "time without requests or work after which a service with `min: 0` sleeps (default 15m)",
		"x-autoscale.cpu.scale_out_above":    "scale out when average CPU usage is above this percentage of the limit",
		"x-autoscale.cpu.scale_in_below":     "scale in when average CPU usage is below this percentage of the limit",
		"x-autoscale.memory.scale_out_above": "the equivalent threshold for memory usage",
		"x-autoscale.memory.scale_in_below":  "the equivalent threshold for memory usage",
		"x-autoscale.requests.per_instance":  "target requests per second per instance, such as `50/s`; requires `x-ingress`",
		"x-autoscale.in_flight.per_instance": "target number of in-flight requests per instance; " +
			"without `x-ingress`, open connections from other services",
		"x-autoscale.latency.p50":   "objective for the median response time; missing it adds up to 40% more instances",
		"x-autoscale.latency.p95":   "the same for the 95th percentile",
		"x-autoscale.latency.p99":   "the same for the 99th percentile",
		"x-autoscale.metric.path":   "path of each instance's Prometheus metrics, such as `/metrics`",
		"x-autoscale.metric.port":   "metrics port (default: the `x-ingress` port)",
		"x-autoscale.metric.name":   "metric name; for a counter, its per-second rate is used",
		"x-autoscale.metric.labels": "labels to match; matching series are summed",
		"x-autoscale.metric.shared": "every instance reports the same value, such as the length of a shared queue " +
			"(default false: the values are summed)",
		"x-autoscale.metric.command":      "command that prints the value for the entire service; it runs in one instance on each host",
		"x-autoscale.metric.in":           "another service in which `command` runs, so that the metric can wake a sleeping worker",
		"x-autoscale.metric.every":        "polling interval (default 5s, or 15s with `command`)",
		"x-autoscale.metric.per_instance": "target value per instance",
		"x-autoscale.sample_every":        fmt.Sprintf("sampling interval, at least 250ms (default %s)", a.SampleEvery),
		"x-autoscale.warm_up": fmt.Sprintf("time after startup during which an instance's usage does not "+
			"count as load (default %s)", a.WarmUp),
		"x-autoscale.scale_out.window":        "period over which samples are averaged (default: two samples, at least 500ms)",
		"x-autoscale.scale_out.stabilization": "how long the load must call for more instances (default: none)",
		"x-autoscale.scale_out.cooldown":      fmt.Sprintf("minimum time after the previous scale-out (default %s)", a.Out.Cooldown),
		"x-autoscale.scale_out.max_step": fmt.Sprintf("maximum instances added per step (default: %d or the current count, whichever is larger; "+
			"no limit if the request rate determines the count)", a.Out.MaxStep.Count),
		"x-autoscale.scale_in.window": fmt.Sprintf("period over which samples are averaged (default %s)", a.In.Window),
		"x-autoscale.scale_in.stabilization": fmt.Sprintf("how long the load must call for fewer instances "+
			"(default %s, less for services that start quickly)", a.In.Stabilization),
		"x-autoscale.scale_in.cooldown": fmt.Sprintf("minimum time after any scaling change "+
			"(default %s; shorter for services that start quickly, longer when removing a small fraction of the instances)", a.In.Cooldown),
		"x-autoscale.scale_in.max_step": fmt.Sprintf("maximum instances removed per step (default: %d or %.0f%%, whichever is larger; "+
			"more for services that start quickly)", a.In.MaxStep.Count, 100*a.In.MaxStep.Fraction),
		"x-autoscale.schedule[].at": "cron expression (not `@every`) for when this entry's `min` and `max` take effect; " +
			"they apply until another entry starts",
		"x-autoscale.schedule[].timezone": "time zone of the cron expression (default UTC)",
		"x-autoscale.schedule[].min":      "minimum number of instances while this entry applies, within `min` and `max` of `x-autoscale`",
		"x-autoscale.schedule[].max":      "maximum number of instances while this entry applies",
		"x-autoscale.park":                "how long a scaled-in instance stays paused so that it can resume immediately (default: none)",
		"x-autoscale.spares":              "number of paused instances kept ready to serve (default 0)",
		"x-autoscale.unpark.signal":       "signal sent to a parked instance when it resumes, before its health check",
		"x-autoscale.unpark.exec":         "command run in a parked instance when it resumes",
		"x-autoscale.unpark.http":         "path requested with GET on the `x-ingress` port when a parked instance resumes",

		"x-ingress.hosts":       "hostnames of the site; `_` matches any. Required without `internal`",
		"x-ingress.internal":    "balance the [calls of other containers](../service-discovery.md#balancing-requests) to `port` by request",
		"x-ingress.port":        "container port. Required",
		"x-ingress.health.path": "path that must return 2xx or 3xx (default: the port must accept connections)",
		"x-ingress.health.type": "`http`, `tcp` or `grpc` " +
			"(default: a request in the `protocol` if that is `fastcgi` or `uwsgi`, `http` if a path is set, otherwise `tcp`)",
		"x-ingress.health.port":    "container port to check (default: the `x-ingress` port)",
		"x-ingress.health.method":  "request method (default GET)",
		"x-ingress.health.host":    "Host header of the request (default: the first entry in `hosts`, or an internal service's name)",
		"x-ingress.health.headers": "additional request headers",
		"x-ingress.health.status":  "statuses that pass, such as `200,204` (default `200-399`)",
		"x-ingress.health.body":    "text that the response body must contain",
		"x-ingress.health.service": "gRPC service name to check (default: the entire server)",
		"x-ingress.health.every": fmt.Sprintf("interval between health checks; every second after a failure (default %s)",
			in.Health.Every),
		"x-ingress.health.timeout":       fmt.Sprintf("health check timeout (default %s)", in.Health.Timeout),
		"x-ingress.health.fall":          "consecutive failures before an instance is unhealthy (default 3)",
		"x-ingress.health.rise":          "consecutive successes before an instance is healthy again (default 2)",
		"x-ingress.health.ignore_errors": "do not avoid or replace an instance, or fail a release, because of its responses to clients",
		"x-ingress.balance":              "load balancing method (default " + in.Balance + ")",
		"x-ingress.sticky.cookie":        "the application's session cookie, or any name; nginx then binds each client to an instance",
		"x-ingress.rate_limit.rate":      "maximum request rate per client address",
		"x-ingress.rate_limit.burst":     "requests above the rate that are still accepted",
		"x-ingress.cors.origins":         "allowed origins; `\"*\"` allows all",
		"x-ingress.cors.methods":         "allowed methods",
		"x-ingress.cors.headers":         "allowed request headers",
		"x-ingress.cors.credentials":     "whether requests may include cookies",
		"x-ingress.cors.max_age":         "how long browsers may cache preflight responses",
		"x-ingress.max_body":             fmt.Sprintf("maximum request body size (default %d MiB)", in.MaxBody>>20),
		"x-ingress.retry": "`idempotent` retries an idempotent request once if an instance drops the connection " +
			"(default: retry only requests that no instance received)",
		"x-ingress.max_response_headers": fmt.Sprintf("maximum size of response headers (default %dk)", in.MaxResponseHeaders>>10),
		"x-ingress.timeouts.connect":     fmt.Sprintf("timeout for connecting to an instance (default %s)", in.Timeouts.Connect),
		"x-ingress.timeouts.read":        fmt.Sprintf("timeout between reads of a response (default %s, or 1h for calls)", in.Timeouts.Read),
		"x-ingress.timeouts.send":        fmt.Sprintf("timeout between writes of a request (default %s, or 1h for calls)", in.Timeouts.Send),
		"x-ingress.timeouts.queue":       "how long a request may wait in nginx during an overload, or `off` (default: `read`)",
		"x-ingress.timeouts.websocket":   "WebSocket idle timeout (default: `read`)",
		"x-ingress.protocol": "`fastcgi`, `uwsgi`, or `grpc` for instances that speak gRPC without TLS, " +
			"whose clients need `tls` (default `http`)",
		"x-ingress.fastcgi.root":            "document root inside the container (default `/var/www/html`)",
		"x-ingress.fastcgi.index":           "front controller, relative to `root` (default `index.php`)",
		"x-ingress.fastcgi.scripts":         "other scripts that clients may run, such as `/cron.php`, `/*.php` or `/wp-admin/` (default: none)",
		"x-ingress.buffer_responses":        "`true` buffers all responses, which delays streams, and `false` none (default: only downloads)",
		"x-ingress.nginx":                   "file with custom nginx directives for the site's server block",
		"x-ingress.error_pages.502":         "error page for when an instance is unreachable or drops the connection",
		"x-ingress.error_pages.503":         "error page for when the site has no ready instance",
		"x-ingress.error_pages.504":         "error page for when an instance times out",
		"x-ingress.maintenance.page":        "page to show during maintenance",
		"x-ingress.maintenance.on":          "respond to all requests with 503",
		"x-ingress.files[].path":            "paths that nginx serves from a directory; `/` for all",
		"x-ingress.files[].dir":             "directory, or a volume defined in this file; if a service writes to it, all hosts serve the files of that service's host",
		"x-ingress.files[].image_dir":       "directory in the service's image, in place of `dir`; the files of earlier releases are served for a day",
		"x-ingress.files[].subpath":         "directory inside `dir` to serve, for a part of a volume",
		"x-ingress.files[].max_age":         "how long browsers may cache files other than HTML (default: they always revalidate)",
		"x-ingress.files[].fallback":        "file in the directory to serve when the requested file does not exist, such as `index.html` (default: 404)",
		"x-ingress.static[].path":           "path whose responses clients may cache",
		"x-ingress.static[].max_age":        "how long clients may cache the responses",
		"x-ingress.static[].ignore_cookies": "also cache responses to requests with cookies; use only if they are the same for all users. Not allowed with the path `/`",
		"x-ingress.zone_limit": "requests in flight per instance above which nginx also uses other zones; " +
			"0 ignores zones (default: 4)",
		"x-ingress.idle_ignore.paths": "paths whose `GET` and `HEAD` requests neither wake a sleeping site nor keep it awake; " +
			"a final `*` matches any rest",
		"x-ingress.idle_ignore.user_agents": "parts of `User-Agent`, in any case, " +
			"whose `GET` and `HEAD` requests neither wake a sleeping site nor keep it awake",
		"x-ingress.slow_start": "time over which a new instance ramps up to its full share of requests (default: none)",
		"x-ingress.drain": fmt.Sprintf("time a stopping instance has to finish in-flight requests "+
			"(default %s, or `timeouts.read` for requests whose responses have not started)",
			state.DefaultDrain),
		"x-ingress.tls":                     "`auto` obtains a certificate, `manual` uses one that you import (default: off)",
		"x-ingress.hsts":                    "how long browsers use only HTTPS (default: no HSTS)",
		"x-ingress.hsts.max_age":            "how long browsers use only HTTPS",
		"x-ingress.hsts.include_subdomains": "apply HSTS to subdomains too",
		"x-ingress.hsts.preload":            "allow the domain on browsers' HSTS preload lists",

		"x-ingress.domains.path": "path at which the application lists its [customers' domains](../customer-domains.md), " +
			"one per line; nginx hides it",
		"x-ingress.domains.check": "order a certificate only once the name leads to the cluster; " +
			"turn this off if the hosts cannot reach their public address (default: true)",
		"x-deploy.lock_wait": "time a job's statement may wait for a PostgreSQL table lock while other sessions wait behind it, " +
			"before it is canceled (default: no limit)",
		"x-deploy.rehearsal.max_duration": "time after which the job is stopped and the rehearsal fails (default 1h0m0s)",
		"x-deploy.rehearsal.max_lock":     "longest time for which one transaction may block the reads or writes of a table",
		"x-deploy.rehearsal.max_growth":   "size by which the database may grow",
		"x-deploy.rehearsal.may_drop": "the only tables and columns that the job may drop, rename, or add as required without a default, " +
			"as `TABLE` or `TABLE.COLUMN`; `[]` allows none",
		"x-deploy.ready_within": fmt.Sprintf("time a container has to become ready, "+
			"in addition to its healthcheck.start_period (default %s)", state.DefaultReadyWithin),
		"x-database.engine": "health check protocol (default: detected from the image; " +
			"set `x-database: false` if the service is not a database)",
		"x-database.standby": "run a PostgreSQL [standby](../failover.md) on another host (default: false)",
		"x-database.port":    "database port (default: the engine's standard port)",

		"x-ingress.paths": "path prefixes to route to this service when another service with the same `hosts` serves the rest; " +
			"the longest match wins",
		"x-ingress.strip_prefix":   "strip the matched prefix before forwarding the request",
		"x-ingress.canonical_host": "one of `hosts`; requests for the other hostnames are redirected to it (308)",
		"x-ingress.allow":          "allowed addresses and networks; all others get 403. A service with `paths` inherits the list of its site",
		"x-ingress.basic_auth": "`htpasswd` file, which is deployed if its path is relative and must be on every host otherwise; " +
			"unauthenticated requests get 401. The application does not see the password. A service with `paths` inherits the file " +
			"of its site, unless it sets `off`",
		"x-ingress.request_headers":  "request headers to send to the application; an empty value removes a header",
		"x-ingress.response_headers": "response headers that override the application's; an empty value removes a header",
		"x-schedule.cron":            "when the service runs; `x-schedule: \"0 4 * * *\"` is the same as `cron` alone",
		"x-schedule.timeout":         "how long a run may take before it is stopped and counted as failed (default: no limit)",
		"x-schedule.timezone":        "time zone of the schedule (default UTC)",
		"x-backup.engine": "`postgres`, `mysql`, `mariadb`, `redis`, `files`, `restic` or `command` " +
			"(default: detected from the image)",
		"x-backup.volumes": "for `files`, `restic` and `command`: the volumes, by name or mount target " +
			"(default: all of the service's data)",
		"x-backup.consistency": "for `files`: `live` reads files while they are in use, and `pause` captures them at one moment " +
			"(default: `pause` if they include a database)",
		"x-backup.max_pause":    "for `files` and `restic`: the longest that writers are paused before the backup fails (default 30s)",
		"x-backup.dump":         "for `command`: writes a dump to its standard output; runs in the service's container",
		"x-backup.restore":      "for `command`: restores a dump from its standard input; runs in a temporary container with empty volumes",
		"x-backup.ready":        "for `command`: succeeds once a new server can run `restore` (default: wait until it listens on a TCP port)",
		"x-backup.check":        "for `files`, `restic` and `command`: must succeed on the restored data for a restore test to pass",
		"x-backup.restic_image": "for `restic`: an image with restic 0.14 or later and a shell (default `restic/restic:0.18.0`)",
		"x-backup.database":     "the only database to back up (default: all)",
		"x-backup.schedule":     "when to take backups: a cron expression, `@daily`, `\"@every 6h\"` or `never` (default daily at 03:00, or `never` with `continuous`)",
		"x-backup.timezone":     "time zone of the schedule (default UTC)",
		"x-backup.to":           "directories and `s3://bucket/prefix` URLs; each gets a copy (default `/var/backups/supervisord`)",
		"x-backup.keep.last":    "number of most recent backups to keep",
		"x-backup.keep.daily":   "number of daily backups to keep",
		"x-backup.keep.weekly":  "number of weekly backups to keep",
		"x-backup.keep.monthly": "number of monthly backups to keep",
		"x-backup.encrypt_to":   "age public keys",
		"x-backup.verify": "when to run restore tests: `daily`, `weekly`, `monthly`, `never` or a cron expression (default `weekly`); " +
			"the first backup is tested immediately",
		"x-backup.max_drop": "pause pruning and report a problem if a backup loses more than this fraction of its rows or size " +
			"(default 50%; 100% disables the check)",
		"x-backup.before_deploy": "`true` takes a backup before each release, and `false` before none; by default, a release that runs " +
			"a migration is backed up first, unless `continuous` covers it",
		"x-backup.continuous": "`true` or the keys below: archive PostgreSQL's write-ahead log, " +
			"for [point-in-time recovery](../point-in-time-recovery.md)",
		"x-backup.continuous.keep":       "how far back the database can be restored (default 7d)",
		"x-backup.continuous.base_every": "longest interval between base backups (default 1d)",
		"x-backup.continuous.buffer": "most WAL that may wait on the database's disk, and again on the receiver's " +
			"(default 10G, and never more than a quarter of the free space)",
		"x-backup.low_priority": "dump with low CPU priority, and compress on one core",

		"x-supervisor.nginx.container": "container in which nginx runs (default: on the host)",
		"x-supervisor.nginx.trusted_proxies": "networks of load balancers whose forwarding headers " +
			"(client address, scheme and host) are trusted (default: none)",
		"x-supervisor.nginx.proxy_protocol": "whether connections use the PROXY protocol",
		"x-supervisor.nginx.max_request_headers": fmt.Sprintf("maximum size of a request line or header (default %dk)",
			edge.MaxRequestHeaders>>10),
		"x-supervisor.nginx.worker_shutdown_timeout": fmt.Sprintf("time that requests have to finish after "+
			"an nginx reload (default %s)", edge.WorkerShutdownTimeout),
		"x-supervisor.nginx.listen":         "public addresses for HTTP (default: set by the daemon's flags)",
		"x-supervisor.nginx.listen_tls":     "public addresses for HTTPS (default: set by the daemon's flags)",
		"x-supervisor.alerts":               "when alerts are raised, by kind of problem; see below",
		"x-supervisor.alerts.NAME.for":      "how long the problem must last",
		"x-supervisor.alerts.NAME.above":    "threshold, as a percentage or a duration",
		"x-supervisor.status_page.title":    "title of the page (default Status)",
		"x-supervisor.status_page.host":     "hostname of the status page. Required",
		"x-supervisor.status_page.path":     "path of the page if the hostname belongs to a service (default: the page uses the entire hostname)",
		"x-supervisor.status_page.tls":      "TLS for a dedicated hostname, as in `x-ingress.tls` (default: none)",
		"x-supervisor.status_page.services": "services to show, each with its public name, such as `backend: API`. Required",
		"x-supervisor.notify.ui_url":        "URL of the web UI, for links in notifications (default: the leader's API address)",
		"x-supervisor.notify.heartbeat.url_file": "file on the hosts (mode 600) with a URL that is called " +
			"while the cluster is working, so that an external monitor can alert you when the calls stop",
		"x-supervisor.notify.heartbeat.every":           "heartbeat interval (default 1m)",
		"x-supervisor.notify.receivers.NAME.type":       "receiver type. Required",
		"x-supervisor.notify.receivers.NAME.url":        "URL to send notifications to",
		"x-supervisor.notify.receivers.NAME.url_file":   "file on the hosts (mode 600) with the URL, if the URL is a secret",
		"x-supervisor.notify.receivers.NAME.token_file": "file on the hosts (mode 600) with a bearer token",
		"x-supervisor.notify.receivers.NAME.secret_file": "file on the hosts (mode 600) with the webhook signing key, " +
			"PagerDuty integration key or mail server password",
		"x-supervisor.notify.receivers.NAME.server":   "mail server",
		"x-supervisor.notify.receivers.NAME.security": "encryption for the mail server connection (default starttls)",
		"x-supervisor.notify.receivers.NAME.user":     "mail server username (default: none)",
		"x-supervisor.notify.receivers.NAME.from":     "sender address",
		"x-supervisor.notify.receivers.NAME.to":       "recipient addresses",
		"x-supervisor.notify.receivers.NAME.events":   "notifications to send (default: problems and deploys)",
		"x-supervisor.notify.receivers.NAME.severity": "minimum severity to send (default info)",
		"x-supervisor.notify.receivers.NAME.quiet_hours.from": "start of quiet hours, " +
			"during which only errors are sent immediately and the rest is sent afterward",
		"x-supervisor.notify.receivers.NAME.quiet_hours.to":       "end of quiet hours",
		"x-supervisor.notify.receivers.NAME.quiet_hours.timezone": "time zone of quiet hours (default UTC)",
		"x-supervisor.backup.age_identity_file": "private age key on the hosts; " +
			"required to verify and restore encrypted backups",
		"x-supervisor.backup.s3.endpoint":   "S3 endpoint (default: AWS)",
		"x-supervisor.backup.s3.region":     "region of the bucket (default: `AWS_REGION`, `AWS_DEFAULT_REGION` or us-east-1)",
		"x-supervisor.backup.s3.addressing": "`path` (default) or `virtual`, which puts the bucket in the hostname of `endpoint`",
		"x-supervisor.backup.s3.instance_role_endpoint": "URL of the EC2 instance metadata service, " +
			"to use the instance's role instead of an access key (no default)",
		"x-supervisor.backup.stall_timeout": "how long a target may make no progress before it is skipped (default 5m); " +
			"a dump may be silent 6 times as long",
		"x-supervisor.backup.s3.credentials_file": "file on the hosts (mode 600) with the access key, in the format of `~/.aws/credentials`",
		"x-supervisor.databases[].name":           "name of the external database; must differ from all service names",
		"x-supervisor.databases[].engine":         "database protocol",
		"x-supervisor.databases[].address":        "database address",
		"x-supervisor.databases[].backup.user":    "database user for backups",
		"x-supervisor.databases[].backup.credentials_file": "file on the hosts (mode 600) with the password, " +
			"in the format that the engine's client tools use",
		"x-supervisor.databases[].backup.host":          "host that takes the backups (default: the first available)",
		"x-supervisor.databases[].backup.verify_image":  "container image for restore tests",
		"x-supervisor.databases[].backup.database":      "name of the database",
		"x-supervisor.tls.email":                        "contact address for the CA. Required for `tls: auto`",
		"x-supervisor.tls.ca":                           "the certificate authority (default letsencrypt)",
		"x-supervisor.tls.ca_root":                      "root certificates that verify the connection to the CA",
		"x-supervisor.tls.profile":                      "certificate profile of the CA, such as `shortlived` (default: the CA's default)",
		"x-supervisor.tls.eab.key_id":                   "key ID for external account binding, which some CAs require",
		"x-supervisor.tls.eab.key_file":                 "file on the hosts with the HMAC key for external account binding, in base64url",
		"x-supervisor.tls.staging":                      "ACME directory for `supervisord certs rehearse`",
		"x-supervisor.tls.orders_per_day":               "maximum orders in 24 hours; a fifth is reserved for renewals (default: 50)",
		"x-supervisor.tls.dns.exec":                     "program that sets DNS records, for wildcards and hosts that the CA cannot reach",
		"x-supervisor.tls.dns.wildcards":                "wildcard names to order certificates for, which cover the hostnames of side projects",
		"x-supervisor.tls.dns.wait":                     "time to wait for a new record to propagate (default: 1m for Cloudflare and Route 53)",
		"x-supervisor.tls.dns.rfc2136.server":           "DNS server that accepts dynamic updates",
		"x-supervisor.tls.dns.rfc2136.zone":             "DNS zone of the records",
		"x-supervisor.tls.dns.rfc2136.key_name":         "name of the TSIG key",
		"x-supervisor.tls.dns.rfc2136.key_algorithm":    "TSIG algorithm",
		"x-supervisor.tls.dns.rfc2136.key_file":         "file on the hosts with the TSIG key",
		"x-supervisor.tls.dns.cloudflare.zone":          "DNS zone at Cloudflare",
		"x-supervisor.tls.dns.cloudflare.token_file":    "file with a Cloudflare API token that can read the zone and edit its records",
		"x-supervisor.tls.dns.route53.zone":             "DNS zone at Amazon Route 53",
		"x-supervisor.tls.dns.route53.hosted_zone_id":   "ID of the hosted zone, if several have its name",
		"x-supervisor.tls.dns.route53.credentials_file": "file with AWS credentials (default: the environment or the instance role)",

		"x-supervisor.previews.names":  "names of the side projects that are previews of this project",
		"x-supervisor.previews.domain": "domain that has the hostnames of all previews",
		"x-supervisor.previews.expire": "lifetime of a preview after its last deploy (default: 3d)",
		"x-supervisor.previews.idle":   "time without requests after which a preview sleeps (default: never)",
		"x-supervisor.previews.share":  "variables and files of this project whose values a preview may have too",
		"x-supervisor.previews.allow":  "keys and host paths that a preview may use in addition to the allowlist",
		"x-supervisor.maintenance.schedule": "when the hosts are updated and rebooted, one at a time " +
			"(default: only with hosts maintain)",
		"x-supervisor.maintenance.timezone":                    "time zone of the schedule (default: UTC)",
		"x-supervisor.maintenance.exec":                        "command that updates a host, run as root before its reboot",
		"x-supervisor.public_address.names":                    "domains whose A and AAAA records list the healthy hosts",
		"x-supervisor.public_address.ttl":                      "TTL of new records (default: 1m)",
		"x-supervisor.public_address.hosts":                    "hosts that may get the address (default: all)",
		"x-supervisor.public_address.exec":                     "program that moves a floating IP to a host, instead of DNS records",
		"x-supervisor.public_address.rfc2136.server":           "DNS server that accepts dynamic updates and zone transfers",
		"x-supervisor.public_address.rfc2136.zone":             "DNS zone of the records",
		"x-supervisor.public_address.rfc2136.key_name":         "name of the TSIG key",
		"x-supervisor.public_address.rfc2136.key_algorithm":    "TSIG algorithm",
		"x-supervisor.public_address.rfc2136.key_file":         "file with the TSIG key",
		"x-supervisor.public_address.cloudflare.zone":          "DNS zone at Cloudflare",
		"x-supervisor.public_address.cloudflare.token_file":    "file with a Cloudflare API token that can read the zone and edit its records",
		"x-supervisor.public_address.route53.zone":             "DNS zone at Amazon Route 53",
		"x-supervisor.public_address.route53.hosted_zone_id":   "ID of the hosted zone, if several have its name",
		"x-supervisor.public_address.route53.credentials_file": "file with AWS credentials (default: the environment or the instance role)",

		"x-supervisor.host_pool.min":          "minimum number of machines (default: 0)",
		"x-supervisor.host_pool.max":          "maximum number of machines, not counting the permanent hosts; 0 empties the pool (required)",
		"x-supervisor.host_pool.labels":       "labels of the pool's hosts, for placement constraints",
		"x-supervisor.host_pool.join_within":  "timeout for a new machine to join, after which it is deleted (default: 10m)",
		"x-supervisor.host_pool.remove_after": "time for which the load must fit on the other hosts before a host is removed (default: 10m)",
		"x-supervisor.host_pool.billing": "period that the provider bills in full; " +
			"a host stays until its period is almost over (default: 1h with hetzner, otherwise 0s)",
		"x-supervisor.host_pool.exec":                 "program that creates, deletes and lists machines, instead of hetzner",
		"x-supervisor.host_pool.hetzner.token_file":   "file with a Hetzner Cloud API token that can read and write (required)",
		"x-supervisor.host_pool.hetzner.endpoint":     "URL of the API (default: Hetzner's)",
		"x-supervisor.host_pool.hetzner.server_types": "server types in order of preference; each is tried in every location (required)",
		"x-supervisor.host_pool.hetzner.locations":    "locations in order of preference (required)",
		"x-supervisor.host_pool.hetzner.image":        "Debian or Ubuntu image, or the ID of a snapshot (default: debian-13)",
		"x-supervisor.host_pool.hetzner.network":      "private network of the permanent hosts (required)",
		"x-supervisor.host_pool.hetzner.firewalls":    "firewalls for the servers' public interfaces (default: one that blocks all inbound traffic)",
		"x-supervisor.host_pool.hetzner.ssh_keys":     "SSH keys for root; without one, Hetzner sets a root password",
		"x-supervisor.host_pool.hetzner.labels":       "labels of the servers at Hetzner",
	}
}
