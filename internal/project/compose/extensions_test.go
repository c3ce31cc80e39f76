package compose

import (
	"strings"
	"testing"
)

func TestTopLevelKeysNamedLikeLaterExtensions(t *testing.T) {
	const services = "services:\n  web:\n    image: acme/web:1\n"
	plain, err := Parse(t.Context(), "/acme/compose.yml", []byte(services), Options{})
	if err != nil {
		t.Fatal(err)
	}
	for _, key := range []string{"x-shared", "x-schedule", "x-share", "x-schedules"} {
		p, err := Parse(t.Context(), "/acme/compose.yml", []byte(key+":\n  env: {A: b}\n"+services), Options{})
		if err != nil {
			t.Errorf("%s: %v", key, err)
			continue
		}
		if len(p.Warnings) != 1 || !strings.Contains(p.Warnings[0].String(), key+": ignored") {
			t.Errorf("%s: warnings %v, want one that the key is ignored", key, p.Warnings)
		}
		if p.Spec.Hash != plain.Spec.Hash {
			t.Errorf("%s changes the spec", key)
		}
	}
	for _, key := range []string{"x-ingress", "x-supervisord"} {
		if _, err := Parse(t.Context(), "/acme/compose.yml", []byte(key+": {a: b}\n"+services), Options{}); err == nil {
			t.Errorf("%s is accepted at the top level", key)
		}
	}
}
