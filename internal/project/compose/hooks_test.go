package compose

import (
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
)

func TestHooks(t *testing.T) {
	for _, tc := range []struct{ keys, want string }{
		{`post_start: [{command: warm "a b"}, {command: [c]}]`, `["warm" "a b"] "" false "" [];["c"]`},
		{`pre_stop: [{command: [q], user: "7", privileged: true, working_dir: /a, environment: [B=1, A]}]`, `"7" true "/a" ["A" "B=1"]`},
		{`pre_stop: [{user: root}]`, "pre_stop[0].command: missing"},
		{`pre_stop: [{command: ""}]`, "pre_stop[0].command: empty"},
		{`post_start: [{command: []}]`, "post_start[0].command: empty"},
		{`post_start: [{command: a, timeout: 1s}]`, "unknown key"},
		{`post_start: a`, "post_start: "},
	} {
		text := "services:\n  web: {image: web, " + tc.keys + "}\n"
		p, err := Parse(t.Context(), "/acme/compose.yml", []byte(text), Options{FS: fstest.MapFS{}})
		got := fmt.Sprint(err)
		if err == nil {
			got = ""
			c := p.Spec.Services["web"].Container
			for _, h := range append(c.PostStart, c.PreStop...) {
				got += fmt.Sprintf("%q %q %t %q %q;", h.Command, h.User, h.Privileged, h.WorkingDir, h.Environment)
			}
		}
		if !strings.Contains(got, tc.want) {
			t.Errorf("%s: got %s, want %s", tc.keys, got, tc.want)
		}
	}
}
