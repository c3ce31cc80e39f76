package compose

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// ingress is the parsed x-ingress: the load balancer settings and the drain
// timeout.
type ingress struct {
	lbconfig.Ingress
	// drain is 0 if the file does not set it.
	drain time.Duration
}

// readIngress reads x-ingress:
//
//	hosts: [api.example.com]
//	internal: true        # for calls by name
//	port: 4000
//	health: {path: /health, every: 30s, …}
//	balance: least_conn
//	sticky: {cookie: session}
//	rate_limit: {rate: 10r/s, burst: 20}
//	cors: {origins: [https://app.example.com], methods: [GET], headers: [X-Id], credentials: true, max_age: 1h}
//	max_body: 10m
//	max_response_headers: 64k
//	retry: idempotent
//	timeouts: {connect: 2s, read: 60s, send: 60s, websocket: 1h, queue: 10s}
//	static: [{path: /assets/, max_age: 1h, ignore_cookies: true}]
//	slow_start: 30s
//	idle_ignore: {paths: [/robots.txt], user_agents: [UptimeRobot]}
//	drain: 10s
//	tls: auto
//	hsts: 8760h
//	domains: {path: /internal/domains, check: true}
//	paths: [/api]         # on hosts shared with another service
//	strip_prefix: true
//	canonical_host: example.com
//	allow: [10.0.0.0/8]
//	basic_auth: ./users
//	request_headers: {X-Tenant: acme}
//	response_headers: {X-Robots-Tag: noindex, X-Powered-By: ""}
//	protocol: grpc        # fastcgi, uwsgi
//	fastcgi: {root: /var/www/html, index: index.php, scripts: [/wp-admin/]}
//	buffer_responses: true
//	nginx: ./shop.conf    # directives for the server block
//	error_pages: {"502": ./502.html}
//	maintenance: {page: ./closed.html, on: true}
//	files: [{path: /static/, dir: ./public, max_age: 1h, fallback: index.html}]
//
// It needs port, and hosts or internal.
func readIngress(r *report, p place, v *value, own ownFiles) *ingress {
	before := len(r.errs)
	var in ingress
	var internal bool
	rules{closed: true, known: map[string]shape{
		"hosts":      into(&in.Hosts, readStrings),
		"internal":   into(&internal, readBool),
		"port":       into(&in.Port, readPort),
		"health":     readHealth(&in.Health),
		"balance":    into(&in.Balance, readBalance),
		"sticky":     readSticky(&in.StickyCookie),
		"rate_limit": readRateLimit(&in.RateLimit),
		"cors":       readCORS(&in.CORS),
		"max_body":   into(&in.MaxBody, readMaxBody),
		"retry":      into(&in.Retry, readRetry),
		"timeouts":   readTimeouts(&in.Timeouts),
		"static":     readStatic(&in.Static),
		"slow_start": into(&in.SlowStart, readDuration),
		"zone_limit": func(r *report, p place, v *value) {
			in.ZoneLimit = new(int(readInt(r, p, v, 0, lbconfig.MaxZoneLimit)))
		},
		"drain":      into(&in.drain, readDuration),
		"tls":        into(&in.TLS, readMode),
		"hsts":       readHSTS(&in.HSTS),
		"allow":      into(&in.Allow, readStrings),
		"paths":      into(&in.Part.Paths, readStrings),
		"basic_auth": own.users(&in.Access),

		"protocol":    into(&in.Protocol, readProtocol),
		"fastcgi":     readFastCGI(&in.FastCGI),
		"nginx":       own.decodedText(&in.Directives),
		"error_pages": own.pages(&in.ErrorPages),
		"maintenance": rules{closed: true, known: map[string]shape{
			"page": own.text(&in.Maintenance.Page),
			"on":   into(&in.Maintenance.On, readBool),
		}}.check,
		"files": own.directories(&in.Own.Files),

		"domains":          into(&in.Domains, readDomains),
		"idle_ignore":      readIdleIgnore(&in.Ingress),
		"strip_prefix":     into(&in.StripPrefix, readBool),
		"canonical_host":   into(&in.Canonical, readText),
		"request_headers":  readHeaders(&in.RequestHeaders),
		"response_headers": readHeaders(&in.ResponseHeaders),
		"buffer_responses": readBuffering(&in.Ingress),

		"max_response_headers": into(&in.MaxResponseHeaders, readSize),
	}}.check(r, p, v)
	checkAudience(r, p, v, internal)
	if v.kind == mapKind && v.get("port") == nil {
		r.path(p.child("port"), "missing", "the container's port")
	}
	if internal {
		in.Internal = &lbconfig.Internal{Read: in.Timeouts.Read, Send: in.Timeouts.Send}
	}
	if len(r.errs) > before {
		return nil
	}
	in.Ingress = in.WithDefaults()
	if !r.ingress(p, in.Validate()) {
		return nil
	}
	return &in
}

// readBuffering reads buffer_responses, whose default is neither true nor false.
func readBuffering(in *lbconfig.Ingress) shape {
	return func(r *report, p place, v *value) {
		in.BufferResponses = readBool(r, p, v)
		in.StreamResponses = !in.BufferResponses
	}
}

func readPort(r *report, p place, v *value) int { return int(readInt(r, p, v, 1, 65535)) }

func readText(r *report, p place, v *value) string {
	str(r, p, v)
	return v.text
}

func readStrings(r *report, p place, v *value) []string {
	var out []string
	each(func(r *report, p place, v *value) { out = append(out, readText(r, p, v)) })(r, p, v)
	if v.kind == listKind && len(out) == 0 {
		r.at(p, v, "found an empty list", "at least one item")
	}
	return out
}

func readBalance(r *report, p place, v *value) string {
	oneOf(lbconfig.BalanceLeastConn, lbconfig.BalanceRoundRobin, lbconfig.BalanceIPHash, lbconfig.BalanceRandom)(r, p, v)
	return v.text
}

func readRetry(r *report, p place, v *value) string {
	oneOf(lbconfig.RetryIdempotent)(r, p, v)
	return v.text
}

func readSticky(cookie *string) shape {
	return func(r *report, p place, v *value) {
		rules{closed: true, known: map[string]shape{"cookie": into(cookie, readText)}}.check(r, p, v)
		if v.kind == mapKind && v.get("cookie") == nil {
			r.path(p.child("cookie"), "missing", "the name of a cookie")
		}
	}
}

func readRateLimit(at **lbconfig.RateLimit) shape {
	return func(r *report, p place, v *value) {
		limit := &lbconfig.RateLimit{}
		rules{closed: true, known: map[string]shape{
			"rate":  into(&limit.PerSecond, readRate),
			"burst": func(r *report, p place, v *value) { limit.Burst = int(readInt(r, p, v, 0, 1_000_000)) },
		}}.check(r, p, v)
		if v.kind == mapKind && v.get("rate") == nil {
			r.path(p.child("rate"), "missing", wantRate)
		}
		*at = limit
	}
}

const wantRate = "a rate such as 10r/s or 600r/m"

var ratePattern = regexp.MustCompile(`^([0-9]{1,7})r/([sm])$`)

// readRate parses a rate in nginx's syntax and returns requests per second.
func readRate(r *report, p place, v *value) float64 {
	if v.kind != scalarKind {
		r.wrongKind(p, v, wantRate)
		return 0
	}
	m := ratePattern.FindStringSubmatch(compact(v.text))
	if m == nil || strings.Trim(m[1], "0") == "" {
		r.at(p, v, v.written(), wantRate)
		return 0
	}
	n, err := strconv.Atoi(m[1])
	if err != nil || n > 1_000_000 {
		r.at(p, v, v.written(), wantRate)
		return 0
	}
	if m[2] == "m" {
		return float64(n) / 60
	}
	return float64(n)
}

func readCORS(at **lbconfig.CORS) shape {
	return func(r *report, p place, v *value) {
		cors := &lbconfig.CORS{}
		rules{closed: true, known: map[string]shape{
			"origins":     into(&cors.Origins, readStrings),
			"methods":     into(&cors.Methods, readStrings),
			"headers":     into(&cors.Headers, readStrings),
			"credentials": into(&cors.Credentials, readBool),
			"max_age":     into(&cors.MaxAge, readDuration),
		}}.check(r, p, v)
		if v.kind == mapKind && v.get("origins") == nil {
			r.path(p.child("origins"), "missing", `a list of origins, or "*"`)
		}
		*at = cors
	}
}

func readTimeouts(t *lbconfig.Timeouts) shape {
	return rules{closed: true, known: map[string]shape{
		"connect": into(&t.Connect, readDuration),
		"read":    into(&t.Read, readDuration),
		"send":    into(&t.Send, readDuration),

		"websocket": into(&t.WebSocket, readDuration),
		"queue":     into(&t.Queue, readQueueTimeout),
	}}.check
}

// readQueueTimeout rejects 0, which could mean no wait as well as no queue.
func readQueueTimeout(r *report, p place, v *value) time.Duration {
	const want = "a duration such as 10s, or off"
	if !isScalar(r, p, v, want) {
		return 0
	}
	// Tools that use YAML 1.1 rewrite off as false.
	if strings.EqualFold(v.text, "off") || strings.EqualFold(v.text, "false") {
		return lbconfig.QueueOff
	}
	d, err := parseDuration(v.text)
	if err != nil || d <= 0 {
		r.at(p, v, v.written(), want)
		return 0
	}
	return d
}

func readProtocol(r *report, p place, v *value) string {
	const byDefault = "http"
	oneOf(byDefault, lbconfig.ProtocolGRPC, lbconfig.ProtocolFastCGI, lbconfig.ProtocolUWSGI)(r, p, v)
	if v.text == byDefault {
		return ""
	}
	return v.text
}

func readStatic(at *[]lbconfig.Static) shape {
	return each(func(r *report, p place, v *value) {
		var s lbconfig.Static
		rules{closed: true, known: map[string]shape{
			"path":    into(&s.Path, readText),
			"max_age": into(&s.MaxAge, readDuration),

			"ignore_cookies": into(&s.IgnoreCookies, readBool),
		}}.check(r, p, v)
		for _, name := range []string{"path", "max_age"} {
			if v.kind == mapKind && v.get(name) == nil {
				r.path(p.child(name), "missing", "both path and max_age")
			}
		}
		*at = append(*at, s)
	})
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
	return rules{closed: true, known: map[string]shape{
		"type":    into(&h.Type, readHealthType),
		"port":    into(&h.Port, readPort),
		"path":    into(&h.Path, readText),
		"method":  into(&h.Method, readText),
		"host":    into(&h.Host, readText),
		"headers": readHealthHeaders(&h.Headers),
		"status":  into(&h.Status, readScalar),
		"body":    into(&h.Body, readText),
		"service": into(&h.Service, readText),
		"every":   into(&h.Every, readDuration),
		"timeout": into(&h.Timeout, readDuration),

		"fall":          func(r *report, p place, v *value) { h.Fall = int(readInt(r, p, v, 1, 100)) },
		"rise":          func(r *report, p place, v *value) { h.Rise = int(readInt(r, p, v, 1, 100)) },
		"ignore_errors": into(&h.IgnoreErrors, readBool),
	}}.check
}

func readHealthType(r *report, p place, v *value) string {
	oneOf(lbconfig.HealthHTTP, lbconfig.HealthTCP, lbconfig.HealthGRPC)(r, p, v)
	return v.text
}

// readScalar reads a string, and also accepts a number such as 200.
func readScalar(r *report, p place, v *value) string {
	isScalar(r, p, v, "statuses such as 200-399")
	return v.text
}

// readHeaders reads a mapping of headers. An empty value removes the header.
func readHeaders(at *map[string]string) shape {
	return func(r *report, p place, v *value) {
		if v.kind != mapKind {
			r.wrongKind(p, v, "a mapping of names to values; an empty value removes a header")
			return
		}
		*at = map[string]string{}
		for _, name := range v.names {
			anyStr(r, p.child(name), v.fields[name])
			(*at)[name] = v.fields[name].text
		}
	}
}

func readHealthHeaders(at *map[string]string) shape {
	return func(r *report, p place, v *value) {
		if v.kind != mapKind {
			r.wrongKind(p, v, "a mapping of names to values")
			return
		}
		*at = map[string]string{}
		for _, name := range v.names {
			(*at)[name] = readText(r, p.child(name), v.fields[name])
		}
	}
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
	return func(r *report, p place, v *value) {
		before := len(r.errs)
		rules{closed: true, known: map[string]shape{
			"container":  into(&n.Container, readContainerName),
			"listen":     readListen(&n.Listen),
			"listen_tls": readListen(&n.ListenTLS),

			"trusted_proxies":     into(&n.TrustedProxies, readStrings),
			"proxy_protocol":      into(&n.ProxyProtocol, readBool),
			"max_request_headers": into(&n.MaxRequestHeaders, readSize),

			"worker_shutdown_timeout": into(&n.WorkerShutdownTimeout, readDuration),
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
