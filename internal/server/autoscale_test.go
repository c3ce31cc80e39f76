package server_test

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/cluster/exchange"
	"github.com/supervisord/supervisord/internal/observe/series"
	"github.com/supervisord/supervisord/internal/server/apitest"
)

func TestPreviewSimulatesOtherSettings(t *testing.T) {
	h := handler(apitest.Example())
	// The example has no load before midnight.
	w := ask(h, http.MethodGet, "/v1/decisions/backend/preview?from=2026-02-28T23:55:00Z&to=2026-03-01T00:05:00Z&min=9", "")
	var p series.Preview
	if err := json.Unmarshal(w.Body.Bytes(), &p); err != nil || w.Code != http.StatusOK {
		t.Fatalf("%d %s: %v", w.Code, w.Body, err)
	}
	if len(p.Current) != 300 || len(p.Proposed) != 300 || p.StepSeconds != 2 || p.Keys["min"] != "9" {
		t.Fatalf("%d and %d points of %d s, keys %v", len(p.Current), len(p.Proposed), p.StepSeconds, p.Keys)
	}
	for n, count := range p.Proposed {
		if recorded := n >= 150; count.Known() != recorded || (recorded && (count != exchange.Figure(9) || p.Current[n] >= 9)) {
			t.Fatalf("step %d: %v instances now, %v proposed", n, p.Current[n], count)
		}
	}
	if c := p.Comparison; c.Edit.Least != 9 || c.Edit.InstanceHours <= c.Today.InstanceHours {
		t.Errorf("got %+v", c)
	}
}

func TestScalingEditsRejectBadInput(t *testing.T) {
	h := handler(apitest.Example())
	for _, c := range []struct {
		path, body string
		status     int
		want       string
	}{
		{"/v1/decisions/nothing/preview", "", http.StatusNotFound, "not found"},
		{"/v1/decisions/worker/preview", "", http.StatusConflict, "not autoscaled"},
		{"/v1/decisions/backend/preview?max=many", "", http.StatusBadRequest, "expected a number"},
		{"/v1/decisions/backend/preview?max=1", "", http.StatusBadRequest, "at least min"},
		{"/v1/decisions/backend/preview?from=2026-02-01T00:00:00Z", "", http.StatusBadRequest, "at most 24 hours"},
		{"/v1/decisions/backend/preview?to=2026-02-01T00:00:00Z", "", http.StatusConflict, "no load"},
		{"/v1/services/worker/autoscale", `{"values":{"max":3}}`, http.StatusConflict, "not autoscaled"},
		{"/v1/services/backend/autoscale", `{"values":{"cpu":3}}`, http.StatusBadRequest, "unknown key"},
		{"/v1/services/backend/autoscale", `{"values":{"max":3}}`, http.StatusConflict, "not available"},
		{"/v1/services/backend/autoscale", `{"values":{"max":12}}`, http.StatusOK, `"unchanged":true`},
	} {
		method := http.MethodGet
		if c.body != "" {
			method = http.MethodPost
		}
		if w := ask(h, method, c.path, c.body); w.Code != c.status || !strings.Contains(w.Body.String(), c.want) {
			t.Errorf("%s %s: %d %s", c.path, c.body, w.Code, w.Body)
		}
	}
}
