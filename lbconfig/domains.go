package lbconfig

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// Domains makes a site also serve the hostnames of the application's customers. In a side
// project, its only effect is that Path is hidden.
type Domains struct {
	// Path is where the instances list the hostnames. nginx responds to it with 404.
	Path string `json:"path"`
	// SkipCheck orders certificates without first checking that a name leads to the cluster.
	SkipCheck bool `json:"skip_check,omitempty"`
}

var domainsPath = regexp.MustCompile(`^(/[A-Za-z0-9_][A-Za-z0-9._-]{0,62}){1,10}/?$`)

func validateDomainsPath(field, value string, p *problems) {
	if !domainsPath.MatchString(value) || path.Clean(value) != strings.TrimSuffix(value, "/") {
		p.add(field, "%q is not a path of letters, digits and any of ._-, such as /internal/domains", value)
	}
}

func (i Ingress) validateDomains(p *problems) {
	d := i.Domains
	if d == nil {
		return
	}
	validateDomainsPath("domains.path", d.Path, p)
	switch {
	case i.Protocol != "":
		p.add("domains", "requires an application that serves HTTP, not %s", i.Protocol)
	case len(i.Paths) > 0:
		p.add("domains", "cannot be combined with paths; set it on the service that has the rest of the site")
	case i.Canonical != "":
		p.add("domains", "cannot be combined with canonical_host, which would redirect every customer")
	case slices.Contains(i.Hosts, AnyHost):
		p.add("domains", `cannot be combined with the host "_"`)
	}
}

// hiddenPath holds the regular expressions that match the spellings of Domains.Path. An instance
// gets the path as the client sent it, and may resolve it differently from nginx.
type hiddenPath struct {
	// Normalized matches the decoded path with any parameters, suffix or further segments.
	Normalized string
	// Ambiguous matches a raw path that has the last segment in any encoding, and also
	// dot segments, backslashes, parameters without a name or double encoding.
	Ambiguous string
}

func hide(p string) hiddenPath {
	const end = `(?![\w-])`
	p = path.Clean(p)
	var last strings.Builder
	for _, r := range path.Base(p) {
		fmt.Fprintf(&last, `(?:%s|%%(?:25)*(?:%x|%x))`, regexp.QuoteMeta(string(r)), unicode.ToLower(r), unicode.ToUpper(r))
	}
	return hiddenPath{
		Normalized: "^/+" + strings.ReplaceAll(regexp.QuoteMeta(p[1:]), "/", `(?:;[^/]*)?/+`) + end,
		Ambiguous:  `^(?=[^?]*(?:\.\.|%2e|\\|%5c|(?:[/.]|%2f)(?:;|%3b)|%25[2-7][0-9a-f]))[^?]*` + last.String() + end,
	}
}

// hideEverywhere hides a path at the root of the site, and below each prefix that nginx strips.
func (v siteView) hideEverywhere(p string) []hiddenPath {
	all := []hiddenPath{hide(p)}
	for _, part := range v.Below {
		if !part.StripPrefix {
			continue
		}
		for _, prefix := range part.Paths {
			all = append(all, hide(prefix+p))
		}
	}
	return all
}

// withDomains adds the effects of Ingress.Domains and Site.Hidden to a complete view.
func (v siteView) withDomains(s Site, c Config) siteView {
	for _, p := range s.Hidden {
		v.Hidden = append(v.Hidden, v.hideEverywhere(p)...)
	}
	if s.Ingress.Domains == nil {
		return v
	}
	v.Hidden = append(v.Hidden, v.hideEverywhere(s.Ingress.Domains.Path)...)
	if s.Project != "" || s.Ingress.TLS == "" || c.Domains == "" || c.Instances == "" {
		return v
	}
	customers := v
	customers.ForCustomers = true
	customers.Fallback = c.Fallback
	customers.Below = slices.Clone(v.Below)
	if h := s.Ingress.HSTS; h != nil {
		// The customer's subdomains are not the site's.
		customers.HSTS = HSTS{MaxAge: h.MaxAge}.header()
		for n := range customers.Below {
			customers.Below[n].HSTS = customers.HSTS
		}
	}
	v.Customers = &customers
	return v
}
