package compose

import (
	"fmt"
	"strings"
	"testing"
)

func TestSidecars(t *testing.T) {
	for _, tc := range []struct{ owner, sidecar, want string }{
		{"", "", "awaited true, stop first false, dependencies 0 and 0"},
		{"", "depends_on: [web, db]", "awaited true, stop first false, dependencies 1 and 1"},
		{"healthcheck: {test: [CMD, ok]}", "depends_on: {web: {condition: service_healthy}}", "awaited false"},
		{"", "volumes: [/srv/a:/a]", "awaited false, stop first true"},
		{"volumes: [/srv/a:/a]", "", "awaited false"},
		{"scale: 2", "volumes: [/srv/a:/a]", "would write to the same data"},
		{"depends_on: [proxy]", "", "cannot start before web"},
		{"network_mode: 'service:db'", "", "web has no network of its own"},
		{"profiles: [other]", "", "none of its profiles is active"},
		{"", "x-schedule: '@daily'", "a job cannot share"},
		{"", "ports: ['80:80']", "ports: the service shares the network of web"},
		{"", "x-ingress: {hosts: [_], port: 80}", "this key on web instead"},
		{"", "scale: 2", "runs once beside each instance of web"},
		{"", "networks: [default]", "cannot be combined with networks"},
	} {
		text := fmt.Sprintf(`services:
  db: {image: acme/db}
  web: {image: acme/web, %s}
  proxy: {image: acme/proxy, network_mode: "service:web", %s}
`, tc.owner, tc.sidecar)
		p, err := Parse(t.Context(), "/acme/compose.yml", []byte(text), Options{})
		got := fmt.Sprint(err)
		if err == nil {
			web, proxy := p.Spec.Services["web"], p.Spec.Services["proxy"]
			got = fmt.Sprintf("awaited %v, stop first %v, dependencies %d and %d",
				p.Spec.OwnerAwaits(proxy), web.Update.StopFirst, len(web.DependsOn), len(proxy.DependsOn))
		}
		if !strings.Contains(got, tc.want) {
			t.Errorf("%+v: got %s", tc, got)
		}
	}
}
