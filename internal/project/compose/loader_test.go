package compose

import (
	"slices"
	"testing"
)

// These tests hold behavior that comes from the loader's libraries, and that their upgrades have changed.

func TestRestartPolicyTakesPrecedence(t *testing.T) {
	for _, tc := range []struct {
		keys         string
		isJob, warns bool
	}{
		{`restart: always, deploy: {restart_policy: {condition: none}}`, true, true},
		{`restart: "no", deploy: {restart_policy: {condition: any}}`, false, true},
		{`restart: always, deploy: {restart_policy: {condition: any}}`, false, false},
		{`deploy: {restart_policy: {condition: none}}`, true, false},
	} {
		p, err := texts{"": "services:\n  w: {image: a, " + tc.keys + "}\n"}.parse(t)
		if err != nil {
			t.Fatal(err)
		}
		if s := p.Spec.Services["w"]; s.Once() != tc.isJob || (len(p.Warnings) > 0) != tc.warns {
			t.Errorf("%s: job %+v, warnings %v", tc.keys, s.Job, p.Warnings)
		}
	}
}

// go.mod has the go-shellwords that compose-go requires. Later versions turn \t into a tab, which would change passwords.
func TestBackslashInACommandEscapesTheNextLetter(t *testing.T) {
	p, err := texts{"": "services:\n  w:\n    image: a\n    command: serve ab\\tcd\n"}.parse(t)
	if err != nil {
		t.Fatal(err)
	}
	if got := p.Spec.Services["w"].Container.Command; !slices.Equal(got, []string{"serve", "abtcd"}) {
		t.Errorf("the command is %q", got)
	}
}
