package compose

import (
	"crypto/x509"
	"maps"
	"net"
	"net/mail"
	"net/url"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/supervisord/supervisord/internal/base/text"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// ACME directories of the default CA.
const (
	letsEncrypt        = "https://acme-v02.api.letsencrypt.org/directory"
	letsEncryptStaging = "https://acme-staging-v02.api.letsencrypt.org/directory"
)

// readTLS reads x-supervisor.tls:
//
//	email: ops@example.com
//	ca: letsencrypt          # or letsencrypt-staging, or a directory URL
//	ca_root: ./ca.pem        # roots for the CA's TLS connection
//	staging: https://…       # directory for certs rehearse, with another CA
//	orders_per_day: 50
//	dns: {exec: [/usr/local/bin/dns-hook], wait: 30s}
//	dns: {rfc2136: {server: "10.0.0.53:53", zone: example.com, key_name: svd, key_algorithm: hmac-sha256, key_file: /etc/supervisord/tsig}}
//
// Only email is required.
func (b *builder) readTLS(p place, v *value) *state.TLS {
	if v == nil {
		return nil
	}
	t := &state.TLS{CA: letsEncrypt, Staging: letsEncryptStaging}
	rules{closed: true, known: table{
		"email":   {read: into(&t.Email, readEmail), doc: "contact address for the CA. Required for `tls: auto`"},
		"ca":      {read: readCA(t), doc: "the certificate authority (default letsencrypt)"},
		"ca_root": {read: b.readRoots(&t.Roots), doc: "root certificates that verify the connection to the CA"},
		"staging": {read: into(&t.Staging, readDirectory), doc: "ACME directory for `supervisord certs rehearse`"},
		"orders_per_day": {
			read: func(r *report, p place, v *value) { t.OrdersPerDay = int(readInt(r, p, v, 1, 10_000)) },
			doc:  "maximum orders in 24 hours; a fifth is reserved for renewals (default: 50)",
		},
		"dns": {read: b.readDNS(&t.DNS)},
		"profile": {
			read: into(&t.Profile, readText),
			doc:  "certificate profile of the CA, such as `shortlived` (default: the CA's default)",
		},
		"eab": {read: readEAB(t)},
	}}.check(b.report, p, v)
	if v.kind != mapKind {
		return nil
	}
	if v.get("email") == nil {
		b.path(p.child("email"), "missing", "a contact email address for the CA")
	}
	// An explicit staging key wins, even if ca comes after it.
	if s := v.get("staging"); s != nil {
		t.Staging = s.text
	}
	return t
}

func readEAB(t *state.TLS) shape {
	return func(r *report, p place, v *value) {
		rules{closed: true, known: table{
			"key_id": {read: into(&t.EABKeyID, readText), doc: "key ID for external account binding, which some CAs require"},
			"key_file": {
				read: into(&t.EABKeyFile, readKeyFile),
				doc:  "file on the hosts with the HMAC key for external account binding, in base64url",
			},
		}}.check(r, p, v)
		for _, name := range []string{"key_id", "key_file"} {
			if v.kind == mapKind && v.get(name) == nil {
				r.path(p.child(name), "missing", "both key_id and key_file")
			}
		}
	}
}

func readEmail(r *report, p place, v *value) string {
	const want = "an email address such as ops@example.com"
	if !isScalar(r, p, v, want) {
		return ""
	}
	if a, err := mail.ParseAddress(v.text); err != nil || a.Address != v.text {
		r.at(p, v, v.written(), want)
	}
	return v.text
}

// readCA reads the ca key. For a custom CA it clears the staging directory,
// because none is known.
func readCA(t *state.TLS) shape {
	return func(r *report, p place, v *value) {
		switch {
		case v.kind == scalarKind && v.text == "letsencrypt":
		case v.kind == scalarKind && v.text == "letsencrypt-staging":
			t.CA = letsEncryptStaging
		default:
			t.CA = readDirectory(r, p, v)
			t.Staging = ""
		}
	}
}

// readDirectory reads the URL of an ACME directory.
func readDirectory(r *report, p place, v *value) string {
	const want = "letsencrypt, letsencrypt-staging or the https URL of an ACME directory"
	if !isScalar(r, p, v, want) {
		return ""
	}
	u, err := url.Parse(v.text)
	if err != nil || u.Scheme != "https" || u.Hostname() == "" || u.User != nil || u.Fragment != "" || strings.ContainsAny(v.text, " \"'") {
		r.at(p, v, v.written(), want)
	}
	return v.text
}

// readRoots embeds the file's content in the spec, so that other hosts do not
// need the file. Certificates are not secret.
func (b *builder) readRoots(at *string) shape {
	return func(r *report, p place, v *value) {
		file(r, p, v)
		if r.isBad(p) {
			return
		}
		name := v.text
		if !filepath.IsAbs(name) {
			name = filepath.Join(b.dir, name)
		}
		data, err := b.files.read(name)
		if err != nil {
			r.at(p, v, v.written()+": "+reason(err), "a file with PEM certificates")
			return
		}
		if data = text.Decode(data); !x509.NewCertPool().AppendCertsFromPEM(data) {
			r.at(p, v, v.written()+" contains no certificate", "a file with PEM certificates")
			return
		}
		*at = string(data)
	}
}

func (b *builder) readDNS(at **state.DNS) shape {
	return func(r *report, p place, v *value) {
		d := &state.DNS{}
		var provider state.DNSProvider
		known := dnsMethods(&d.Exec, &provider, dnsDocs{
			exec:    "program that sets DNS records, for wildcards and hosts that the CA cannot reach",
			server:  "DNS server that accepts dynamic updates",
			keyFile: "file on the hosts with the TSIG key",
		})
		maps.Copy(known, table{
			"wait": {
				read: into(&d.Wait, readDuration),
				doc:  "time to wait for a new record to propagate (default: 1m for Cloudflare and Route 53)",
			},
			"wildcards": {
				read: each(readWildcard(&d.Wildcards)),
				doc:  "wildcard names to order certificates for, which cover the hostnames of side projects",
			},
		})
		rules{closed: true, known: known}.check(r, p, v)
		d.RFC2136 = provider.RFC2136
		d.Cloudflare = provider.Cloudflare
		d.Route53 = provider.Route53
		hasProvider := d.Cloudflare != nil || d.Route53 != nil
		if v.kind == mapKind && hasOneDNSMethod(r, p, v) && v.get("wait") == nil && hasProvider {
			// These providers accept a change before their name servers have it.
			d.Wait = time.Minute
		}
		if d.Wait > 10*time.Minute {
			r.path(p.child("wait"), d.Wait.String()+" is too long", "at most 10m")
		}
		*at = d
	}
}

var wildcardName = regexp.MustCompile(`^\*(\.[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?){2,}$`)

// readWildcard reads an element of x-supervisor.tls.dns.wildcards.
func readWildcard(all *[]string) shape {
	return func(r *report, p place, v *value) {
		const want = `a name such as "*.preview.example.com"`
		if !isScalar(r, p, v, want) {
			return
		}
		name := strings.ToLower(v.text)
		if !wildcardName.MatchString(name) {
			r.at(p, v, v.written(), want)
		}
		*all = append(*all, name)
	}
}

// checkWildcards rejects a wildcard that would be ordered twice.
func (b *builder) checkWildcards(spec state.Spec) {
	listed := map[string]bool{}
	for h := range spec.SecureHosts() {
		if listed[h.Name] {
			b.path(place{"x-supervisor", "tls", "dns", "wildcards"}, quote(h.Name)+" is listed twice", "each name once, here or in x-ingress.hosts")
		}
		listed[h.Name] = h.Service == ""
	}
}

func readCommand(at *[]string) shape {
	return func(r *report, p place, v *value) {
		*at = readStrings(r, p, v)
		if len(*at) > 0 && !filepath.IsAbs((*at)[0]) {
			r.path(p.child(index(0)), quote((*at)[0]), "the absolute path of a program")
		}
	}
}

func readRFC2136(at **state.RFC2136, docs dnsDocs) shape {
	return func(r *report, p place, v *value) {
		u := &state.RFC2136{Algorithm: "hmac-sha256"}
		rules{closed: true, known: table{
			"server":   {read: into(&u.Server, readServer), doc: docs.server},
			"zone":     {read: into(&u.Zone, readZone), doc: "DNS zone of the records"},
			"key_name": {read: into(&u.KeyName, readZone), doc: "name of the TSIG key"},
			"key_algorithm": {
				doc: "TSIG algorithm",
				read: into(&u.Algorithm, func(r *report, p place, v *value) string {
					oneOf("hmac-sha256", "hmac-sha512", "hmac-sha384", "hmac-sha224")(r, p, v)
					return v.text
				}),
			},
			"key_file": {read: into(&u.KeyFile, readKeyFile), doc: docs.keyFile},
		}}.check(r, p, v)
		for _, name := range []string{"server", "zone", "key_name", "key_file"} {
			if v.kind == mapKind && v.get(name) == nil {
				r.path(p.child(name), "missing", "server, zone, key_name and key_file")
			}
		}
		*at = u
	}
}

// readServer reads a DNS server address. The port defaults to 53.
func readServer(r *report, p place, v *value) string {
	if v.kind == scalarKind && !strings.Contains(v.text, ":") {
		with := *v
		with.text = net.JoinHostPort(v.text, "53")
		return readAddress(r, p, &with)
	}
	return readAddress(r, p, v)
}

// zoneLabel matches a label of a zone or key name, which may contain
// underscores.
var zoneLabel = regexp.MustCompile(`^[a-z0-9_]([a-z0-9_-]{0,61}[a-z0-9_])?$`)

func readZone(r *report, p place, v *value) string {
	const want = "a name such as example.com"
	if !isScalar(r, p, v, want) {
		return ""
	}
	name := strings.ToLower(strings.TrimSuffix(v.text, "."))
	for label := range strings.SplitSeq(name, ".") {
		if !zoneLabel.MatchString(label) {
			r.at(p, v, v.written(), want)
			break
		}
	}
	return name
}

// readMode reads x-ingress.tls. "off" is the same as omitting the key.
func readMode(r *report, p place, v *value) string {
	oneOf(lbconfig.TLSAuto, lbconfig.TLSManual, "off")(r, p, v)
	if v.text == "off" {
		return ""
	}
	return v.text
}

// readHSTS reads x-ingress.hsts: a duration, or
// {max_age: 8760h, include_subdomains: true, preload: true}.
func readHSTS(at **lbconfig.HSTS) shape {
	return func(r *report, p place, v *value) {
		h := &lbconfig.HSTS{}
		forms{
			scalar: into(&h.MaxAge, readDuration),
			mapping: rules{closed: true, known: table{
				"max_age": {read: into(&h.MaxAge, readDuration), previews: true, doc: "how long browsers use only HTTPS"},
				"include_subdomains": {
					read: into(&h.IncludeSubdomains, readBool), previews: true,
					doc: "apply HSTS to subdomains too",
				},
				"preload": {
					read: into(&h.Preload, readBool), previews: true,
					doc: "allow the domain on browsers' HSTS preload lists",
				},
			}}.check,
			want: wantDuration + ", or a mapping with max_age",
		}.check(r, p, v)
		if v.kind == mapKind && v.get("max_age") == nil {
			r.path(p.child("max_age"), "missing", wantDuration)
		}
		*at = h
	}
}

// checkTLS checks the services' TLS settings against x-supervisor.tls.
func (b *builder) checkTLS(spec state.Spec) {
	if b.side.Name != "" {
		// The main project has the certificate source and the listeners.
		return
	}
	for _, name := range b.serviceNames() {
		in := spec.Services[name].Ingress
		if in == nil || in.TLS != lbconfig.TLSAuto {
			continue
		}
		at := place{"services", name, "x-ingress"}
		if spec.TLS == nil {
			b.path(at.child("tls"), "no certificate source is configured", "x-supervisor.tls with an email, or tls: manual")
			continue
		}
		for i, h := range in.Hosts {
			if strings.HasPrefix(h, "*.") && spec.TLS.DNS == nil {
				b.path(at.child("hosts", index(i)), quote(h)+": a wildcard requires DNS validation", "x-supervisor.tls.dns, or tls: manual")
			}
		}
	}
	b.checkWildcards(spec)
	b.checkDomains(spec)
	b.checkListeners(spec)
}

// checkListeners rejects an address that is used for both plain HTTP and TLS.
func (b *builder) checkListeners(spec state.Spec) {
	plain := map[string]bool{}
	for _, l := range spec.Nginx.Listen {
		plain[strings.TrimPrefix(l, "*:")] = true
	}
	for i, l := range spec.Nginx.ListenTLS {
		if plain[strings.TrimPrefix(l, "*:")] {
			b.path(place{"x-supervisor", "nginx", "listen_tls", index(i)}, quote(l)+" is also in listen", "another port")
		}
	}
	if len(spec.Nginx.ListenTLS) > 0 || !plain["443"] {
		return
	}
	for range spec.SecureHosts() {
		b.path(place{"x-supervisor", "nginx", "listen"}, "port 443 is reserved because a service uses TLS", "another port, or listen_tls")
		return
	}
}
