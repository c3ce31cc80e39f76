package server_test

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/observe/series"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
)

func TestSeries(t *testing.T) {
	b := apitest.Example()
	h := handler(b)
	get := func(path string) series.Answer {
		t.Helper()
		w := ask(h, http.MethodGet, path, "")
		if w.Code != http.StatusOK {
			t.Fatalf("%s: %d %s", path, w.Code, w.Body)
		}
		var a series.Answer
		if err := json.Unmarshal(w.Body.Bytes(), &a); err != nil {
			t.Fatal(err)
		}
		return a
	}
	a := get("/v1/series?metric=cpu,requests_5xx,latency_p95&service=web")
	if len(a.Series) != 3 || a.StepSeconds != 10 || (len(a.Series[0].Points) != 360 && len(a.Series[0].Points) != 361) {
		t.Fatalf("%d series by %d s of %d points", len(a.Series), a.StepSeconds, len(a.Series[0].Points))
	}
	for n, want := range []struct {
		metric, unit string
		from, to     exchange.Figure
	}{{"cpu", "ratio", .44, .91}, {"requests_5xx", "per second", .9, 2.1}, {"latency_p95", "seconds", .007, .012}} {
		got := a.Series[n]
		if got.Metric != want.metric || got.Unit != want.unit || got.Service != "web" || got.Points[0] < want.from || got.Points[0] > want.to {
			t.Errorf("got %s in %s of %s, first %v; want %v", got.Metric, got.Unit, got.Service, got.Points[0], want)
		}
	}
	if !slices.ContainsFunc(a.Marks, func(m series.Mark) bool { return m.Kind == state.EventSpecAccepted && m.Message != "" }) {
		t.Errorf("no deploy in %v", a.Marks)
	}
	from, to := apitest.Epoch().Add(-48*time.Hour), apitest.Epoch()
	if a := get("/v1/series?metric=cpu&service=web&step=1h&from=" + from.Format(time.RFC3339) + "&to=" + to.Format(time.RFC3339)); a.Series[0].Points[0].Known() || !a.From.Equal(from.Truncate(time.Hour)) {
		t.Errorf("two days ago, from %s: %v", a.From, a.Series[0].Points[0])
	}
	if a := get("/v1/series?host=web1"); len(a.Series) != 9 || a.Series[2].Metric != "disk" || a.Series[2].Host != "web1" {
		t.Errorf("of a host: %d series", len(a.Series))
	}
	if w := ask(h, http.MethodGet, "/v1/series?service=nothing", ""); w.Code != http.StatusNotFound || !strings.Contains(w.Body.String(), "/v1/services") {
		t.Errorf("of a service that never was: %d %s", w.Code, w.Body)
	}
	for path, want := range map[string]string{
		"?metric=cpus&service=web": "valid service metrics are cpu, memory, requests,",
		"?metric=disk&service=web": `unknown metric \"disk\" for a service`,
		"?step=fast":               "whole seconds",
		"?from=yesterday":          "expected a time",
		"?from=2026-03-02T00:00:00Z&to=2026-03-01T00:00:00Z":                     "is not before",
		"?service=web&step=1s&from=2026-01-01T00:00:00Z&to=2026-02-01T00:00:00Z": "use a step of 5m0s or more",
	} {
		if w := ask(h, http.MethodGet, "/v1/series"+path, ""); w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: got %d %s, want %q", path, w.Code, w.Body, want)
		}
	}
}
