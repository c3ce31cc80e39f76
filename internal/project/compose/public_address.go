package compose

import (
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
	known := dnsMethods(&a.Exec, &a.DNSProvider)
	known["hosts"] = into(&a.Hosts, readStrings)
	known["ttl"] = into(&a.TTL, readDuration)
	known["names"] = each(func(r *report, p place, v *value) {
		if strings.HasPrefix(v.text, "*.") {
			r.at(p, v, v.written()+" is a wildcard", "a plain name, with a wildcard CNAME record that points to it")
			return
		}
		a.Names = append(a.Names, readZone(r, p, v))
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

// dnsMethods returns the shapes of the keys that select a program or a DNS provider.
func dnsMethods(exec *[]string, provider *state.DNSProvider) map[string]shape {
	return map[string]shape{
		"exec":    readCommand(exec),
		"rfc2136": readRFC2136(&provider.RFC2136),
		"cloudflare": func(r *report, p place, v *value) {
			c := &state.Cloudflare{}
			rules{closed: true, known: map[string]shape{
				"zone":       into(&c.Zone, readZone),
				"token_file": into(&c.TokenFile, readKeyFile),
			}}.check(r, p, v)
			for _, name := range []string{"zone", "token_file"} {
				if v.kind == mapKind && v.get(name) == nil {
					r.path(p.child(name), "missing", "zone and token_file")
				}
			}
			provider.Cloudflare = c
		},
		"route53": func(r *report, p place, v *value) {
			z := &state.Route53{}
			rules{closed: true, known: map[string]shape{
				"zone":             into(&z.Zone, readZone),
				"hosted_zone_id":   into(&z.HostedZoneID, readText),
				"credentials_file": into(&z.CredentialsFile, readKeyFile),
			}}.check(r, p, v)
			if v.kind == mapKind && v.get("zone") == nil {
				r.path(p.child("zone"), "missing", "a name such as example.com")
			}
			provider.Route53 = z
		},
	}
}

// hasOneDNSMethod checks that the mapping v has exactly one of the keys of dnsMethods.
func hasOneDNSMethod(r *report, p place, v *value) bool {
	found := 0
	for name := range dnsMethods(new([]string), &state.DNSProvider{}) {
		if v.get(name) != nil {
			found++
		}
	}
	if found != 1 {
		r.path(p, "exactly one method is required", wantDNSMethod)
	}
	return found == 1
}
