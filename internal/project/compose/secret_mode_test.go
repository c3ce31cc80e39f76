package compose

import (
	"fmt"
	"strings"
	"testing"
)

func TestSecretThatOnlyRootCanReadDrawsAWarning(t *testing.T) {
	for keys, want := range map[string]bool{
		"secrets: [{source: k, mode: 0440}]":              true,
		"user: app, secrets: [{source: k, mode: 0400}]":   true,
		"user: root, secrets: [{source: k, mode: 0400}]":  false,
		"secrets: [{source: k, mode: 0440, uid: '1000'}]": false,
		"secrets: [{source: k, mode: 0440, gid: '1000'}]": false,
		"secrets: [{source: k, mode: 0400, gid: '1000'}]": true,
		"secrets: [{source: k, mode: 0444}]":              false,
	} {
		text := "secrets: {k: {environment: K}}\nservices: {web: {image: app, " + keys + "}}"
		p, err := Parse(t.Context(), name, []byte(text), Options{Dir: "/srv/acme", Environ: []string{"K=v"}})
		if err != nil {
			t.Fatal(err)
		}
		if strings.Contains(fmt.Sprint(p.Warnings), "only root can read") != want {
			t.Errorf("%s: got %v", keys, p.Warnings)
		}
	}
}
