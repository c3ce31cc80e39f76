package compose

import (
	"slices"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// readDomains reads x-ingress.domains.
func readDomains(r *report, p place, v *value) *lbconfig.Domains {
	var d lbconfig.Domains
	rules{closed: true, known: table{
		"path": {
			read: into(&d.Path, readText), previews: true,
			doc: "path at which the application lists its [customers' domains](../traffic/tls.md#customer-domains), " +
				"one per line; nginx hides it",
		},
		"check": {
			read: func(r *report, p place, v *value) { d.SkipCheck = !readBool(r, p, v) }, previews: true,
			doc: "order a certificate only once the name leads to the cluster; " +
				"turn this off if the hosts cannot reach their public address (default: true)",
		},
	}}.check(r, p, v)
	if v.kind == mapKind && v.get("path") == nil {
		r.path(p.child("path"), "missing", "the path at which the application lists the hostnames")
	}
	return &d
}

// checkDomains checks that one site of the main project can get all hostnames that no other site has.
func (b *builder) checkDomains(spec state.Spec) {
	var first, anyHost string
	for _, name := range b.serviceNames() {
		if in := spec.Services[name].Ingress; in != nil && slices.Contains(in.Hosts, lbconfig.AnyHost) {
			anyHost = name
		}
	}
	for _, name := range b.serviceNames() {
		in := spec.Services[name].Ingress
		at := place{"services", name, "x-ingress", "domains"}
		switch {
		case in == nil || in.Domains == nil:
			continue
		case first != "":
			b.path(at, first+" has this key too", "it on one service")
		case anyHost != "":
			b.path(at, anyHost+` has the host "_", so it would get the customers' requests`, "hostnames in its hosts")
		case in.TLS == "":
			b.path(at, "requires tls", "tls: auto")
		case spec.TLS == nil && in.TLS != lbconfig.TLSAuto:
			b.path(at, "no certificate source is configured", "x-supervisor.tls with an email")
		}
		first = name
	}
}
