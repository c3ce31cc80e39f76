package problems

import (
	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/wording"
)

// MigrationMissing indicates restored data on which a job of the active revision has not run, or may not have.
const MigrationMissing Key = "migration_missing"

func (v View) missingMigrations() (all []Problem) {
	for service, history := range v.Cluster.DataHistories.All() {
		missing := v.Cluster.MissingMigrationsOf(service)
		if missing == nil {
			continue
		}
		p := Problem{Key: MigrationMissing, Severity: state.SeverityError, Subject: AboutDatabase.Subject(service), Since: history.Restored}
		if _, isService := v.Cluster.Service(service); isService {
			p.Subject = AboutService.Subject(service)
		}
		if missing.Unknown {
			p.Severity = state.SeverityWarning
		}
		p.Summary, p.Hint = wording.MissingMigrations(*missing)
		all = append(all, p)
	}
	return all
}
