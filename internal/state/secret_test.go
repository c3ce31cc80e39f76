package state

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestRedactedHidesValuesOnly(t *testing.T) {
	c := Container{
		Image:       "acme/backend:1.4",
		Environment: []string{"EMPTY=", "PASSWORD=geheim=1", "PLAIN"},
		Files:       []File{{Path: "/run/secrets/key", Text: "geheim", Mode: 0o400}},
		Labels:      map[string]string{"team": "core"},
	}
	shown := c.Redacted()
	want := c
	want.Environment = []string{"EMPTY=…", "PASSWORD=…", "PLAIN=…"}
	want.Files = []File{{Path: "/run/secrets/key", Text: "…", Mode: 0o400}}
	if diff := cmp.Diff(want, shown); diff != "" {
		t.Errorf("redacted (-want +got):\n%s", diff)
	}
	if c.Environment[1] != "PASSWORD=geheim=1" || c.Files[0].Text != "geheim" {
		t.Errorf("the container itself has changed: %q, %q", c.Environment, c.Files[0].Text)
	}
	for _, format := range []string{"%v", "%+v", "%#v", "%s"} {
		if said := fmt.Sprintf(format, c.Files); strings.Contains(said, "geheim") {
			t.Errorf("%s prints the text of a file: %s", format, said)
		}
	}
	if got := (Container{}).Redacted().Environment; got != nil {
		t.Errorf("no environment has become %q", got)
	}
}

// A cleared command differs from the image's own command, even after a round
// trip through the Raft log.
func TestClearedCommandSurvivesTheLog(t *testing.T) {
	for name, c := range map[string]Container{
		"own":     {},
		"cleared": {Command: []string{}, Entrypoint: []string{}},
	} {
		t.Run(name, func(t *testing.T) {
			data, err := json.Marshal(c)
			if err != nil {
				t.Fatal(err)
			}
			var back Container
			if err := json.Unmarshal(data, &back); err != nil {
				t.Fatal(err)
			}
			if (back.Command == nil) != (c.Command == nil) || (back.Entrypoint == nil) != (c.Entrypoint == nil) {
				t.Errorf("%s came back as %#v, %#v", strings.TrimSpace(string(data)), back.Command, back.Entrypoint)
			}
		})
	}
}
