package lbconfig

import (
	"cmp"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// StatusRange is an inclusive range of HTTP status codes.
type StatusRange struct{ From, To int }

// ParseStatus parses Health.Status, such as "200-399" or "200,204". Empty text
// means "200-399".
func ParseStatus(text string) (ranges []StatusRange, ok bool) {
	for part := range strings.SplitSeq(cmp.Or(text, "200-399"), ",") {
		low, high, isRange := strings.Cut(strings.TrimSpace(part), "-")
		if !isRange {
			high = low
		}
		from, err := strconv.Atoi(low)
		to, err2 := strconv.Atoi(high)
		if err != nil || err2 != nil || from < 100 || to > 599 || from > to {
			return nil, false
		}
		ranges = append(ranges, StatusRange{from, to})
	}
	return ranges, true
}

// CheckHost returns the Host header for the health checks of a service, or "" if no name is known. An internal
// site without an exact hostname gets the service's name, as its callers send it.
func (i Ingress) CheckHost(service string) string {
	if i.Internal == nil {
		return i.HealthHost()
	}
	return cmp.Or(i.HealthHost(), service)
}

// HealthHost returns Health.Host or the site's first exact hostname, or "" if there is neither.
func (i Ingress) HealthHost() string {
	if i.Health.Host != "" {
		return i.Health.Host
	}
	for _, h := range i.Hosts {
		if h != AnyHost && !strings.HasPrefix(h, "*.") {
			return h
		}
	}
	return ""
}

// HealthType returns Health.Type or its default, which may also be
// ProtocolFastCGI or ProtocolUWSGI.
func (i Ingress) HealthType() string {
	if i.Health.Type == "" && i.IsGateway() && i.checksOwnPort() {
		return i.Protocol
	}
	if i.Health.Type == "" && i.Health.Path != "" {
		return HealthHTTP
	}
	return cmp.Or(i.Health.Type, HealthTCP)
}

var (
	healthPathForm    = formUpTo(1000, `^/[!-~]*$`)
	healthHostForm    = regexp.MustCompile(`^[a-z0-9.-]{1,253}(:[0-9]{1,5})?$`)
	healthValueForm   = formUpTo(1000, `^[ -~]*$`)
	healthServiceForm = formUpTo(200, `^[A-Za-z0-9_./-]*$`)
)

func (i Ingress) validateHealth(p *problems) {
	h := i.Health
	types := []string{HealthHTTP, HealthTCP, HealthGRPC}
	if h.Type != "" && !slices.Contains(types, h.Type) {
		p.add("health.type", "%q is not one of %s", h.Type, strings.Join(types, ", "))
	}
	if h.Port < 0 || h.Port > 65535 {
		p.add("health.port", "%d is not a port: expected a container port from 1 to 65535", h.Port)
	}
	i.validateHealthHTTP(p)
	if h.Service != "" && (i.HealthType() != HealthGRPC || !healthServiceForm.MatchString(h.Service)) {
		p.add("health.service", "%q: expected the name of a gRPC service, and type grpc", h.Service)
	}
	within(p, "health.every", h.Every, 100*time.Millisecond, 24*time.Hour)
	within(p, "health.timeout", h.Timeout, 10*time.Millisecond, 10*time.Minute)
	for _, n := range []struct {
		field string
		times int
	}{{"health.fall", h.Fall}, {"health.rise", h.Rise}} {
		if n.times < 0 || n.times > 100 {
			p.add(n.field, "%d is not a number of checks from 1 to 100", n.times)
		}
	}
}

func (i Ingress) validateHealthHTTP(p *problems) {
	h := i.Health
	if h.Path != "" && !healthPathForm.MatchString(h.Path) {
		p.add("health.path", "%q is not a path: expected \"/\" and visible ASCII characters", h.Path)
	}
	if h.Method != "" && !methodForm.MatchString(h.Method) {
		p.add("health.method", `%q is not an uppercase method, such as "HEAD"`, h.Method)
	}
	if _, isIP := netip.ParseAddrPort(h.Host); h.Host != "" && isIP != nil && !healthHostForm.MatchString(strings.ToLower(h.Host)) {
		p.add("health.host", "%q is not a hostname", h.Host)
	}
	for name, value := range h.Headers {
		if !headerForm.MatchString(name) || !healthValueForm.MatchString(value) || strings.EqualFold(name, "Host") {
			p.add("health.headers", "%q: expected the name of a header other than Host, with a value of visible ASCII characters", name)
		}
	}
	if _, ok := ParseStatus(h.Status); !ok {
		p.add("health.status", "%q: expected statuses such as \"200-399\" or \"200,204\"", h.Status)
	}
	if len(h.Body) > 1000 {
		p.add("health.body", "%d characters; at most 1000", len(h.Body))
	}
	hasHTTPKeys := h.Method != "" || h.Host != "" || len(h.Headers) > 0 || h.Status != "" || h.Body != "" || h.Path != ""
	if hasHTTPKeys && !slices.Contains([]string{HealthHTTP, ProtocolFastCGI, ProtocolUWSGI}, i.HealthType()) {
		p.add("health.type", "%s checks have no path, method, host, headers, status or body", i.HealthType())
	}
}
