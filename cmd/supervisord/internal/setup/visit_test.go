package setup

import (
	"context"
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
)

// printing is a Shell whose scripts all have the same output.
type printing string

func (p printing) Run(context.Context, string, io.Reader) (string, error) { return string(p), nil }

func TestVisitWarnsOfAClosedPortAndOfMissingLua(t *testing.T) {
	for name, c := range map[string]struct {
		site printing
		open bool
		want string
	}{
		"all is well":     {"http", true, ""},
		"closed port":     {"http", false, "port 80 of h1 is closed"},
		"no Lua":          {"no-lua\nhttp", true, "lacks the Lua module"},
		"nothing listens": {"", false, ""},
	} {
		h := bare(1)[0]
		h.Shell = c.site
		warnings, err := Visit(t.Context(), h, "h1.test", func(_ context.Context, _, address string) (net.Conn, error) {
			if !c.open || address != "h1.test:80" {
				return nil, syscall.ECONNREFUSED
			}
			conn, _ := net.Pipe()
			return conn, nil
		})
		if got := strings.Join(warnings, "\n"); err != nil || !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: %q, %v, want %q", name, got, err, c.want)
		}
	}
}
