package compose

import (
	"regexp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// This file checks how services call each other: x-ingress.internal and deploy.endpoint_mode.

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

var (
	nameLike = regexp.MustCompile(`[\w.-]+`)
	// hostVariable matches the start of a variable whose entire value may be a host name.
	hostVariable = regexp.MustCompile(`^\w*(HOST|ADDR|URL|UPSTREAM)\w*=$`)
	portSuffix   = regexp.MustCompile(`^:[0-9]`)
)

// callers maps a name to the sorted services that appear to connect to it: they depend on the
// service with that name, or use the name as a host name.
func (b *builder) callers(spec state.Spec) map[string][]string {
	all := map[string][]string{}
	for _, caller := range b.serviceNames() {
		s := spec.Services[caller]
		for _, d := range s.DependsOn {
			if !d.Completed {
				all[d.Service] = append(all[d.Service], caller)
			}
		}
		for _, text := range slices.Concat(s.Container.Environment, s.Container.Command) {
			for _, at := range nameLike.FindAllStringIndex(text, -1) {
				if name := text[at[0]:at[1]]; surroundsHost(text[:at[0]], text[at[1]:]) {
					all[name] = append(all[name], caller)
				}
			}
		}
	}
	return all
}

// surroundsHost reports whether a name between two texts is a host name: in a URL, before a port,
// or as the value of a variable such as DB_HOST.
func surroundsHost(before, after string) bool {
	if strings.HasSuffix(before, "//") || strings.HasSuffix(before, "@") {
		return after == "" || after[0] == ':' || after[0] == '/'
	}
	startsValue := before == "" || strings.HasSuffix(before, "=") || strings.HasSuffix(before, ",")
	return (startsValue && portSuffix.MatchString(after)) || (after == "" && hostVariable.MatchString(before))
}

// endpointMode checks deploy.endpoint_mode. Docker compose accepts any value, so an unknown
// one is only a warning.
func endpointMode(r *report, p place, v *value) {
	if !isScalar(r, p, v, "vip or dnsrr") {
		return
	}
	if mode := state.EndpointMode(v.text); mode != state.EndpointVIP && mode != state.EndpointDNSRR {
		noEffect("the modes are vip and dnsrr")(r, p, v)
	}
}

func readEndpointMode(config types.ServiceConfig) state.EndpointMode {
	if config.Deploy == nil {
		return ""
	}
	if mode := state.EndpointMode(config.Deploy.EndpointMode); mode == state.EndpointVIP || mode == state.EndpointDNSRR {
		return mode
	}
	return ""
}

// needsIngress reports whether a policy uses a metric that only nginx can measure. Without
// an ingress, in_flight counts connections.
func needsIngress(p autoscale.Policy) bool {
	p.Bands[autoscale.InFlight] = autoscale.Band{}
	return p.OfClients()
}
