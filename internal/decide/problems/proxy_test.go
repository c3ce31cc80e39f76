package problems_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/decide/problems"
	"github.com/supervisord/supervisord/internal/state"
)

func TestUntrustedProxyProblem(t *testing.T) {
	check := problems.Check{Name: "untrusted_proxy", Severity: state.SeverityWarning, Detail: "10.0.0.9"}
	found := problems.Find(problems.View{Cluster: state.New(), Host: "a", Facts: map[string]problems.Facts{"a": {Checks: []problems.Check{check}}}})
	if !slices.ContainsFunc(found, func(p problems.Problem) bool {
		return p.Key == problems.UntrustedProxy && strings.Contains(p.Summary, "from 10.0.0.9") && strings.Contains(p.Hint, "trusted_proxies")
	}) {
		t.Errorf("found %+v", found)
	}
}

func TestEarlyHintsProblem(t *testing.T) {
	check := problems.Check{Name: "early_hints:web", Severity: state.SeverityWarning}
	found := problems.Find(problems.View{Cluster: state.New(), Host: "a", Facts: map[string]problems.Facts{"a": {Checks: []problems.Check{check}}}})
	if !slices.ContainsFunc(found, func(p problems.Problem) bool { return p.Key == problems.EarlyHints && p.Service == "web" }) {
		t.Errorf("found %+v", found)
	}
}
