package compose

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

const wantDNSMethod = "exec, rfc2136, cloudflare or route53"

// readPublicAddress reads x-supervisor.public_address:
//
//	names: [example.com, www.example.com]
//	ttl: 60s
//	cloudflare: {zone: example.com, token_file: /etc/supervisord/cloudflare}
//	hosts: [h1, h2]
//
// With exec instead of a DNS provider, there are no names and no ttl.
func readPublicAddress(r *report, p place, v *value) *state.PublicAddress {
	if v == nil {
		return nil
	}
	a := &state.PublicAddress{}
	known := dnsMethods(&a.Exec, &a.DNSProvider, dnsDocs{
		exec:    "program that moves a floating IP to a host, instead of DNS records",
		server:  "DNS server that accepts dynamic updates and zone transfers",
		keyFile: "file with the TSIG key",
	})
	maps.Copy(known, table{
		"hosts": {read: into(&a.Hosts, readStrings), doc: "hosts that may get the address (default: all)"},
		"ttl":   {read: into(&a.TTL, readDuration), doc: "TTL of new records (default: 1m)"},
		"names": {
			doc: "domains whose A and AAAA records list the healthy hosts",
			read: each(func(r *report, p place, v *value) {
				if strings.HasPrefix(v.text, "*.") {
					r.at(p, v, v.written()+" is a wildcard", "a plain name, with a wildcard CNAME record that points to it")
					return
				}
				a.Names = append(a.Names, readZone(r, p, v))
			}),
		},
	})
	rules{closed: true, known: known}.check(r, p, v)
	if v.kind != mapKind || !hasOneDNSMethod(r, p, v) {
		return a
	}
	if v.get("exec") != nil {
		for _, name := range []string{"names", "ttl"} {
			if v.get(name) != nil {
				r.path(p.child(name), "applies only to DNS records", "no "+name+" with exec")
			}
		}
		return a
	}
	if v.get("ttl") == nil {
		a.TTL = time.Minute
	}
	checkRecords(r, p, v, a)
	slices.Sort(a.Names)
	a.Names = slices.Compact(a.Names)
	return a
}

// checkRecords checks the names and the TTL against the provider.
func checkRecords(r *report, p place, v *value, a *state.PublicAddress) {
	if names := v.get("names"); names == nil || (names.kind == listKind && len(names.items) == 0) {
		r.path(p.child("names"), "missing", "the domains that should point to the hosts")
	}
	if zone := a.Zone(); zone != "" {
		for _, name := range a.Names {
			if name != "" && name != zone && !strings.HasSuffix(name, "."+zone) {
				r.path(p.child("names"), quote(name)+" is not in the zone", "names in "+zone)
			}
		}
	}
	least := time.Second
	want := "whole seconds from 1s to 1h"
	if a.Cloudflare != nil {
		least = 30 * time.Second
		want = "whole seconds from 30s to 1h"
	}
	if !r.isBad(p.child("ttl")) && (a.TTL < least || a.TTL > time.Hour || a.TTL%time.Second != 0) {
		r.path(p.child("ttl"), a.TTL.String()+" is out of range", want)
	}
}

// dnsDocs holds the descriptions that differ between the uses of dnsMethods.
type dnsDocs struct{ exec, server, keyFile string }

// dnsMethods returns the rows of the keys that select a program or a DNS provider.
func dnsMethods(exec *[]string, provider *state.DNSProvider, docs dnsDocs) table {
	return table{
		"exec":    {read: readCommand(exec), doc: docs.exec},
		"rfc2136": {read: readRFC2136(&provider.RFC2136, docs)},
		"cloudflare": {
			read: func(r *report, p place, v *value) {
				c := &state.Cloudflare{}
				rules{closed: true, known: table{
					"zone": {read: into(&c.Zone, readZone), doc: "DNS zone at Cloudflare"},
					"token_file": {
						read: into(&c.TokenFile, readKeyFile),
						doc:  "file with a Cloudflare API token that can read the zone and edit its records",
					},
				}}.check(r, p, v)
				for _, name := range []string{"zone", "token_file"} {
					if v.kind == mapKind && v.get(name) == nil {
						r.path(p.child(name), "missing", "zone and token_file")
					}
				}
				provider.Cloudflare = c
			},
		},
		"route53": {
			read: func(r *report, p place, v *value) {
				z := &state.Route53{}
				rules{closed: true, known: table{
					"zone":           {read: into(&z.Zone, readZone), doc: "DNS zone at Amazon Route 53"},
					"hosted_zone_id": {read: into(&z.HostedZoneID, readText), doc: "ID of the hosted zone, if several have its name"},
					"credentials_file": {
						read: into(&z.CredentialsFile, readKeyFile),
						doc:  "file with AWS credentials (default: the environment or the instance role)",
					},
				}}.check(r, p, v)
				if v.kind == mapKind && v.get("zone") == nil {
					r.path(p.child("zone"), "missing", "a name such as example.com")
				}
				provider.Route53 = z
			},
		},
	}
}

// hasOneDNSMethod checks that the mapping v has exactly one of the keys of dnsMethods.
func hasOneDNSMethod(r *report, p place, v *value) bool {
	found := 0
	for name := range dnsMethods(new([]string), &state.DNSProvider{}, dnsDocs{}) {
		if v.get(name) != nil {
			found++
		}
	}
	if found != 1 {
		r.path(p, "exactly one method is required", wantDNSMethod)
	}
	return found == 1
}
