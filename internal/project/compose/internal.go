package compose

import (
	"slices"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// This file checks x-ingress.internal.

// visitorKeys returns the keys of x-ingress that apply only to the requests for its hosts.
func visitorKeys() []string {
	return []string{
		"allow", "basic_auth", "buffer_responses", "canonical_host", "cors", "domains", "error_pages", "files", "hsts",
		"maintenance", "max_body", "nginx", "paths", "rate_limit", "request_headers", "response_headers", "static",
		"strip_prefix", "tls",
	}
}

// checkAudience rejects an x-ingress that serves no requests, and the keys that would apply to none.
func checkAudience(r *report, p place, v *value, internal bool) {
	if v.kind != mapKind || v.get("hosts") != nil || r.isBad(p.child("internal")) {
		return
	}
	if !internal {
		r.path(p.child("hosts"), "missing", `a list of server names, "_" for any, or internal: true`)
		return
	}
	const problem, want = "applies only to the requests for hosts, not to internal calls", "hosts too, or no such key"
	for _, name := range v.names {
		if slices.Contains(visitorKeys(), name) && !r.isBad(p.child(name)) {
			r.path(p.child(name), problem, want)
		}
	}
	if v.get("timeouts").get("queue") != nil {
		r.path(p.child("timeouts", "queue"), problem, want)
	}
}

// checkInternal rejects an internal service whose names resolve to its instances, so that calls would bypass nginx.
func (b *builder) checkInternal(spec state.Spec) {
	for _, name := range b.serviceNames() {
		s := spec.Services[name]
		if !s.IsInternal() || s.Once() || s.SidecarOf() != "" || plan.Balanced(spec, name) {
			continue
		}
		b.path(place{"services", name, "x-ingress", "internal"}, "calls reach nginx through a stable address, which this service lacks",
			"a compose network, and none of endpoint_mode: dnsrr, a fixed IP address, or a hostname that is one of the service's names")
	}
}
