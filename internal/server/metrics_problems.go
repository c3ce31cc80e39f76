package server

import (
	"slices"
	"strconv"

	"github.com/supervisord/supervisord/internal/decide/problems"
)

// problems emits the problems of side projects as a separate metric, so that they trigger no
// alerting rule of the main project.
func (m metrics) problems(all []problems.Problem) {
	// Several problems can have the same labels, and a duplicate would fail the scrape.
	same := func(a, b problems.Problem) bool { return a.ID() == b.ID() && a.Severity == b.Severity }
	for project := range m.Views() {
		side, isSide := m.Projects.Get(project.Scope())
		for _, p := range slices.CompactFunc(problems.In(all, side.Name), same) {
			if !isSide {
				m.gauge("problem", "Current problems: 1 for each problem.", 1,
					"key", string(p.Key), "subject", p.Subject, "severity", string(p.Severity))
				continue
			}
			m.gauge("project_problem", "Current problems of side projects: 1 for each problem.", 1,
				"project", side.Name, "preview", strconv.FormatBool(side.IsPreview()),
				"key", string(p.Key), "subject", p.Subject, "severity", string(p.Severity))
		}
	}
}
