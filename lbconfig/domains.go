package lbconfig

import (
	"path"
	"regexp"
	"slices"
)

// Domains makes a site also serve the hostnames of the application's customers. In a side
// project, its only effect is that Path is hidden.
type Domains struct {
	// Path is where the instances list the hostnames. nginx responds to it with 404.
	Path string `json:"path"`
	// SkipCheck orders certificates without first checking that a name leads to the cluster.
	SkipCheck bool `json:"skip_check,omitempty"`
}

var domainsPath = regexp.MustCompile(`^(/[A-Za-z0-9_][A-Za-z0-9._-]{0,62}){1,10}$`)

func (i Ingress) validateDomains(p *problems) {
	d := i.Domains
	if d == nil {
		return
	}
	if !domainsPath.MatchString(d.Path) || path.Clean(d.Path) != d.Path {
		p.add("domains.path", "%q is not a path of letters, digits and any of ._-, such as /internal/domains", d.Path)
	}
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
