package compose_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/project/compose"
)

// This case is not in testdata/good, because Docker must accept those files and has no such runtime.
func TestCustomRuntimeStaysOffThePool(t *testing.T) {
	const text = `services:
  sandbox: {image: app, deploy: {replicas: 2}, runtime: runsc}
x-supervisor: {host_pool: {max: 1, exec: [/usr/local/bin/pool]}}
`
	p, err := compose.Parse(t.Context(), "/shop/compose.yml", []byte(text), compose.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(p.Warnings, func(w compose.Warning) bool {
		return strings.HasPrefix(w.Text, "stays on the permanent hosts because it uses the runtime runsc")
	}) {
		t.Errorf("the warnings are %+v", p.Warnings)
	}
}
