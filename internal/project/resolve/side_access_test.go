package resolve_test

import (
	"testing"

	"github.com/supervisord/supervisord/internal/state"
)

func TestPreviewDoesNotPublishWhatProductionKeepsPrivate(t *testing.T) {
	snippets := newDirectory(t, map[string]string{"admin.conf": "location /admin/ { deny all; }"})
	for directives, private := range map[string]bool{
		"location /admin/ { deny all; }":                      true,
		"location /admin/ {\n  auth_request /check;\n}":       true,
		"location /files/ { internal; }":                      true,
		"location = /metrics { return 404; }":                 true,
		"include " + snippets.path("*.conf") + ";":            true,
		"allow 10.0.0.0/8; deny 0.0.0.0/0;":                   true,
		"if ($http_user_agent !~ ours) { return 403; }":       true,
		"if ($http_user_agent ~* (a|b)bot) { return 403; }":   false,
		"deny 192.0.2.7; deny 2001:db8::/32;":                 false,
		"location /old { return 410; }":                       false,
		"location @busy { return 429; }":                      false,
		"# deny all;\nadd_header X-Frame-Options deny;":       false,
		"location /old { return 301 /new; }\nauth_basic off;": false,
	} {
		project := func(service, ingress, declaration string) map[string]string {
			site := "x-ingress: {hosts: [shop.test], port: 80, nginx: ./site.conf" + ingress + "}"
			files := declaring("services: {"+service+": {image: web, "+site+"}}\n", declaration)
			files["site.conf"] = directives
			return files
		}
		h := withMain(t, project("web", "", ""))
		if private {
			for _, service := range []string{"web", "renamed"} {
				h.wantRejected(declared(true), newDirectory(t, project(service, "", "")).request(), "would be public")
			}
			h.warningsOf(declared(true), project("web", ", allow: [10.0.0.0/8]", ""))
			h.warningsOf(state.DeployTarget{}, project("web", "", ", allow: [x-ingress.nginx]"))
		}
		h.warningsOf(declared(false), project("web", "", ""))
	}
}
