package compose

import (
	"fmt"
	"strings"
	"testing"
)

func TestPortConflictsWithNginx(t *testing.T) {
	for c, want := range map[[2]string]bool{
		{"80", ""}: true, {"80", "127.0.0.1"}: true, {"*:80", "10.0.0.1"}: true, {"10.0.0.1:80", "0.0.0.0"}: true,
		{"10.0.0.1:80", "10.0.0.1"}: true, {"10.0.0.1:80", "127.0.0.1"}: false, {"8080", ""}: false, {"[::1]:80", "10.0.0.1"}: false,
	} {
		if got := listensOn(c[0], c[1], "80"); got != want {
			t.Errorf("nginx on %q, and port 80 on %q: %t", c[0], c[1], got)
		}
	}
}

func TestGatewayKeys(t *testing.T) {
	for ingress, want := range map[string]string{
		`protocol: fastcgi`: "{/var/www/html index.php []} []",
		`protocol: fastcgi, fastcgi: {root: /app, index: web/app.php, scripts: ["/*.php", /wp-admin/]}`: "{/app web/app.php [/*.php /wp-admin/]} []",
		`protocol: uwsgi, buffer_responses: true`:                                                       "{  []} []",
		`protocol: uwsgi, health: {type: http, port: 8080}`:                                             "{  []} []",
		`retry: idempotent`:                                               "want protocol: fastcgi",
		`protocol: fastcgi, fastcgi: {scripts: [/]}`:                      "including uploaded files",
		`fastcgi: {root: /app}`:                                           "x-ingress.fastcgi: has no effect without protocol: fastcgi",
		`protocol: fastcgi, fastcgi: {root: app}`:                         "x-ingress.fastcgi.root",
		`protocol: fastcgi, fastcgi: {root: "/a;b"}`:                      "x-ingress.fastcgi.root",
		`protocol: fastcgi, fastcgi: {index: ../index.php}`:               "x-ingress.fastcgi.index",
		`protocol: fastcgi, fastcgi: {scripts: [/a.php, /a.jpg/]}`:        "x-ingress.fastcgi.scripts[1]",
		`protocol: fastcgi, fastcgi: {scripts: ["/a|.*.php"]}`:            "x-ingress.fastcgi.scripts[0]",
		`protocol: fastcgi, files: [{path: /, dir: /a, fallback: a.php}]`: "x-ingress.files[0].fallback",
		`protocol: uwsgi, static: [{path: /a/, max_age: 1h}]`:             "x-ingress.static: cannot be combined with protocol: uwsgi",
		`protocol: uwsgi, health: {type: http}`:                           "port 9000 speaks uwsgi, not http",
	} {
		text := "services:\n  web:\n    image: php:8-fpm\n    x-ingress: {hosts: [a.test], port: 9000, " + ingress + "}\n"
		p, err := Parse(t.Context(), "/acme/compose.yml", []byte(text), Options{})
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(p.Spec.Services["web"].Ingress.FastCGI, p.Warnings)
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", ingress, got, want)
		}
	}
}

func TestBufferResponsesHasThreeStates(t *testing.T) {
	for key, want := range map[string][2]bool{
		"": {}, "buffer_responses: true": {true, false}, "buffer_responses: false": {false, true},
	} {
		text := "services:\n  web:\n    image: web\n    x-ingress: {hosts: [a.test], port: 80, " + key + "}\n"
		p, err := Parse(t.Context(), "/acme/compose.yml", []byte(text), Options{})
		if err != nil {
			t.Fatal(err)
		}
		if in := p.Spec.Services["web"].Ingress; [2]bool{in.BufferResponses, in.StreamResponses} != want {
			t.Errorf("%q: buffer %t, stream %t", key, in.BufferResponses, in.StreamResponses)
		}
	}
}
