package compose

import (
	"fmt"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// routingKeys returns the keys of x-ingress that select the requests of a site, and their protocol.
func (in *ingress) routingKeys() table {
	return table{
		"hosts": {
			read: into(&in.Hosts, readStrings), previews: true,
			doc: "hostnames of the site; `_` matches any. Required without `internal`",
		},
		"internal": {
			read: into(&in.internal, readBool), previews: true,
			doc:        "balance the [calls of other containers](../traffic/service-names.md#balancing-requests) to `port` by request",
			kubernetes: "a Service balances connections instead of requests; use a service mesh",
		},
		"port": {read: into(&in.Port, readPort), previews: true, doc: "container port. Required"},
		"paths": {
			read: into(&in.Part.Paths, readStrings), previews: true,
			doc: "path prefixes to route to this service when another service with the same `hosts` serves the rest; " +
				"the longest match wins",
		},
		"strip_prefix": {
			read: into(&in.StripPrefix, readBool), previews: true, kubernetes: byController,
			doc: "strip the matched prefix before forwarding the request",
		},
		"canonical_host": {
			read: into(&in.Canonical, readText), previews: true, kubernetes: byController,
			doc: "one of `hosts`; requests for the other hostnames are redirected to it (308)",
		},
		"domains": {read: into(&in.Domains, readDomains), previews: true, kubernetes: byController},
		"tls": {
			read: into(&in.TLS, readMode), previews: true,
			doc: "`auto` obtains a certificate, `manual` uses one that you import (default: off)",
		},
		"hsts": {
			read: readHSTS(&in.HSTS), previews: true, kubernetes: byController,
			doc: "how long browsers use only HTTPS (default: no HSTS)",
		},
		"protocol": {
			read: into(&in.Protocol, readProtocol), previews: true,
			doc: "`fastcgi`, `uwsgi`, or `grpc` for instances that speak gRPC without TLS, " +
				"whose clients need `tls` (default `http`)",
		},
		"fastcgi": {read: readFastCGI(&in.FastCGI), previews: true, kubernetes: byController},
	}
}

// balancingKeys returns the keys of x-ingress that select the instance for a request.
func (in *ingress) balancingKeys() table {
	usual := lbconfig.Ingress{}.WithDefaults()
	return table{
		"health": {read: readHealth(&in.Health), previews: true},
		"balance": {
			read: into(&in.Balance, readBalance), previews: true, kubernetes: byController,
			doc: "load balancing method (default " + usual.Balance + ")",
		},
		"sticky": {read: readSticky(&in.StickyCookie), previews: true, kubernetes: byController},
		"retry": {
			read: into(&in.Retry, readRetry), previews: true, kubernetes: byController,
			doc: "`idempotent` retries an idempotent request once if an instance drops the connection " +
				"(default: only a GET or HEAD)",
		},
		"timeouts": {read: readTimeouts(&in.Timeouts), previews: true, kubernetes: byController},
		"slow_start": {
			read: into(&in.SlowStart, readDuration), previews: true, kubernetes: byController,
			doc: "time over which a new instance ramps up to its full share of requests (default: none)",
		},
		"zone_limit": {
			previews: true,
			doc: "requests in flight per instance above which nginx also uses other zones; " +
				"0 ignores zones (default: 4)",
			kubernetes: byController,
			read: func(r *report, p place, v *value) {
				in.ZoneLimit = new(int(readInt(r, p, v, 0, lbconfig.MaxZoneLimit)))
			},
		},
		"drain": {
			read: into(&in.drain, readDuration), previews: true,
			doc: fmt.Sprintf("time a stopping instance has to finish in-flight requests "+
				"(default %s, or `timeouts.read` for requests whose responses have not started)",
				state.DefaultDrain),
		},
		"idle_ignore": {read: readIdleIgnore(&in.Ingress), previews: true, kubernetes: byController},
	}
}

// contentKeys returns the keys of x-ingress with which nginx rejects, changes or responds to a request.
func (in *ingress) contentKeys(own ownFiles) table {
	usual := lbconfig.Ingress{}.WithDefaults()
	return table{
		"allow": {
			read: into(&in.Allow, readStrings), previews: true,
			doc: "allowed addresses and networks; all others get 403. A service with `paths` inherits the list of its site",
		},
		"basic_auth": {
			read: own.users(&in.Access), previews: true,
			doc: "`htpasswd` file, which is deployed if its path is relative and must be on every host otherwise; " +
				"unauthenticated requests get 401. The application does not see the password. A service with `paths` inherits the file " +
				"of its site, unless it sets `off`",
		},
		"rate_limit": {read: readRateLimit(&in.RateLimit), previews: true, kubernetes: byController},
		"cors":       {read: readCORS(&in.CORS), previews: true, kubernetes: byController},
		"max_body": {
			read: into(&in.MaxBody, readMaxBody), previews: true, kubernetes: byController,
			doc: fmt.Sprintf("maximum request body size (default %d MiB)", usual.MaxBody>>20),
		},
		"max_response_headers": {
			read: into(&in.MaxResponseHeaders, readSize), previews: true, kubernetes: byController,
			doc: fmt.Sprintf("maximum size of response headers (default %dk)", usual.MaxResponseHeaders>>10),
		},
		"request_headers": {
			read: readHeaders(&in.RequestHeaders), previews: true, kubernetes: byController,
			doc: "request headers to send to the application; an empty value removes a header",
		},
		"response_headers": {
			read: readHeaders(&in.ResponseHeaders), previews: true, kubernetes: byController,
			doc: "response headers that override the application's; an empty value removes a header",
		},
		"buffer_responses": {
			read: readBuffering(&in.Ingress), previews: true, kubernetes: byController,
			doc: "`true` buffers all responses, which delays streams, and `false` none (default: only downloads)",
		},
		"static": {read: readStatic(&in.Static), previews: true, kubernetes: byController},
		"files": {
			read: own.directories(&in.Own.Files), previews: true,
			kubernetes: "an Ingress serves no files; run a web server for them",
		},
		"error_pages": {read: own.pages(&in.ErrorPages), previews: true, kubernetes: byController},
		"maintenance": {
			previews:   true,
			kubernetes: byController,
			read: rules{closed: true, known: table{
				"page": {read: own.text(&in.Maintenance.Page), previews: true, doc: "page to show during maintenance"},
				"on":   {read: into(&in.Maintenance.On, readBool), previews: true, doc: "respond to all requests with 503"},
			}}.check,
		},
		"nginx": {
			read:       own.decodedText(&in.Directives),
			doc:        "file with custom nginx directives for the site's server block",
			kubernetes: "custom directives, including any access rules, are not converted",
		},
	}
}

// readHealth reads x-ingress.health:
//
//	type: http            # tcp, grpc
//	port: 8081
//	path: /health
//	method: GET
//	host: api.example.com
//	headers: {X-Probe: "1"}
//	status: 200-399
//	body: ok
//	service: my.Service   # of a gRPC server
//	every: 30s
//	timeout: 5s
//	fall: 3
//	rise: 2
//	ignore_errors: false
func readHealth(h *lbconfig.Health) shape {
	usual := lbconfig.Ingress{}.WithDefaults()
	return rules{closed: true, known: table{
		"type": {
			read: into(&h.Type, readHealthType), previews: true,
			doc: "`http`, `tcp` or `grpc` " +
				"(default: a request in the `protocol` if that is `fastcgi` or `uwsgi`, `http` if a path is set, otherwise `tcp`)",
		},
		"port": {
			read: into(&h.Port, readPort), previews: true,
			doc: "container port to check (default: the `x-ingress` port)",
		},
		"path": {
			read: into(&h.Path, readText), previews: true,
			doc: "path that must return 2xx or 3xx (default: the port must accept connections)",
		},
		"method": {
			read: into(&h.Method, readText), previews: true,
			doc:        "request method (default GET)",
			kubernetes: "a probe always uses GET",
		},
		"host": {
			read: into(&h.Host, readText), previews: true,
			doc: "Host header of the request (default: the first entry in `hosts`, or an internal service's name)",
		},
		"headers": {read: readHealthHeaders(&h.Headers), previews: true, doc: "additional request headers"},
		"status": {
			read: into(&h.Status, readScalar), previews: true,
			doc:        "statuses that pass, such as `200,204` (default `200-399`)",
			kubernetes: "a probe accepts the statuses 200 to 399",
		},
		"body": {
			read: into(&h.Body, readText), previews: true,
			doc:        "text that the response body must contain",
			kubernetes: "a probe ignores the body",
		},
		"service": {
			read: into(&h.Service, readText), previews: true,
			doc: "gRPC service name to check (default: the entire server)",
		},
		"every": {
			read: into(&h.Every, readDuration), previews: true,
			doc: fmt.Sprintf("interval between health checks; every second after a failure (default %s)",
				usual.Health.Every),
		},
		"timeout": {
			read: into(&h.Timeout, readDuration), previews: true,
			doc: fmt.Sprintf("health check timeout (default %s)", usual.Health.Timeout),
		},
		"fall": {
			read: func(r *report, p place, v *value) { h.Fall = int(readInt(r, p, v, 1, 100)) }, previews: true,
			doc: "consecutive failures before an instance is unhealthy (default 3)",
		},
		"rise": {
			read: func(r *report, p place, v *value) { h.Rise = int(readInt(r, p, v, 1, 100)) }, previews: true,
			doc: "consecutive successes before an instance is healthy again (default 2)",
		},
		"ignore_errors": {
			read: into(&h.IgnoreErrors, readBool), previews: true,
			doc:        "do not avoid or replace an instance, or fail a release, because of its responses to clients",
			kubernetes: "Kubernetes never replaces a pod for errors in its responses",
		},
	}}.check
}

func readHealthType(r *report, p place, v *value) string {
	oneOf(lbconfig.HealthHTTP, lbconfig.HealthTCP, lbconfig.HealthGRPC)(r, p, v)
	return v.text
}

// readNginx reads x-supervisor.nginx:
//
//	container: edge
//	listen: ["80", "127.0.0.1:8080"]
//	listen_tls: ["443"]
//	trusted_proxies: [10.0.0.0/8]
//	proxy_protocol: false
//	max_request_headers: 64k
//	worker_shutdown_timeout: 1h
func readNginx(n *state.Nginx) shape {
	usual := lbconfig.Frontend{}.WithDefaults()
	return func(r *report, p place, v *value) {
		before := len(r.errs)
		rules{closed: true, known: table{
			"container": {
				read: into(&n.Container, readContainerName),
				doc:  "container in which nginx runs (default: on the host)",
			},
			"listen": {read: readListen(&n.Listen), doc: "public addresses for HTTP (default: set by the daemon's flags)"},
			"listen_tls": {
				read: readListen(&n.ListenTLS),
				doc:  "public addresses for HTTPS (default: set by the daemon's flags)",
			},
			"trusted_proxies": {
				read: into(&n.TrustedProxies, readStrings),
				doc: "networks of load balancers whose forwarding headers " +
					"(client address, scheme and host) are trusted (default: none)",
			},
			"proxy_protocol": {read: into(&n.ProxyProtocol, readBool), doc: "whether connections use the PROXY protocol"},
			"max_request_headers": {
				read: into(&n.MaxRequestHeaders, readSize),
				doc: fmt.Sprintf("maximum size of a request line or header (default %dk)",
					usual.MaxRequestHeaders>>10),
			},
			"worker_shutdown_timeout": {
				read: into(&n.WorkerShutdownTimeout, readDuration),
				doc: fmt.Sprintf("time that requests have to finish after "+
					"an nginx reload (default %s)", usual.WorkerShutdownTimeout),
			},
		}}.check(r, p, v)
		if len(r.errs) > before {
			return
		}
		err := n.Frontend.Validate()
		for _, e := range lbconfig.FieldErrors(err) {
			r.path(p.child(split(e.Field)...), e.Problem, "")
		}
		r.covers(p, err)
	}
}
