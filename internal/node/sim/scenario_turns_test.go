package sim

import "time"

// turnScenarios start an operation on a database during a migration, which ends before the operator gives up.
func turnScenarios() map[string]scenario {
	project := withBackup(migratedProject(), "db", "{last: 9}")
	ofFiles := project.with(composeKeys{"services.db.x-backup.engine": "files"})
	migrate := deployOf(composeKeys{
		"services.web.image": "web:2", "services.migrate.image": "migrate:2", "services.migrate.environment.RUNS_FOR": "25s",
	})
	midMigration := func(action string) step {
		return step{action: action, service: "db", during: migrationKind, after: 5 * time.Second}
	}
	queued := midMigration("backup")
	queued.background = true
	return map[string]scenario{
		"backup during a migration": inTurn(1, project, migrate, midMigration("backup")),
		"backup during a migration whose host is lost": inTurn(3, project.with(composeKeys{"services.migrate.deploy.placement.constraints": "[node.hostname==c]",
			"services.db.deploy.placement.constraints": "[node.hostname==a]"}), migrate, queued, step{action: "lose-host", host: 2, after: time.Second}),
		"restore during a migration":          inTurn(1, project, migrate, midMigration("restore")),
		"restore of files during a migration": inTurn(1, ofFiles, migrate, midMigration("restore")),
	}
}
