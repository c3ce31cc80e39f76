package health

import (
	"cmp"
	"net"
	"net/textproto"
	"slices"
	"strconv"
	"time"

	"github.com/supervisord/supervisord/internal/observe/probe"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// DefaultTimeout is the timeout for a check if the service sets none.
const DefaultTimeout = 5 * time.Second

// CheckOf returns the health check for an instance, at its published address or
// its container IP. It returns false if there is nothing to check.
func CheckOf(s state.Service, address, ip string) (probe.Check, bool) {
	switch {
	case s.Ingress != nil && address != "":
		return ingressCheck(s, address, ip), true
	case s.Database != nil && ip != "":
		return probe.Check{
			Kind:    probe.Kind(s.Database.Engine),
			Address: net.JoinHostPort(ip, strconv.Itoa(s.Database.Port)),
			Timeout: DefaultTimeout,
		}, true
	}
	return probe.Check{}, false
}

func ingressCheck(s state.Service, address, ip string) probe.Check {
	in := *s.Ingress
	h := in.Health
	if h.Port != 0 && h.Port != in.Port && ip != "" {
		// Only the ingress port is published.
		address = net.JoinHostPort(ip, strconv.Itoa(h.Port))
	}
	ranges, _ := lbconfig.ParseStatus(passingStatuses(in)) // already validated
	return probe.Check{
		Kind: probe.Kind(in.HealthType()), Address: address, Timeout: cmp.Or(h.Timeout, DefaultTimeout),
		Path: h.Path, Service: h.Service, Script: scriptOf(in),
		Request: probe.Request{Method: h.Method, Host: in.CheckHost(s.LocalName()), Headers: headersOf(in)},
		Pass: probe.Pass{Body: h.Body, Status: func(status int) bool {
			return slices.ContainsFunc(ranges, func(r lbconfig.StatusRange) bool { return r.From <= status && status <= r.To })
		}},
	}
}

// headersOf returns the headers of a site's health check. Clients of a site with TLS use
// HTTPS, and an application may redirect requests that do not appear to.
func headersOf(in lbconfig.Ingress) map[string]string {
	const proto = "X-Forwarded-Proto"
	if in.TLS == "" {
		return in.Health.Headers
	}
	headers := map[string]string{proto: "https"}
	for name, value := range in.Health.Headers {
		headers[textproto.CanonicalMIMEHeaderKey(name)] = value
	}
	return headers
}
