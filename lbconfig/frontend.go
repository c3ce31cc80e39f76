package lbconfig

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// Frontend configures how nginx handles clients before it selects a site. It is
// part of x-supervisor.nginx in the compose file and, like Ingress, of the
// replicated state.
type Frontend struct {
	// TrustedProxies lists the networks (CIDR) of load balancers and CDNs in
	// front of nginx. Their headers for the client address, scheme and host are
	// trusted. The same headers from any other source are overwritten or
	// dropped.
	TrustedProxies []string `json:"trusted_proxies,omitempty"`
	// ProxyProtocol requires each connection to start with a PROXY protocol
	// header (version 1 or 2), which identifies the client.
	ProxyProtocol bool `json:"proxy_protocol,omitempty"`
	// MaxRequestHeaders is the maximum size in bytes of the request line or one
	// header. 0 means 64 KiB. All headers together may be eight times as large.
	MaxRequestHeaders int64 `json:"max_request_headers,omitzero"`
	// WorkerShutdownTimeout is how long requests, downloads and WebSockets may
	// continue after an nginx reload. 0 means an hour.
	WorkerShutdownTimeout time.Duration `json:"worker_shutdown_timeout,omitzero"`
}

// WithDefaults returns a copy with defaults for unset fields.
func (f Frontend) WithDefaults() Frontend {
	orDefault(&f.MaxRequestHeaders, DefaultMaxHeaders)
	orDefault(&f.WorkerShutdownTimeout, DefaultWorkerShutdownTimeout)
	return f
}

// Validate checks the Frontend in isolation. It returns nil or joined
// *FieldErrors.
func (f Frontend) Validate() error {
	var p problems
	f.validate(&p)
	return errors.Join(p.errs...)
}

func (f Frontend) validate(p *problems) {
	seen := map[netip.Prefix]bool{}
	for i, text := range f.TrustedProxies {
		at := index("trusted_proxies", i)
		network, err := parseNetwork(text)
		switch {
		case err != nil:
			p.add(at, "%q is not a network: expected an IP address or a CIDR such as \"10.0.0.0/8\"", text)
		case network.Bits() == 0:
			p.add(at, "%q would let any client spoof its address; list only your proxies' networks", text)
		case seen[network]:
			p.add(at, "%q is listed twice", text)
		}
		seen[network] = true
	}
	if f.ProxyProtocol && len(f.TrustedProxies) == 0 {
		p.add("proxy_protocol", "requires trusted_proxies, which lists the proxies allowed to report a client's address")
	}
	validateHeaders("max_request_headers", f.MaxRequestHeaders, p)
	within(p, "worker_shutdown_timeout", f.WorkerShutdownTimeout, time.Second, 7*24*time.Hour)
}

// validateHeaders rejects a limit outside the supported range of nginx buffer
// sizes.
func validateHeaders(field string, n int64, p *problems) {
	if n != 0 && (n < 4<<10 || n > 128<<10) {
		p.add(field, "%d is not between 4 KiB and 128 KiB", n)
	}
}

// parseNetwork accepts "10.0.0.0/8" and "10.0.0.1".
func parseNetwork(s string) (netip.Prefix, error) {
	if !strings.Contains(s, "/") {
		a, err := netip.ParseAddr(s)
		if err != nil {
			return netip.Prefix{}, err
		}
		return netip.PrefixFrom(a.WithZone(""), a.BitLen()), nil
	}
	n, err := netip.ParsePrefix(s)
	return n.Masked(), err
}

// networks returns the networks normalized and sorted. They must be valid.
func networks(all []string) []string {
	var out []string
	for _, text := range all {
		if n, err := parseNetwork(text); err == nil {
			out = append(out, n.String())
		}
	}
	slices.Sort(out)
	return out
}
