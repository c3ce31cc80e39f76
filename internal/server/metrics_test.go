package server_test

import (
	"bytes"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"github.com/supervisord/supervisord/autoscale"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/lbconfig/accesslog"
	"github.com/supervisord/supervisord/supervisor/api"
)

// scrape returns the host metrics followed by the cluster metrics.
func scrape(t *testing.T, h http.Handler) []byte {
	t.Helper()
	var all []byte
	for _, path := range []string{"/metrics", "/metrics/cluster"} {
		w := ask(h, http.MethodGet, path, "")
		if w.Code != http.StatusOK {
			t.Fatalf("%s: %d %s", path, w.Code, w.Body)
		}
		all = append(all, w.Body.Bytes()...)
	}
	return all
}

var goVersion = regexp.MustCompile(`goversion="[^"]*"`)

// own returns the lines of supervisord's own metrics.
func own(text []byte) []byte {
	var out []byte
	for line := range bytes.Lines(text) {
		if bytes.Contains(line, []byte("supervisord_")) {
			out = append(out, line...)
		}
	}
	return goVersion.ReplaceAll(out, []byte(`goversion="go"`))
}

func TestMetrics(t *testing.T) {
	b := apitest.Example()
	b.Must(state.ConfirmRoutes{Host: "alpha", Index: 1, Rejected: map[string]string{"backend": "unknown directive"}})
	b.Must(state.ReportSpecError{Host: "alpha", Problem: "f:1:1: no"})
	b.SetLocal(func(l *api.Local) { l.Receivers = []api.Receiver{{Name: "ops", Sent: 3, Failed: 1}} })
	text := scrape(t, handler(b))
	golden(t, "metrics.txt", own(text))
	for _, name := range []string{"process_resident_memory_bytes", "process_cpu_seconds_total", "go_goroutines"} {
		if !bytes.Contains(text, []byte("\n"+name+" ")) {
			t.Errorf("%s is missing", name)
		}
	}
}

func TestMetricsOfAnEmptyCluster(t *testing.T) {
	golden(t, "metrics_empty.txt", own(scrape(t, handler(apitest.New()))))
}

func TestMetricsFollowTheConventions(t *testing.T) {
	problems, err := promlint.New(bytes.NewReader(scrape(t, handler(apitest.Example())))).Lint()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		t.Errorf("%s: %s", p.Metric, p.Text)
	}
}

func TestMetricsIncludeUnknownReason(t *testing.T) {
	b := apitest.Example()
	b.SetLocal(func(l *api.Local) {
		l.Decisions = map[string]autoscale.Decision{"backend": {Reason: "new_reason"}}
	})
	text := scrape(t, handler(b))
	if n := strings.Count(string(text), `supervisord_decision_reason{reason="new_reason",service="backend"} 1`); n != 1 {
		t.Errorf("%d times in\n%s", n, own(text))
	}
	if n := strings.Count(string(text), `supervisord_decision_reason{`); n != 23 {
		t.Errorf("%d reasons", n)
	}
}

// The scale event counter counts each event once, does not decrease when old
// events are dropped from the state, and is the same for every scraper.
func TestScaleEventsAreCountedOnce(t *testing.T) {
	b := apitest.Example()
	h := handler(b)
	count := func(direction string) string {
		text := string(scrape(t, h))
		_, after, _ := strings.Cut(text, fmt.Sprintf(`supervisord_scale_events_total{direction=%q,service="backend"} `, direction))
		value, _, _ := strings.Cut(after, "\n")
		return value
	}
	if got := count("out"); got != "1" {
		t.Fatalf("begins at %q, want what the state still knows", got)
	}
	scale := func(from, to int) {
		b.Must(state.ScaleTo{Service: "backend", Decision: autoscale.Decision{From: from, To: to, Wanted: to, Reason: autoscale.ReasonOperator}})
	}
	scale(4, 6)
	scale(6, 5)
	scale(5, 8)
	for range 2 {
		if out, in := count("out"), count("in"); out != "3" || in != "1" {
			t.Errorf("out %s in %s, want 3 and 1", out, in)
		}
	}
	for n := range state.MaxEvents {
		note(b, fmt.Sprint(n))
		if n%500 == 0 {
			scrape(t, h)
		}
	}
	scale(8, 9)
	if out, in := count("out"), count("in"); out != "4" || in != "1" {
		t.Errorf("after the events have left: out %s in %s, want 4 and 1", out, in)
	}
}

// Scraping every host, plus one host for the cluster, must not yield
// duplicates: no metric appears on both endpoints, and no label collides with
// the labels that Prometheus adds.
func TestMetricsAreNotExportedTwice(t *testing.T) {
	b := apitest.Example()
	b.SetLocal(func(l *api.Local) {
		var c accesslog.Counts
		for n := range 100 {
			c.Add(accesslog.Attempt{Status: []int{200, 200, 404, 503}[n%4], Took: time.Duration(n+1) * time.Millisecond})
		}
		l.Traffic = map[string]accesslog.Counts{"backend": c}
	})
	h, on := handler(b), map[string]string{}
	name := regexp.MustCompile(`(?m)^(supervisord_\w+)(.*)$`)
	for _, path := range []string{"/metrics", "/metrics/cluster"} {
		for _, m := range name.FindAllStringSubmatch(ask(h, http.MethodGet, path, "").Body.String(), -1) {
			if other := on[m[1]]; other != "" && other != path {
				t.Errorf("%s is on both pages", m[1])
			}
			on[m[1]] = path
			if strings.Contains(m[2], "instance=") || strings.Contains(m[2], "job=") {
				t.Errorf("%s has a label that Prometheus sets: %s", m[1], m[2])
			}
		}
	}
	text := string(scrape(t, h))
	for _, want := range []string{
		`supervisord_requests_total{code="2xx",service="backend"} 50`,
		`supervisord_requests_total{code="5xx",service="backend"} 25`,
		`supervisord_request_duration_seconds_bucket{service="backend",le="0.064"} 64`,
		`supervisord_request_duration_seconds_count{service="backend"} 100`,
	} {
		if !strings.Contains(text, want) {
			t.Errorf("missing: %s", want)
		}
	}
}
