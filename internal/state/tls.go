package state

import (
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
)

// TLS is the x-supervisor.tls key, which configures how certificates are
// obtained.
type TLS struct {
	// Email is the contact address given to the CA.
	Email string `json:"email"`
	// CA is the ACME directory URL (RFC 8555, section 7.1.1). Staging, if set,
	// is the directory for rehearsals, whose certificates are not trusted.
	CA      string `json:"ca"`
	Staging string `json:"staging,omitempty"`
	// Roots holds the PEM root certificates for verifying the CA's TLS
	// connection. If it is empty, the system roots are used.
	Roots string `json:"roots,omitempty"`
	// OrdersPerDay is the maximum number of orders in 24 hours. Zero means
	// DefaultOrdersPerDay.
	OrdersPerDay int `json:"orders_per_day,omitempty"`
	// DNS configures DNS challenges, which wildcards require. If it is nil,
	// HTTP challenges are used.
	DNS *DNS `json:"dns,omitempty"`
	// Profile is the name of one of the CA's certificate profiles, or "" for its default.
	Profile string `json:"profile,omitempty"`
	// EABKeyID and EABKeyFile are the external account binding that some CAs require.
	// The key is in a file on each host.
	EABKeyID   string `json:"eab_key_id,omitempty"`
	EABKeyFile string `json:"eab_key_file,omitempty"`
}

// DNS configures how challenge records are set: by a program or at a DNS
// provider.
type DNS struct {
	// Exec is a program present on each host, with its leading arguments. It is
	// also passed "present" or "cleanup", the record name and the record value.
	Exec       []string    `json:"exec,omitempty"`
	RFC2136    *RFC2136    `json:"rfc2136,omitempty"`
	Cloudflare *Cloudflare `json:"cloudflare,omitempty"`
	Route53    *Route53    `json:"route53,omitempty"`
	// Wait is the delay between setting a record and validation by the CA.
	Wait time.Duration `json:"wait,omitempty"`
	// Wildcards lists lowercase names, such as "*.preview.example.com", whose certificates are ordered
	// although no service has them.
	Wildcards []string `json:"wildcards,omitempty"`
}

// RFC2136 describes a name server that accepts updates signed with a TSIG key
// (RFC 8945).
type RFC2136 struct {
	// Server is "host:port", and Zone is the zone to update.
	Server string `json:"server"`
	Zone   string `json:"zone"`
	// KeyName and Algorithm, such as "hmac-sha256", describe the key. KeyFile
	// is the file on each host with the base64 secret.
	KeyName   string `json:"key_name"`
	Algorithm string `json:"algorithm"`
	KeyFile   string `json:"key_file"`
}

// DefaultOrdersPerDay is the default daily order limit. It is far below what
// public CAs allow (Let's Encrypt: 300 per account in three hours, and 50
// certificates per domain per week).
const DefaultOrdersPerDay = 50

// Challenge returns the challenge type: "http-01" or "dns-01".
func (t TLS) Challenge() string {
	if t.DNS != nil {
		return "dns-01"
	}
	return "http-01"
}

// SecureHost is a host name that is served over TLS.
type SecureHost struct {
	// Name is lowercase.
	Name    string
	Service string
	// Mode is lbconfig.TLSAuto or TLSManual.
	Mode string
}

// Ordered reports whether the certificate is ordered from the CA rather than
// imported.
func (h SecureHost) Ordered() bool { return h.Mode == lbconfig.TLSAuto }

// SecureHosts iterates over the host names with TLS, by service and then in
// file order. The names in DNS.Wildcards come first, and have no service.
func (s Spec) SecureHosts() iter.Seq[SecureHost] {
	return func(yield func(SecureHost) bool) {
		for _, name := range s.TLS.wildcards() {
			if !yield(SecureHost{Name: name, Mode: lbconfig.TLSAuto}) {
				return
			}
		}
		for _, name := range slices.Sorted(maps.Keys(s.Services)) {
			in := s.Services[name].Ingress
			if in == nil || (in.TLS != lbconfig.TLSAuto && in.TLS != lbconfig.TLSManual) {
				continue
			}
			for _, h := range in.Hosts {
				if !yield(SecureHost{Name: strings.ToLower(h), Service: name, Mode: in.TLS}) {
					return
				}
			}
		}
		if p := s.StatusPage; p != nil && p.Path == "" && p.TLS != "" {
			yield(SecureHost{Name: strings.ToLower(p.Host), Service: statusSite, Mode: p.TLS})
		}
	}
}

// SecureHosts iterates over the hostnames with TLS of all projects, starting with the main project.
func (c Cluster) SecureHosts() iter.Seq[SecureHost] {
	return func(yield func(SecureHost) bool) {
		for spec := range c.activeSpecs() {
			for h := range spec.SecureHosts() {
				if !yield(h) {
					return
				}
			}
		}
	}
}
