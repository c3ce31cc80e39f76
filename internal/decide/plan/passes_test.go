package plan_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// A pass reads only facts from the view or from an earlier pass.
func TestPassesReadOnlyWhatIsThere(t *testing.T) {
	there := []plan.Fact{plan.FactContact, plan.FactFrames, plan.FactTraffic, plan.FactTrials, plan.FactEngines, plan.FactLinks, plan.FactDays, plan.FactHosts, plan.FactActivity, plan.FactClocks}
	there = append(there, plan.FactWork)
	seen := map[string]bool{}
	for _, p := range plan.Passes() {
		if p.Name == "" || seen[p.Name] {
			t.Errorf("pass %q has no name of its own", p.Name)
		}
		seen[p.Name] = true
		for _, f := range p.Reads {
			if !slices.Contains(there, f) {
				t.Errorf("pass %s reads %s, which no pass before it writes", p.Name, f)
			}
		}
		there = append(there, p.Writes...)
	}
}

// declared fails the test if a step's command is not declared by its pass.
func declared(t testing.TB, s plan.Step) {
	t.Helper()
	if scoped, ok := s.Command.(state.InProject); ok {
		s.Command = scoped.Command
	}
	for _, p := range plan.Passes() {
		if p.Name == s.Pass && slices.ContainsFunc(p.Commands, func(c state.Command) bool {
			return fmt.Sprintf("%T", c) == fmt.Sprintf("%T", s.Command)
		}) {
			return
		}
	}
	t.Errorf("pass %q does not say that it proposes %T", s.Pass, s.Command)
}
