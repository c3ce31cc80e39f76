package lbconfig

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// AnyHost is the hostname that matches every name that no other site claims.
const AnyHost = "_"

var labelForm = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

func validateHosts(hosts []string, p *problems) {
	if len(hosts) == 0 {
		p.add("hosts", `no hostname: expected at least one, or "_" for any`)
	}
	seen := map[string]bool{}
	for i, h := range hosts {
		at := index("hosts", i)
		h := strings.ToLower(h)
		if seen[h] {
			p.add(at, "%q is listed twice", h)
		}
		seen[h] = true
		if h == AnyHost {
			continue
		}
		if err := hostname(strings.TrimPrefix(h, "*.")); err != nil {
			p.add(at, "%q: %v", h, err)
		}
	}
}

// hostname returns an error unless the lowercase name h is a valid RFC 1123
// hostname.
func hostname(h string) error {
	if len(h) > 253 {
		return errors.New("longer than 253 characters")
	}
	for label := range strings.SplitSeq(h, ".") {
		if len(label) > 63 {
			return errors.New("a label is longer than 63 characters")
		}
		if !labelForm.MatchString(label) {
			return errors.New(`not a hostname: expected labels of letters, digits and inner "-" joined by ".", optionally starting with "*."`)
		}
	}
	return nil
}

var (
	methodForm = regexp.MustCompile(`^[A-Z][A-Z-]{0,31}$`)
	headerForm = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_-]{0,63}$`)
)

func (c CORS) validate(p *problems) {
	if len(c.Origins) == 0 {
		p.add("cors.origins", "no origin: expected at least one, or \"*\" for any")
	}
	seen := map[string]bool{}
	for i, o := range c.Origins {
		at := index("cors.origins", i)
		if seen[strings.ToLower(o)] {
			p.add(at, "%q is listed twice", o)
		}
		seen[strings.ToLower(o)] = true
		if o == "*" {
			c.validateAny(at, p)
			continue
		}
		if err := origin(strings.ToLower(o)); err != nil {
			p.add(at, "%q: %v", o, err)
		}
	}
	for i, m := range c.Methods {
		if !methodForm.MatchString(m) {
			p.add(index("cors.methods", i), `%q is not an uppercase method, such as "GET"`, m)
		}
	}
	for i, h := range c.Headers {
		if !headerForm.MatchString(h) {
			p.add(index("cors.headers", i), "%q is not a valid header name", h)
		}
	}
	// Browsers cache a preflight response for at most a day.
	within(p, "cors.max_age", c.MaxAge, time.Second, 24*time.Hour)
}

func (c CORS) validateAny(at string, p *problems) {
	if len(c.Origins) > 1 {
		p.add(at, `"*" matches all origins and cannot be combined with others`)
	}
	if c.Credentials {
		p.add("cors.credentials", `cannot be combined with the origin "*", because browsers reject that; list the origins`)
	}
}

// origin returns an error unless the lowercase text o is a scheme, a host and
// an optional port, as browsers send it.
func origin(o string) error {
	want := errors.New("not an origin: expected https://HOST or https://HOST:PORT (or http) without a path")
	rest, secure := strings.CutPrefix(o, "https://")
	if !secure {
		var plain bool
		if rest, plain = strings.CutPrefix(o, "http://"); !plain {
			return want
		}
	}
	host, port, hasPort := strings.Cut(rest, ":")
	if hasPort {
		n, err := strconv.ParseUint(port, 10, 16)
		if err != nil || n == 0 || port != strconv.FormatUint(n, 10) {
			return want
		}
	}
	if hostname(host) != nil {
		return want
	}
	return nil
}

func (i Ingress) validateProtocol(p *problems) {
	switch i.Protocol {
	case "":
		return
	case ProtocolFastCGI, ProtocolUWSGI:
		i.validateCGI(p)
		return
	case ProtocolGRPC:
	default:
		p.add("protocol", "%q is not %s, %s or %s; omit it for HTTP and WebSocket", i.Protocol, ProtocolGRPC, ProtocolFastCGI, ProtocolUWSGI)
		return
	}
	for field, set := range map[string]bool{"static": len(i.Static) > 0, "retry": i.Retry != "", "timeouts.websocket": i.Timeouts.WebSocket != 0, "strip_prefix": i.StripPrefix, "buffer_responses": i.BufferResponses} {
		if set {
			p.add(field, "cannot be combined with protocol: grpc")
		}
	}
	if i.TLS == "" && len(i.Paths) == 0 && !i.IsOnlyInternal() {
		p.add("protocol", "grpc requires tls: nginx serves HTTP/2 only over TLS")
	}
}

var staticForm = formUpTo(512, `^/[A-Za-z0-9._~/@:+,-]*$`)

func (i Ingress) validateStatic(p *problems) {
	seen := map[string]bool{}
	for n, s := range i.Static {
		at := index("static", n)
		key := strings.TrimSuffix(s.Path, "/")
		switch {
		case !staticForm.MatchString(s.Path):
			p.add(at+".path", "%q is not a path prefix: expected \"/\" and letters, digits and any of ._~/@:+,-", s.Path)
		case strings.Contains(s.Path, "//") || hasDotSegment(s.Path):
			// nginx matches against the normalized path, so this would never
			// match.
			p.add(at+".path", "%q can never match: it has an empty, \".\" or \"..\" segment", s.Path)
		case seen[key]:
			p.add(at+".path", "%q is listed twice", s.Path)
		}
		seen[key] = true
		if s.MaxAge < time.Second || s.MaxAge > 365*24*time.Hour {
			p.add(at+".max_age", "%v is not between 1s and 8760h", s.MaxAge)
		}
	}
}

func hasDotSegment(path string) bool {
	for segment := range strings.SplitSeq(path, "/") {
		if segment == "." || segment == ".." {
			return true
		}
	}
	return false
}
