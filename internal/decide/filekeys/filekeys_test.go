package filekeys

import (
	"maps"
	"testing"
)

func TestOf(t *testing.T) {
	got, err := Of("\ufeff" + `x-a: &a {restart: always, cpus: 1}
x-b: &b {cpus: 2, scale: 3}
x-supervisor: {backup: {keep: 7d}}
services:
  web:
    <<: [*a, *b]
    restart: "no"
    ports: [80, {target: 81, published: "82"}]
    labels: !reset {}
`)
	want := map[string]string{
		"x-supervisor.backup.keep": "7d", "services.web.restart": "no", "services.web.cpus": "1", "services.web.scale": "3",
		"services.web.ports": "[80, {published: 82, target: 81}]", "services.web.labels": "{}",
	}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v", got, err)
	}
	if got, err := Of("# nothing yet\n"); err != nil || len(got) > 0 {
		t.Errorf("a file without keys gives %v, %v", got, err)
	}
}

func TestIsPublic(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{"services.web.x-autoscale.cpu.scale_out_above", "70%"}:  true,
		{"services.keycloak.image", "keycloak:26"}:               true,
		{"services.web.x-ingress.timeouts.read", "1m30s"}:        true,
		{"services.web.x-schedule", "0 4 * * *"}:                 true,
		{"services.web.environment.PIN", "1234"}:                 false,
		{"services.web.environment.image", "a"}:                  false,
		{"services.web.command", "[a, 1]"}:                       false,
		{"services.web.x-ingress.health.headers.X-Auth", "1234"}: false,
		{"services.web.x-ingress.health.path", "/up?secret"}:     false,
		{"services.db.x-backup.password", "1234"}:                false,
		{"configs.app.content", "1234"}:                          false,
	} {
		if got := IsPublic(pair[0], pair[1]); got != want {
			t.Errorf("%q: got %v", pair, got)
		}
	}
}
