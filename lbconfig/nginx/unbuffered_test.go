package nginx_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/lbconfig"
)

// inHTTPBlock adds a directive to the main file.
func inHTTPBlock(directive string) func(string) string {
	return func(base string) string { return strings.Replace(base, "\nhttp {\n", "\nhttp {\n"+directive+"\n", 1) }
}

// postInTwoPackets returns the response's body for a request with the body "first second".
func (p *private) postInTwoPackets() string {
	p.Helper()
	conn, err := net.Dial("tcp", p.public)
	if err != nil {
		p.Fatal(err)
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(time.Minute)); err != nil {
		p.Fatal(err)
	}
	for _, packet := range []string{"POST /a%2Fb HTTP/1.1\r\nHost: a.test\r\nContent-Length: 12\r\n\r\nfirst ", "second"} {
		if _, err := io.WriteString(conn, packet); err != nil {
			p.Fatal(err)
		}
		time.Sleep(100 * time.Millisecond)
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		p.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		p.Fatal(err)
	}
	return string(body)
}

func TestInheritedDirectivesTurnTheQueueOff(t *testing.T) {
	t.Parallel()
	for directive, holds := range map[string]bool{
		"proxy_request_buffering on;":      true,
		"auth_request off;":                true,
		"proxy_request_buffering off;":     false,
		`fastcgi_request_buffering "OFF";`: false,
		"auth_request /health;":            false,
		"mirror /copy;":                    false,
	} {
		p := startNginx(t, inHTTPBlock(directive))
		p.change = append(p.change, withLua)
		p.serve(site("a", backend(t, "a")))
		text, err := os.ReadFile(p.path("supervisord.d/current/" + lbconfig.SiteFile("a")))
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Contains(string(text), "set $supervisord_queue open;"); got != holds {
			t.Errorf("with %s the site has a queue: %v", directive, got)
		}
	}
}

func TestSleepingSiteGetsAnUnbufferedBody(t *testing.T) {
	s := startSleepers(t, inHTTPBlock("proxy_request_buffering off;"))
	s.deploy(site("a", backend(t, "", func(w http.ResponseWriter, r *http.Request) {
		if err := http.NewResponseController(w).SetReadDeadline(time.Now().Add(10 * time.Second)); err != nil {
			t.Error(err)
		}
		body, _ := io.ReadAll(r.Body) // the client checks the echo
		_, _ = w.Write(body)
	})))
	s.wakes("a", func() {
		if got := s.postInTwoPackets(); got != "first second" {
			t.Errorf("invariant: the instance got %q", got)
		}
	})
}
