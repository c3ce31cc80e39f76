package compose

import (
	"regexp"
	"slices"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig"
)

// accessRule is a key of x-ingress that a service with paths inherits unless it sets the key itself.
type accessRule struct {
	key string
	// open is the value that lets everyone in.
	open string
	// directive matches the rule in custom directives.
	directive *regexp.Regexp
	// copyTo copies the rule's fields.
	copyTo func(to *lbconfig.Access, from lbconfig.Access)
}

var accessRules = []accessRule{
	{"basic_auth", noUsers, regexp.MustCompile(`(?:^|[;}])\s*auth_basic_user_file\s`), func(to *lbconfig.Access, from lbconfig.Access) {
		to.BasicAuth, to.Users = from.BasicAuth, from.Users
	}},
	{"allow", `["0.0.0.0/0", "::/0"]`, regexp.MustCompile(`(?:^|[;}])\s*deny\s`), func(to *lbconfig.Access, from lbconfig.Access) {
		to.Allow = from.Allow
	}},
}

// inheritAccess gives each service with paths the access rules of the service that would otherwise get its requests.
func (b *builder) inheritAccess(spec state.Spec) {
	for _, name := range b.serviceNames() {
		in := spec.Services[name].Ingress
		if in == nil || len(in.Paths) == 0 {
			continue
		}
		at := place{"services", name, "x-ingress"}
		for _, rule := range accessRules {
			if !b.setsIngressKey(name, rule.key) {
				b.inherit(at, spec, in, rule)
			}
		}
		b.ingress(at, in.Validate())
	}
}

func (b *builder) setsIngressKey(service, key string) bool {
	return b.root.get("services").get(service).get("x-ingress").get(key) != nil
}

func (b *builder) inherit(at place, spec state.Spec, in *lbconfig.Ingress, rule accessRule) {
	want := rule.key + " for this service, or " + rule.key + ": " + rule.open + " to let everyone in"
	var first lbconfig.Access
	for n, path := range in.Paths {
		name := b.ruleOwner(spec, in, path, rule.key)
		if name == "" {
			return
		}
		owner := spec.Services[name].Ingress
		var access lbconfig.Access
		rule.copyTo(&access, owner.Access)
		switch {
		case rule.directive.MatchString(topLevel(owner.Directives.Text)):
			b.path(at.child("paths"), "would bypass the access rules in x-ingress.nginx of service "+quote(name), want)
		case n == 0:
			first = access
		case access.BasicAuth != first.BasicAuth || !slices.Equal(access.Allow, first.Allow):
			b.path(at.child("paths"), "are below services with different values of "+rule.key, want)
		}
	}
	rule.copyTo(&in.Access, first)
}

// ruleOwner returns the service whose key applies to a path of in: the service with the longest path above it that
// sets the key, or else the service without paths. It returns "" if there is none.
func (b *builder) ruleOwner(spec state.Spec, in *lbconfig.Ingress, path, key string) (owner string) {
	longest := 0
	var sites []lbconfig.Site
	for _, name := range b.serviceNames() {
		if other := spec.Services[name].Ingress; other != nil {
			sites = append(sites, lbconfig.Site{Service: name, Ingress: *other})
		}
	}
	whole := lbconfig.Within(lbconfig.Site{Ingress: *in}, sites)
	owner = whole
	for _, s := range sites {
		if !b.setsIngressKey(s.Service, key) || lbconfig.Within(s, sites) != whole {
			continue
		}
		for _, above := range s.Ingress.Paths {
			if above = strings.TrimSuffix(above, "/") + "/"; strings.HasPrefix(path, above) && len(above) > longest {
				owner, longest = s.Service, len(above)
			}
		}
	}
	return owner
}

var (
	directiveComment = regexp.MustCompile(`(?m)(^|[\s;{}])#.*`)
	innermostBlock   = regexp.MustCompile(`\{[^{}]*\}`)
)

// topLevel returns nginx directives without their comments and blocks.
func topLevel(text string) string {
	text = directiveComment.ReplaceAllString(text, "$1")
	for innermostBlock.MatchString(text) {
		text = innermostBlock.ReplaceAllString(text, ";")
	}
	return text
}
