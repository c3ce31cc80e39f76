package server_test

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/supervisord/supervisord/internal/server"
	"github.com/supervisord/supervisord/internal/server/apitest"
)

func TestCombinedMetrics(t *testing.T) {
	b := apitest.Example()
	sorted := func(text []byte) []string { return slices.Sorted(strings.Lines(string(own(text)))) }
	separate, combined := handler(b), handler(b, func(o *server.Options) { o.CombinedMetrics = true })
	w := ask(combined, http.MethodGet, "/metrics", "")
	if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), "\ngo_goroutines ") {
		t.Fatalf("/metrics: %d %s", w.Code, w.Body)
	}
	if diff := cmp.Diff(sorted(scrape(t, separate)), sorted(w.Body.Bytes())); diff != "" {
		t.Errorf("/metrics differs from the two separate pages (-want +got):\n%s", diff)
	}
	cluster := func(h http.Handler) []string {
		return sorted(ask(h, http.MethodGet, "/metrics/cluster", "").Body.Bytes())
	}
	if diff := cmp.Diff(cluster(separate), cluster(combined)); diff != "" {
		t.Errorf("/metrics/cluster changed (-want +got):\n%s", diff)
	}
}
