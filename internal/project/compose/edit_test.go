package compose_test

import (
	"errors"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/project/compose"
)

func TestSetImage(t *testing.T) {
	for _, tc := range []struct{ name, text, want string }{
		{"plain", "services:\n  web:\n    image: acme/web:1 # the backend\n    init: true\n", "services:\n  web:\n    image: acme/web:2 # the backend\n    init: true\n"},
		{"quoted", "services: {web: {image: \"acme/web:1\"}}\n", "services: {web: {image: acme/web:2}}\n"},
		{"single quotes, after other characters", "services: {wéb: {image: a}, web: {labels: {ä: ö}, image: 'acme/web:1'}}", "services: {wéb: {image: a}, web: {labels: {ä: ö}, image: acme/web:2}}"},
		{"variable", "services:\n  web:\n    image: acme/web:${TAG}\n", "services:\n  web:\n    image: acme/web:2\n"},
		{"of another service", "services:\n  db:\n    image: acme/web:1\n  web:\n    image: acme/web:1\n", "services:\n  db:\n    image: acme/web:1\n  web:\n    image: acme/web:2\n"},
		{"folded", "services:\n  web:\n    image: >-\n      acme/web:1\n    init: true\n", "services:\n  web:\n    image: acme/web:2\n    init: true\n"},
		{"an alias", "x-i: &i acme/web:1\nservices:\n  web:\n    image: *i\n", "x-i: &i acme/web:1\nservices:\n  web:\n    image: acme/web:2\n"},
		{"an anchor", "services:\n  web:\n    image: &i acme/web:1\n", "services:\n  web:\n    image: acme/web:2\n"},
		{"an anchor in use", "services:\n  web:\n    image: &i a:${TAG}\n  b: {image: *i}\n  c: {image: *i}\n",
			"services:\n  web:\n    image: acme/web:2\n  b: {image: &i \"a:${TAG}\"}\n  c: {image: *i}\n"},
		{"an anchor in use on the same line", "services: {web: {image: &i 'a', labels: {i: *i}}}", "services: {web: {image: acme/web:2, labels: {i: &i a}}}"},
		{"unchanged", "services: {web: {image: &i acme/web:2}, b: {image: *i}}", "services: {web: {image: &i acme/web:2}, b: {image: *i}}"},
		{"merged into others", "services:\n  web: &w\n    image: a\n  b: &b\n    <<: *w\n  c: *b\n  d: *w\n",
			"services:\n  web: &w\n    image: acme/web:2\n  b: &b\n    image: a\n    <<: *w\n  c: *b\n  d: {<<: *w, image: a}\n"},
		{"extended by others", "services:\n  web: {image: a}\n  b: {extends: web}\n  c: {extends: {service: b}}\n",
			"services:\n  web: {image: acme/web:2}\n  b: {image: a, extends: web}\n  c: {extends: {service: b}}\n"},
		{"CR", "services:\r  web:\r    image: a\r", "services:\r  web:\r    image: acme/web:2\r"},
		{"CRLF", "services:\r\n  web:\r\n    build: .\r\n", "services:\r\n  web:\r\n    image: acme/web:2\r\n    build: .\r\n"},
		{"a byte order mark", "\ufeffservices: {web: {image: a}}", "services: {web: {image: acme/web:2}}"},
		{"a line separator", "x-a: \"a\u2028 b\"\nservices:\n  web:\n    image: a\n", "x-a: \"a\u2028 b\"\nservices:\n  web:\n    image: acme/web:2\n"},
		{"empty", "services:\n  web:\n    image:\n    build: .\n", "services:\n  web:\n    image: acme/web:2\n    build: .\n"},
		{"a list", "services: {web: {image: [a]}}", ""},
		{"an alias of itself", "services: &s {web: {image: a}, b: *s}", "services: &s {web: {image: acme/web:2}, b: *s}"},
		{"built, without a name", "services:\n  web:\n    build: . # here\n", "services:\n  web:\n    image: acme/web:2\n    build: . # here\n"},
		{"built, on one line", "services:\n  web: {build: .}\n", "services:\n  web: {image: acme/web:2, build: .}\n"},
		{"merged from an anchor", "x-b: &b {image: a}\nservices:\n  web:\n    <<: *b\n", "x-b: &b {image: a}\nservices:\n  web:\n    image: acme/web:2\n    <<: *b\n"},
		{"all of it an alias", "x-b: &b {image: a}\nservices:\n  web: *b\n", "x-b: &b {image: a}\nservices:\n  web: {<<: *b, image: acme/web:2}\n"},
		{"no such service", "services:\n  db: {image: a}\n", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got, err := compose.SetImage("f.yml", []byte(tc.text), "web", "acme/web:2")
			if tc.want == "" {
				if !errors.Is(err, compose.ErrCannotEdit) {
					t.Errorf("got %q, %v; want ErrCannotEdit", got, err)
				}
				return
			}
			if err != nil || string(got) != tc.want {
				t.Errorf("got %q, %v\nwant %q", got, err, tc.want)
			}
		})
	}
	if _, err := compose.SetImage("f.yml", []byte("services: {web: {image: a}}"), "web", "a b\nc: d"); !errors.Is(err, compose.ErrCannotEdit) {
		t.Errorf("what is no image: %v", err)
	}
	if _, err := compose.SetImage("f.yml", []byte("services: ["), "web", "a"); err == nil || !strings.Contains(err.Error(), "f.yml:1") {
		t.Errorf("what is no YAML: %v", err)
	}
}

func TestImageThatLooksLikeANumberIsQuoted(t *testing.T) {
	got, err := compose.SetImage("f.yml", []byte("services: {web: {image: a}}"), "web", "1e5")
	if want := `services: {web: {image: "1e5"}}`; err != nil || string(got) != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
}

func TestErrorsCountLinesThatEndWithCR(t *testing.T) {
	_, err := compose.Parse(t.Context(), "/f.yml", []byte("services:\r  web:\r    image: a\r    imge: b\r"), compose.Options{})
	if err == nil || !strings.Contains(err.Error(), "f.yml:4:5") {
		t.Errorf("got %v, want an error on line 4", err)
	}
}

func TestBuilds(t *testing.T) {
	text := `services:
  short: {image: acme/short:1, build: ./src}
  long:
    image: acme/long:1
    build:
      context: /srv/long
      dockerfile: deploy/Dockerfile
      target: final
      args: {VERSION: "1", TOKEN: , MISSING: }
  listed:
    image: acme/listed:1
    build: {args: [A=b=c, TOKEN], ssh: [default], no_cache: true, secrets: [npm, {source: key, target: id}], labels: {a: b}, extra_hosts: {db: 10.0.0.1}, shm_size: 64m}
  none: {image: acme/none:1}
secrets: {npm: {file: ./npm}, key: {file: /srv/key}}
`
	p, err := compose.Parse(t.Context(), "/etc/app/f.yml", []byte(text), compose.Options{Environ: []string{"TOKEN=secret"}, FS: fstest.MapFS{"etc/app/npm": {}, "srv/key": {}}})
	if err != nil {
		t.Fatal(err)
	}
	want := []compose.Build{
		{Service: "short", Image: "acme/short:1", Context: "/etc/app/src", Dockerfile: "Dockerfile", Args: map[string]string{}},
		{Service: "long", Image: "acme/long:1", Context: "/srv/long", Dockerfile: "deploy/Dockerfile", Target: "final",
			Args: map[string]string{"VERSION": "1", "TOKEN": "secret"}},
		{Service: "listed", Image: "acme/listed:1", Context: "/etc/app", Dockerfile: "Dockerfile",
			Args: map[string]string{"A": "b=c", "TOKEN": "secret"}, Unknown: []string{"ssh"}, NoCache: true,
			Secrets: map[string]string{"npm": "/etc/app/npm", "id": "/srv/key"}, Labels: map[string]string{"a": "b"}, ExtraHosts: []string{"db:10.0.0.1"}, SharedMemory: 64 << 20},
	}
	for n, at := range [][2]int{{2, 39}, {5, 5}, {12, 5}} {
		want[n].Sensitive = []compose.SensitiveFile{{Path: "/etc/app/npm"}, {Path: "/srv/key"}}
		want[n].At = compose.Warning{File: "/etc/app/f.yml", Line: at[0], Col: at[1], Key: "services." + want[n].Service + ".build"}
	}
	if diff := cmp.Diff(want, p.Builds); diff != "" {
		t.Errorf("builds (-want +got):\n%s", diff)
	}
}

func TestBuildUsesTheClientsHomeAndVariables(t *testing.T) {
	const text = `services:
  web:
    platform: linux/arm64
    build: {context: ~/src, secrets: [npm, key, {source: token, target: id}, unset]}
secrets: {npm: {file: ~/.npmrc}, key: {file: "${HOME}/key"}, token: {environment: TOKEN}, unset: {environment: UNSET}}
`
	opts := compose.Options{
		Environ: []string{"HOME=/home/ann", "TOKEN=secret"}, Dir: t.TempDir(), FS: fstest.MapFS{"home/ann/.npmrc": {}, "home/ann/key": {}},
	}
	p, err := compose.Parse(t.Context(), "f.yml", []byte("name: app\n"+text), opts)
	if err != nil {
		t.Fatal(err)
	}
	want := []compose.Build{{
		Service: "web", Image: "app-web", Context: "/home/ann/src", Dockerfile: "Dockerfile", Args: map[string]string{}, Platform: "linux/arm64",
		Secrets: map[string]string{"npm": "/home/ann/.npmrc", "key": "/home/ann/key"}, SecretValues: map[string]string{"id": "secret"},
		Sensitive: []compose.SensitiveFile{{Path: "/home/ann/.npmrc"}, {Path: "/home/ann/key"}},
		At:        compose.Warning{File: "f.yml", Line: 5, Col: 5, Key: "services.web.build"},
	}}
	if diff := cmp.Diff(want, p.Builds); diff != "" || len(p.Warnings) > 0 {
		t.Errorf("warnings %v, builds (-want +got):\n%s", p.Warnings, diff)
	}
	c, err := compose.Collect(t.Context(), "f.yml", []byte(text), opts)
	if err != nil || len(c.Bundle.Environment)+len(c.Bundle.Files) > 0 {
		t.Errorf("the cluster gets %+v, %v; want no secret of the build", c.Bundle, err)
	}
}

func TestSetAutoscale(t *testing.T) {
	const head = "x-shared: &shared {min: 1, max: 2}\nservices:\n  web:\n    image: web\n"
	values := map[string]string{"max": "9", "cpu.scale_out_above": "60%", "cpu.scale_in_below": "20%"}
	for before, after := range map[string]string{
		"    x-autoscale:\n      max: 4 # peak\n      cpu: {scale_out_above: \"70%\", scale_in_below: 30%}\n": "    x-autoscale:\n      max: 9 # peak\n      cpu: {scale_out_above: 60%, scale_in_below: 20%}\n",
		"    x-autoscale:\n      min: 1\n      max: 4\n":                                                      "    x-autoscale:\n      cpu: {scale_out_above: 60%, scale_in_below: 20%}\n      min: 1\n      max: 9\n",
		"    x-autoscale: {min: 1, max: 4}\n":                                                                 "    x-autoscale: {cpu: {scale_out_above: 60%, scale_in_below: 20%}, min: 1, max: 9}\n",
		"    x-autoscale: *shared\n":                                                                          "",
		"    x-autoscale: &own {min: 1, max: 4}\n":                                                            "",
		"    x-autoscale: {<<: *shared}\n":                                                                    "",
		"    x-autoscale:\n      max: ${MAX}\n":                                                               "",
		"":                                                                                                    "",
	} {
		got, err := compose.SetAutoscale("f.yml", []byte(head+before), "web", values)
		if (after == "" && !errors.Is(err, compose.ErrCannotEdit)) || (after != "" && string(got) != head+after) {
			t.Errorf("%s: got %s, %v", before, got, err)
		}
	}
}
