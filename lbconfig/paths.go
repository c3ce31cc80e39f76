package lbconfig

import (
	"bytes"
	"errors"
	"regexp"
	"slices"
	"strings"
)

// Part makes a site serve only some paths of another site with the same hosts.
type Part struct {
	// Paths lists the path prefixes that the site serves. The longest match
	// wins. It is empty for a standalone site.
	Paths []string `json:"paths,omitempty"`
	// StripPrefix removes the prefix before a request is sent to the instances.
	StripPrefix bool `json:"strip_prefix,omitempty"`
}

func (i Ingress) validatePaths(p *problems) {
	seen := map[string]bool{}
	for n, path := range i.Paths {
		at := index("paths", n)
		key := strings.TrimSuffix(path, "/")
		switch {
		case key == "":
			p.add(at, "%q matches the entire site: omit paths", path)
		case !staticForm.MatchString(path):
			p.add(at, "%q is not a path prefix: expected \"/\" and letters, digits and any of ._~/@:+,-", path)
		case strings.Contains(path, "//") || hasDotSegment(path):
			p.add(at, "%q can never match: it has an empty, \".\" or \"..\" segment", path)
		case seen[key]:
			p.add(at, "%q is listed twice", path)
		}
		seen[key] = true
	}
	if len(i.Paths) == 0 {
		if i.StripPrefix {
			p.add("strip_prefix", "has no effect without paths")
		}
		return
	}
	for field, set := range map[string]bool{"tls": i.TLS != "", "hsts": i.HSTS != nil, "canonical_host": i.Canonical != "", "static": len(i.Static) > 0} {
		if set {
			p.add(field, "cannot be combined with paths: set it on the service that serves the rest of the hostname")
		}
	}
}

// Within returns the service of the site that part belongs to: the site with
// the same hosts and no paths. It returns "" if there is none.
func Within(part Site, all []Site) string { return indexSites(all).within(part) }

// siteIndex groups sites by their set of hosts.
type siteIndex struct {
	// whole holds the service of the first site without paths.
	whole map[string]string
	// parts holds the sites with paths, sorted by service.
	parts map[string][]Site
}

func hostsKey(s Site) string { return strings.Join(serverNames(s.Ingress.Hosts), "\x00") }

func indexSites(all []Site) siteIndex {
	x := siteIndex{whole: map[string]string{}, parts: map[string][]Site{}}
	for _, s := range all {
		key := hostsKey(s)
		if len(s.Ingress.Paths) > 0 {
			x.parts[key] = append(x.parts[key], s)
		} else if _, taken := x.whole[key]; !taken {
			x.whole[key] = s.Service
		}
	}
	for key, parts := range x.parts {
		x.parts[key] = sortedSites(parts)
	}
	return x
}

// within implements Within.
func (x siteIndex) within(part Site) string { return x.whole[hostsKey(part)] }

// below returns the sites that are parts of whole.
func (x siteIndex) below(whole Site) []Site {
	if key := hostsKey(whole); x.whole[key] == whole.Service {
		return x.parts[key]
	}
	return nil
}

// CheckParts checks the paths and call addresses of all sites against each other. It returns nil
// or joined *FieldErrors.
func CheckParts(sites []Site) error {
	return errors.Join(append(Config{Sites: sites}.validateParts(), validateCallAddresses(sites)...)...)
}

// validateParts checks the paths of all sites against each other.
func (c Config) validateParts() []error {
	var errs []error
	type place struct{ whole, path string }
	taken := map[place]string{}
	secure := map[string]string{}
	sites := indexSites(c.Sites)
	for _, s := range c.Sites {
		secure[s.Service] = s.Ingress.TLS
		for _, rule := range s.Ingress.Static {
			taken[place{s.Service, strings.TrimSuffix(rule.Path, "/")}] = s.Service
		}
		for _, f := range s.Ingress.Files {
			taken[place{s.Service, strings.TrimSuffix(f.Path, "/")}] = s.Service
		}
	}
	for _, s := range sortedSites(c.Sites) {
		if len(s.Ingress.Paths) == 0 {
			continue
		}
		p := problems{service: s.Service}
		whole := sites.within(s)
		if whole == "" {
			p.add("hosts", "no service without paths has exactly these hosts: one is required to serve the remaining paths")
			errs = append(errs, p.errs...)
			continue
		}
		for n, path := range s.Ingress.Paths {
			key := place{whole, strings.TrimSuffix(path, "/")}
			if other, is := taken[key]; is {
				p.add(index("paths", n), "%q is already a path of service %q", path, other)
			}
			taken[key] = s.Service
		}
		if s.Ingress.Protocol == ProtocolGRPC && secure[whole] == "" {
			p.add("protocol", "grpc requires tls, which service %q with the same hosts does not set: nginx serves HTTP/2 only over TLS", whole)
		}
		errs = append(errs, p.errs...)
	}
	return errs
}

// block is the location block for a path. Strip is the regular expression that
// removes the prefix, and To its replacement. Both are empty if the path is
// unchanged.
type block struct{ Modifier, Path, Strip, To string }

// Prefix returns the prefix that the block matches.
func (b block) Prefix() string { return strings.TrimSuffix(b.Path, "/") }

// HasStrippedPart reports whether a part of the site has StripPrefix.
func (v siteView) HasStrippedPart() bool {
	return slices.ContainsFunc(v.Below, func(part siteView) bool { return part.StripPrefix })
}

// Blocks returns the location blocks of a site that is part of another.
func (v siteView) Blocks() []block {
	var all []block
	for _, path := range v.Paths {
		base := strings.TrimSuffix(path, "/")
		exact := block{Modifier: "= ", Path: base}
		below := block{Modifier: "^~ ", Path: base + "/"}
		if v.StripPrefix {
			exact.Strip = "^"
			exact.To = "/"
			below.Strip = "^" + regexp.QuoteMeta(base) + "(?s)(/.*)$"
			below.To = "$1"
		}
		all = append(all, exact, below)
	}
	return all
}

// Strips returns the rewrites that remove the longest matching prefix.
func (v siteView) Strips() []block {
	var all []block
	if !v.StripPrefix {
		return nil
	}
	for _, path := range slices.SortedFunc(slices.Values(v.Paths), func(a, b string) int { return len(b) - len(a) }) {
		base := regexp.QuoteMeta(strings.TrimSuffix(path, "/"))
		all = append(all, block{Strip: "^" + base + "$", To: "/"}, block{Strip: "^" + base + "(?s)(/.*)$", To: "$1"})
	}
	return all
}

// Repeating returns the view for retrying a request that an instance did not
// receive.
func (v siteView) Repeating() siteView {
	v.Repeat = true
	return v
}

// partsOf returns the views of the sites that are parts of whole.
func partsOf(whole Site, sites siteIndex, c Config, l listeners) []siteView {
	var all []siteView
	for _, s := range sites.below(whole) {
		v := viewOf(s, l, c)
		v.Suffix = "_" + v.ID
		hasDirectives := whole.Ingress.Directives.Text != ""
		v.Outer.Allows = hasDirectives || len(whole.Ingress.Allow) > 0
		v.Outer.Authenticates = hasDirectives || whole.Ingress.BasicAuth != ""
		if h := whole.Ingress.HSTS; h != nil {
			v.HSTS = h.header()
		}
		all = append(all, v)
	}
	return all
}

// indented indents the text between the marker lines "#+" and "#-", so that the
// same directives can be rendered in both server and location blocks.
func indented(data []byte) []byte {
	var out bytes.Buffer
	depth := 0
	for line := range bytes.Lines(data) {
		switch text := string(bytes.TrimSpace(line)); {
		case text == "#+":
			depth++
			continue
		case text == "#-":
			depth--
			continue
		case text != "":
			out.WriteString(strings.Repeat("    ", depth))
		}
		out.Write(line)
	}
	return out.Bytes()
}
