package e2e_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/testkit/testenv"
	"github.com/supervisord/supervisord/supervisor/api"
)

// nginx generates the response while a service has no instance.
func TestResponsesOfNginxCountForTheirService(t *testing.T) {
	testenv.Full(t)
	t.Parallel()
	binary, image := build(t)
	s := newSite(t, binary, "1s")
	if err := s.WriteCompose(`services:
  counted:
    image: ` + image + `
    environment: {WORK_MS: "1"}
    x-ingress: {hosts: [counted.test], port: 4000}
`); err != nil {
		t.Fatal(err)
	}
	if err := s.Start(s.ctx); err != nil {
		t.Fatal(err)
	}
	got := map[int]int{}
	responds := func(want int) {
		t.Helper()
		s.eventually(fmt.Sprint("wait for status ", want), func() string {
			status, body := s.ask("counted.test", "/")
			if got[status]++; status != want {
				return fmt.Sprint(status, body)
			}
			return ""
		})
	}
	responds(http.StatusOK)
	s.eventually("wait until top ranks the request", func() string {
		out, code := s.command("", "top", "counted", "--by", "agent")
		if code != 0 || !strings.Contains(out, "Go-http-client") {
			return fmt.Sprint(code, out)
		}
		return ""
	})
	if out, code := s.command("", "stop", "counted"); code != 0 {
		t.Fatalf("stop: exit code %d: %s", code, out)
	}
	responds(http.StatusServiceUnavailable)

	s.eventually("wait until top shows only errors", func() string {
		responds(http.StatusServiceUnavailable)
		out, _ := s.command("", "top", "--json")
		var top struct{ Services []api.Traffic }
		if err := json.Unmarshal([]byte(out), &top); err != nil || top.Services[0].Errors == 0 || top.Services[0].Errors < 0.99*top.Services[0].Requests {
			return out
		}
		return ""
	})
	s.eventually("wait until the series have errors that no instance got", func() string {
		responds(http.StatusServiceUnavailable)
		a, err := api.Series(s.ctx, s.Client, url.Values{"metric": {"errors,forwarded"}, "step": {"1s"}})
		if err != nil {
			return err.Error()
		}
		for n, errors := range slices.Backward(a.Series[0].Points) {
			if errors > 0 && a.Series[1].Points[n] == 0 {
				return ""
			}
		}
		return "they have none"
	})

	before := s.serverErrors("counted")
	for range 25 {
		responds(http.StatusServiceUnavailable)
	}
	s.eventually("wait until the metrics count the errors", func() string {
		// Errors from before the daemon followed the log are not counted.
		if n := s.serverErrors("counted"); n < before+25 || n > got[http.StatusServiceUnavailable]+got[http.StatusBadGateway] {
			return fmt.Sprintf("%d after %d, and clients got %v", n, before, got)
		}
		return ""
	})
}

// serverErrors returns the number of a service's 5xx responses according to /metrics.
func (s *site) serverErrors(service string) (n int) {
	s.t.Helper()
	answer, err := http.Get("http://" + s.API + "/metrics")
	if err != nil {
		s.t.Fatal(err)
	}
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	_, rest, _ := strings.Cut(string(text), `supervisord_requests_total{code="5xx",service="`+service+`"} `)
	if _, missing := fmt.Sscan(rest, &n); err != nil || missing != nil {
		s.t.Fatalf("the metrics have no count: %v, %v", err, missing)
	}
	return n
}
