package resolve

import (
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/supervisord/supervisord/internal/state"
)

var (
	nginxComment = regexp.MustCompile(`(?m)(^|[\s;{}])#.*`)
	// clientFilter matches a block that singles out some crawlers or referrers, and leaves the site public.
	clientFilter = regexp.MustCompile(`\bif\s*\(\s*\$http_(?:user_agent|referer)\s+[~=][^{}]*\{[^{}]*\}`)
	// accessRule matches a directive that can keep the public out, and captures the next word.
	accessRule = regexp.MustCompile(`(?:^|[;{}])\s*(?:deny\s+["']?(?:all|\S+/0)|internal|auth_(?:basic|request|jwt|pam|ldap)|ssl_verify_client|` +
		`secure_link\w*|access_by_lua\w*|return\s+4(?:0[0-7]|18|44))\b\s*(\w*)`)
)

// checkAccessRules rejects a declared preview's public site if the preview ignores x-ingress.nginx, and the
// declaring project restricts access with that key.
func (s Side) checkAccessRules(c state.Cluster, spec state.Spec) error {
	if d := s.own.side.Declared; d == nil || slices.Contains(d.Allow, "x-ingress.nginx") {
		return nil
	}
	_, owner := c.Declaration()
	originals := sitesOf(c.In(owner).Spec)
	copies := sitesOf(spec)
	for _, original := range slices.Sorted(maps.Keys(originals)) {
		private, err := hasAccessRules(originals[original])
		if err != nil {
			return err
		}
		if !private {
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(copies)) {
			renamed := copies[original].Ingress == nil && originals[name].Ingress == nil
			public := len(copies[name].Ingress.Allow) == 0 && copies[name].Ingress.BasicAuth == ""
			if public && (name == original || renamed) {
				return fmt.Errorf("x-ingress.nginx of %s has access rules, but a preview ignores that key, so all of %s would be public; "+
					"set x-ingress.basic_auth or x-ingress.allow for the preview, or add x-ingress.nginx to x-supervisor.previews.allow",
					originals[original].Name, copies[name].Name)
			}
		}
	}
	return nil
}

// sitesOf returns the services with hostnames, by their names in the compose file.
func sitesOf(spec state.Spec) map[string]state.Service {
	sites := map[string]state.Service{}
	for _, s := range spec.Services {
		if s.IsPublic() {
			sites[s.LocalName()] = s
		}
	}
	return sites
}

func hasAccessRules(site state.Service) (bool, error) {
	files, err := includedFiles(site)
	if err != nil {
		return false, err
	}
	text := site.Ingress.Directives.Text
	for _, file := range files {
		text += "\n" + string(readDisk(file).data)
	}
	text = nginxComment.ReplaceAllString(text, "$1")
	rules := accessRule.FindAllStringSubmatch(clientFilter.ReplaceAllString(text, ""), -1)
	return slices.ContainsFunc(rules, func(rule []string) bool { return rule[1] != "off" }), nil
}
