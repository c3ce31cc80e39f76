package lbconfig

import (
	"cmp"
	"fmt"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// TLS modes of an Ingress.
const (
	// TLSAuto means that the cluster obtains and renews the certificates.
	TLSAuto = "auto"
	// TLSManual means that an operator supplies the certificates.
	TLSManual = "manual"
)

// HSTS is the Strict-Transport-Security header (RFC 6797).
type HSTS struct {
	// MaxAge is how long a browser remembers the policy.
	MaxAge            time.Duration `json:"max_age"`
	IncludeSubdomains bool          `json:"include_subdomains,omitempty"`
	// Preload allows browser vendors to add the site to their preload lists.
	Preload bool `json:"preload,omitempty"`
}

// Certificate is a certificate for some hostnames, as two files that nginx's
// master reads. A renewed certificate has different paths, so the Config
// changes whenever nginx must reload it.
type Certificate struct {
	// Hosts lists hostnames of the site. It is empty for the Fallback.
	Hosts []string
	// Chain and Key are absolute paths of PEM files.
	Chain, Key string
	// Staple is set if the certificate names an OCSP responder.
	Staple bool
}

var fileForm = formUpTo(1000, `^/[A-Za-z0-9._/+@=, -]+$`)

const notPath = "%q is not an absolute path of letters, digits and any of ._+@=,- and space"

func isPath(s string) bool { return fileForm.MatchString(s) && path.Clean(s) == s }

func (c Certificate) validate(at string, p *problems) {
	for _, f := range []struct{ name, path string }{{"chain", c.Chain}, {"key", c.Key}} {
		if !isPath(f.path) {
			p.add(at+"."+f.name, notPath, f.path)
		}
	}
}

// secure reports whether any site uses TLS.
func (c Config) secure() bool {
	return slices.ContainsFunc(c.Sites, func(s Site) bool { return s.Ingress.TLS != "" })
}

func (c Config) validateTLS(p *problems) {
	if c.Challenge != "" {
		a, err := netip.ParseAddrPort(c.Challenge)
		if err != nil || !a.Addr().IsLoopback() || a.Addr().Zone() != "" || a.Port() == 0 {
			p.add("challenge", "%q is not a loopback address with a port, such as \"127.0.0.1:9372\"", c.Challenge)
		}
	}
	seen := map[string]bool{}
	for _, l := range c.Listen {
		if addr, err := parseListen(l); err == nil {
			seen[addr] = true
		}
	}
	for i, l := range c.ListenTLS {
		addr, err := parseListen(l)
		switch {
		case err != nil:
			p.add(index("listen_tls", i), "%q: %v", l, err)
		case seen[addr]:
			p.add(index("listen_tls", i), "%q is listed twice", l)
		}
		seen[addr] = true
	}
	if !c.secure() {
		return
	}
	if len(c.ListenTLS) == 0 {
		p.add("listen_tls", `a site uses TLS, but no address is set: expected at least one, such as "443"`)
	}
	c.Fallback.validate("fallback", p)
}

func (i Ingress) validateTLS(p *problems) {
	if i.TLS != "" && i.TLS != TLSAuto && i.TLS != TLSManual {
		p.add("tls", "%q is not one of %s, %s", i.TLS, TLSAuto, TLSManual)
	}
	if i.HSTS != nil {
		within(p, "hsts.max_age", i.HSTS.MaxAge, 0, 10*365*24*time.Hour)
		if i.TLS == "" {
			p.add("hsts", "requires tls, or browsers could no longer reach the site")
		}
		if i.HSTS.Preload && (!i.HSTS.IncludeSubdomains || i.HSTS.MaxAge < 365*24*time.Hour) {
			p.add("hsts.preload", "requires include_subdomains and a max_age of at least one year to qualify for the preload list")
		}
	}
	if i.TLS == "" {
		return
	}
	for n, h := range i.Hosts {
		if problem := Certifiable(h); problem != "" {
			p.add(index("hosts", n), "%q: %s", h, problem)
		}
	}
}

var allDigits = regexp.MustCompile(`^[0-9]+$`)

// Certifiable returns the reason why host cannot have a certificate, or "" if
// it can. It checks only the syntax: at least two labels, of which the last
// contains a letter, with at most one leading "*." (RFC 6125, CA/B BR 3.2.2).
func Certifiable(host string) string {
	host = strings.ToLower(host)
	if host == AnyHost {
		return `a certificate cannot be issued for "_"; list the hostnames`
	}
	if _, err := netip.ParseAddr(host); err == nil {
		return "a certificate cannot be issued for an IP address; list the hostnames"
	}
	bare := strings.TrimPrefix(host, "*.")
	if err := hostname(bare); err != nil {
		return err.Error()
	}
	labels := strings.Split(bare, ".")
	if len(labels) < 2 || allDigits.MatchString(labels[len(labels)-1]) {
		return "not a fully qualified hostname that a certificate can be issued for, such as www.example.com"
	}
	return ""
}

func (s Site) validateCertificates(p *problems) {
	if s.Ingress.TLS == "" {
		if len(s.Certificates) > 0 {
			p.add("certificates", "a site without TLS has none")
		}
		return
	}
	covered := map[string]bool{}
	for i, c := range s.Certificates {
		at := index("certificates", i)
		c.validate(at, p)
		for _, h := range c.Hosts {
			h = strings.ToLower(h)
			if covered[h] {
				p.add(at+".hosts", "%q has two certificates", h)
			}
			if !slices.ContainsFunc(s.Ingress.Hosts, func(own string) bool { return strings.EqualFold(own, h) }) {
				p.add(at+".hosts", "%q is not a host of the site", h)
			}
			covered[h] = true
		}
	}
	for i, h := range s.Ingress.Hosts {
		if !covered[strings.ToLower(h)] {
			p.add(index("hosts", i), "%q has no certificate", h)
		}
	}
}

// secureServer is one server block of a site with TLS.
type secureServer struct {
	Names       []string
	Certificate Certificate
}

func commonViewOf(c Config, l listeners) commonView {
	return commonView{
		listeners: l, Generation: c.Generation, Status: c.Status,
		Instances: c.Instances, KeepIdle: c.KeepIdle, Challenge: c.Challenge, Fallback: c.Fallback,
		Supplement: c.Supplement, Wake: c.Wake, Reserved: reservedNames(c), Domains: c.Domains, Unfit: c.Unfit,
		BootMark: c.BootMark, Types: c.Supplement.missingTypes(),
	}
}

// secured adds the site's TLS settings to the view.
func (v siteView) secured(s Site, c Config) siteView {
	v.Challenge = c.Challenge
	if s.Ingress.TLS == "" {
		return v
	}
	v.Redirect = redirectPort(c.ListenTLS)
	for _, name := range v.Names {
		if slices.Contains(s.Plain, name) {
			v.Plain = append(v.Plain, name)
		} else {
			v.Redirected = append(v.Redirected, name)
		}
	}
	if h := s.Ingress.HSTS; h != nil {
		v.HSTS = h.header()
	}
	byFiles := map[[2]string]*secureServer{}
	for _, cert := range s.Certificates {
		k := [2]string{cert.Chain, cert.Key}
		if byFiles[k] == nil {
			byFiles[k] = &secureServer{Certificate: cert}
		}
		byFiles[k].Names = append(byFiles[k].Names, serverNames(cert.Hosts)...)
	}
	for _, one := range byFiles {
		slices.Sort(one.Names)
		v.Secure = append(v.Secure, *one)
	}
	slices.SortFunc(v.Secure, func(a, b secureServer) int { return slices.Compare(a.Names, b.Names) })
	return v
}

// Offloaded returns the view for the plain server of a site with TLS, which
// serves the requests whose TLS a trusted proxy has terminated. The HSTS header
// must not be sent with the redirects for all other requests.
func (v siteView) Offloaded() siteView {
	if v.HSTS == "" {
		return v
	}
	v.HSTS = "$hsts_" + v.ID
	if v.ForCustomers {
		v.HSTS = "$domain_hsts_" + v.ID
	}
	v.Below = slices.Clone(v.Below)
	for n := range v.Below {
		v.Below[n].HSTS = v.HSTS
	}
	return v
}

// Unsecured returns the view for the hostnames of a site with TLS that still serve HTTP.
func (v siteView) Unsecured() siteView {
	v.HSTS = ""
	return v
}

// redirectPort returns the ":PORT" suffix for redirects to TLS, or "" for the
// default port 443.
func redirectPort(listen []string) string {
	port := ""
	for _, l := range listenAddresses(listen, false) {
		p := l[strings.LastIndex(l, ":")+1:]
		if p == "443" {
			return ""
		}
		port = cmp.Or(port, ":"+p)
	}
	return port
}

func (h HSTS) header() string {
	text := "max-age=" + strconv.FormatInt(int64(h.MaxAge/time.Second), 10)
	if h.IncludeSubdomains {
		text += "; includeSubDomains"
	}
	if h.Preload {
		text += "; preload"
	}
	return text
}

// String describes the certificate's chain file and hosts.
func (c Certificate) String() string { return fmt.Sprintf("%s for %v", c.Chain, c.Hosts) }
