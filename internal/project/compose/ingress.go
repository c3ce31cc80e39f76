package compose

import (
	"fmt"
	"maps"
	"net"
	"regexp"
	"slices"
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
	drain    time.Duration
	internal bool
}

// readIngress reads x-ingress, which needs port, and hosts or internal.
func readIngress(r *report, p place, v *value, own ownFiles) *ingress {
	before := len(r.errs)
	var in ingress
	known := in.routingKeys()
	maps.Copy(known, in.balancingKeys())
	maps.Copy(known, in.contentKeys(own))
	rules{closed: true, known: known}.check(r, p, v)
	checkAudience(r, p, v, in.internal)
	if v.kind == mapKind && v.get("port") == nil {
		r.path(p.child("port"), "missing", "the container's port")
	}
	if in.internal {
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
		rules{closed: true, known: table{
			"cookie": {
				read: into(cookie, readText), previews: true,
				doc: "the application's session cookie, or any name; nginx then binds each client to an instance",
			},
		}}.check(r, p, v)
		if v.kind == mapKind && v.get("cookie") == nil {
			r.path(p.child("cookie"), "missing", "the name of a cookie")
		}
	}
}

func readRateLimit(at **lbconfig.RateLimit) shape {
	return func(r *report, p place, v *value) {
		limit := &lbconfig.RateLimit{}
		rules{closed: true, known: table{
			"rate": {read: into(&limit.PerSecond, readRate), previews: true, doc: "maximum request rate per client address"},
			"burst": {
				read: func(r *report, p place, v *value) { limit.Burst = int(readInt(r, p, v, 0, 1_000_000)) }, previews: true,
				doc: "requests above the rate that are still accepted",
			},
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
		rules{closed: true, known: table{
			"origins":     {read: into(&cors.Origins, readStrings), previews: true, doc: "allowed origins; `\"*\"` allows all"},
			"methods":     {read: into(&cors.Methods, readStrings), previews: true, doc: "allowed methods"},
			"headers":     {read: into(&cors.Headers, readStrings), previews: true, doc: "allowed request headers"},
			"credentials": {read: into(&cors.Credentials, readBool), previews: true, doc: "whether requests may include cookies"},
			"max_age": {
				read: into(&cors.MaxAge, readDuration), previews: true,
				doc: "how long browsers may cache preflight responses",
			},
		}}.check(r, p, v)
		if v.kind == mapKind && v.get("origins") == nil {
			r.path(p.child("origins"), "missing", `a list of origins, or "*"`)
		}
		*at = cors
	}
}

func readTimeouts(t *lbconfig.Timeouts) shape {
	usual := lbconfig.Ingress{}.WithDefaults()
	return rules{closed: true, known: table{
		"connect": {
			read: into(&t.Connect, readDuration), previews: true,
			doc: fmt.Sprintf("timeout for connecting to an instance (default %s)", usual.Timeouts.Connect),
		},
		"read": {
			read: into(&t.Read, readDuration), previews: true,
			doc: fmt.Sprintf("timeout between reads of a response (default %s, or 1h for calls)", usual.Timeouts.Read),
		},
		"send": {
			read: into(&t.Send, readDuration), previews: true,
			doc: fmt.Sprintf("timeout between writes of a request (default %s, or 1h for calls)", usual.Timeouts.Send),
		},
		"websocket": {
			read: into(&t.WebSocket, readDuration), previews: true,
			doc: "WebSocket idle timeout (default: `read`)",
		},
		"queue": {
			read: into(&t.Queue, readQueueTimeout), previews: true,
			doc: "how long a request may wait in nginx during an overload, or `off` (default: `read`)",
		},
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
		rules{closed: true, known: table{
			"path":    {read: into(&s.Path, readText), previews: true, doc: "path whose responses clients may cache"},
			"max_age": {read: into(&s.MaxAge, readDuration), previews: true, doc: "how long clients may cache the responses"},
			"ignore_cookies": {
				read: into(&s.IgnoreCookies, readBool), previews: true,
				doc: "also cache responses to requests with cookies; use only if they are the same for all users. Not allowed with the path `/`",
			},
		}}.check(r, p, v)
		for _, name := range []string{"path", "max_age"} {
			if v.kind == mapKind && v.get(name) == nil {
				r.path(p.child(name), "missing", "both path and max_age")
			}
		}
		*at = append(*at, s)
	})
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

// checkCache rejects a cache that would serve one user's pages to others.
func (b *builder) checkCache(p place, s state.Service) {
	for n, rule := range s.Ingress.Static {
		if rule.Path == "/" && rule.IgnoreCookies {
			b.path(p.child("static", index(n), "ignore_cookies"), "with the path /, one user's pages would be served to others",
				"no ignore_cookies, or only paths that are the same for all users, such as /assets/")
		}
	}
}

// checkNginxPorts rejects a published port on which nginx listens.
func (b *builder) checkNginxPorts(spec state.Spec) {
	served := false
	for _, s := range spec.Services {
		served = served || s.IsPublic()
	}
	listens := slices.Concat(spec.Nginx.Listen, spec.Nginx.ListenTLS)
	if len(spec.Nginx.Listen) == 0 {
		listens = append(listens, "80")
	}
	for _, name := range b.serviceNames() {
		for _, port := range spec.Services[name].Container.Ports {
			if served && port.Protocol != "udp" && slices.ContainsFunc(listens, func(l string) bool { return listensOn(l, port.HostIP, port.Published) }) {
				b.path(b.portPath(place{"services", name, "ports"}, port), "nginx listens on port "+port.Published+" for x-ingress",
					"another host port, or other ports in x-supervisor.nginx.listen")
			}
		}
	}
}

// listensOn reports whether an entry of x-supervisor.nginx.listen takes a port on an address, which is "" for all.
func listensOn(listen, ip, port string) bool {
	if _, err := strconv.Atoi(listen); err == nil {
		listen = ":" + listen
	}
	host, own, err := net.SplitHostPort(listen)
	isAll := func(address string) bool { return slices.Contains([]string{"", "*", "0.0.0.0", "::"}, address) }
	return err == nil && own == port && (isAll(host) || isAll(ip) || host == ip)
}

func readFastCGI(f *lbconfig.FastCGI) shape {
	return rules{closed: true, known: table{
		"root": {
			read: into(&f.Root, readText), previews: true,
			doc: "document root inside the container (default `/var/www/html`)",
		},
		"index": {
			read: into(&f.Index, readText), previews: true,
			doc: "front controller, relative to `root` (default `index.php`)",
		},
		"scripts": {
			read: into(&f.Scripts, readStrings), previews: true,
			doc: "other scripts that clients may run, such as `/cron.php`, `/*.php` or `/wp-admin/` (default: none)",
		},
	}}.check
}

// fpmImage matches image names such as php:8-fpm and wordpress:fpm-alpine.
var fpmImage = regexp.MustCompile(`\bfpm\b`)

// fpmPort is the default port of php-fpm.
const fpmPort = 9000

// adviseProtocol rejects settings with which nginx would send HTTP requests to php-fpm, or let
// clients run any script.
func (b *builder) adviseProtocol(p place, s state.Service) {
	in := s.Ingress
	if in == nil {
		return
	}
	if slices.Contains(in.FastCGI.Scripts, "/") {
		b.path(p.child("fastcgi", "scripts"), `"/" would let clients run every PHP file below root, including uploaded files`,
			`"/*.php", and the directories that hold only code, such as /wp-admin/`)
	}
	if in.Port == fpmPort && fpmImage.MatchString(s.Container.Image) && !b.setsIngressKey(s.Name, "protocol") {
		b.path(p.child("port"), "php-fpm does not speak HTTP, so every request would fail", "protocol: fastcgi, or protocol: http if a web server has this port")
	}
}
