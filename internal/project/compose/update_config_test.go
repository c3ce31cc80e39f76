package compose

import "testing"

func TestLoneInstanceStopsFirst(t *testing.T) {
	for _, tc := range []struct {
		keys, other string
		want        bool
	}{
		{`command: [sh, -c, "celery beat"]`, "", true},
		{`container_name: scheduler, healthcheck: {test: [CMD, pgrep, celery]}`, "", true},
		{`deploy: {replicas: 2}`, "", false},
		{`deploy: {update_config: {order: start-first}}`, "", false},
		{`expose: [80]`, "", false},
		{`x-ingress: {hosts: [a.test], port: 80}`, "", false},
		{`healthcheck: {test: [CMD, curl, "localhost:80"]}`, "", false},
		{`networks: {default: {aliases: [api]}}`, "", false},
		{`restart: always`, "depends_on: [lone]", false},
		{`container_name: api`, `environment: {API: "http://api/v1"}`, false},
	} {
		text := "services:\n  lone: {image: app, " + tc.keys + "}\n  other: {image: app, " + tc.other + "}\n"
		p, err := Parse(t.Context(), "/etc/supervisord/docker-compose.prod.yml", []byte(text), Options{})
		if err != nil {
			t.Fatal(err)
		}
		if got := p.Spec.Services["lone"].Update.StopFirst; got != tc.want {
			t.Errorf("%s with %s: got %v", tc.keys, tc.other, got)
		}
	}
}
