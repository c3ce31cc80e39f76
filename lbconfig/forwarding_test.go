package lbconfig

import (
	"strings"
	"testing"
)

func TestCustomDirectiveReplacesAForwardingHeader(t *testing.T) {
	for directives, replaces := range map[string]bool{
		"proxy_set_header X-Scheme https;":                                        true,
		"location /a { if ($x) { return 403; } } proxy_set_header x-scheme $a;":   true,
		"location /a { proxy_set_header X-Scheme https; }":                        false,
		`location /a { return 200 "}"; proxy_set_header X-Scheme https; }`:        false,
		"# proxy_set_header X-Scheme https;":                                      false,
		"gzip on;# proxy_set_header X-Scheme https;":                              false,
		"gzip on;# }\nproxy_set_header X-Scheme https;":                           true,
		"location /a {# }\nproxy_set_header X-Scheme https; }":                    false,
		"location /a {}# proxy_set_header X-Scheme https;":                        false,
		"location /a { return 302 ${uri}#top; proxy_set_header X-Scheme https; }": false,
	} {
		var v siteView
		v.TrustedProxies, v.CustomHeaders = []string{"10.0.0.1"}, Text{Text: directives}.requestHeaders()
		if got := v.ProxyHeaders(); strings.Contains(got, `X-Scheme "";`) != replaces || !strings.Contains(got, `X_Scheme "";`) {
			t.Errorf("%s: got %s", directives, got)
		}
	}
}
