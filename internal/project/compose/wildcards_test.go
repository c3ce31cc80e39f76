package compose

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

func TestWildcardsWithoutAService(t *testing.T) {
	const file = `services: {web: {image: web, x-ingress: {hosts: ["*.example.com"], port: 80, tls: auto}}}
x-supervisor: {tls: {email: ops@example.com, dns: {exec: [/hook], wildcards: [%s]}}}`
	for names, want := range map[string]string{
		`"*.Preview.example.com"`: "{*.preview.example.com  auto}",
		`preview.example.com`:     "a name such as",
		`"*.com"`:                 "a name such as",
		`"*.example.com"`:         "listed twice",
	} {
		p, err := Parse(t.Context(), "/acme/compose.yml", fmt.Appendf(nil, file, names), Options{FS: fstest.MapFS{}})
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(slices.Collect(p.Spec.SecureHosts()))
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", names, got, want)
		}
	}
}
