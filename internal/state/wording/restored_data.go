package wording

import (
	"fmt"
	"strings"

	"github.com/supervisord/supervisord/internal/state"
)

// MissingMigrations describes what restored data lacks, and the commands that resolve that.
func MissingMigrations(m state.MissingMigrations) (summary, hint string) {
	jobs := strings.Join(m.Jobs, ", ")
	summary = fmt.Sprintf("the restored data of %s lacks the active revision's migration (%s)", m.Service, jobs)
	hint = "to migrate the data, run supervisord run-job " + strings.Join(m.Jobs, " and supervisord run-job ")
	switch {
	case m.Unknown:
		summary = fmt.Sprintf("the restored data of %s may lack the active revision's migration (%s)", m.Service, jobs)
		hint += "; to use earlier code, run supervisord rollback REVISION first"
	case m.Revision != 0:
		hint += fmt.Sprintf("; to return to the code that matches it, run supervisord rollback %d", m.Revision)
	default:
		hint += "; no retained revision matches it, so supervisord rollback migrates it too"
	}
	return summary, hint
}
