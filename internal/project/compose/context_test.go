package compose

import (
	"strings"
	"testing"
)

func TestContextKey(t *testing.T) {
	for _, c := range []struct {
		line, want string
		warns      bool
	}{
		{"", "", false},
		{"x-context: prod", "prod", false},
		{"x-context: &context app", "", false},
		{"x-context: ${STAGE:-prod}", "", true},
		{"x-context: {name: prod}", "", true},
	} {
		text := c.line + "\nservices: {web: {image: web}}\n"
		p, err := Parse(t.Context(), "/app/compose.yml", []byte(text), Options{})
		if err != nil {
			t.Fatalf("%s: %v", c.line, err)
		}
		warns := false
		for _, w := range p.Warnings {
			warns = warns || strings.Contains(w.String(), contextKey)
		}
		if got := ContextOf(text); got != c.want || warns != c.warns {
			t.Errorf("%s: context %q, warnings %v", c.line, got, p.Warnings)
		}
	}
}
