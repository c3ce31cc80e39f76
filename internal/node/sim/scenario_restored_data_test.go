package sim

import "github.com/supervisord/supervisord/internal/state"

// restoredDataScenarios restore data from before a migration, or after histories that leave a choice of backups.
func restoredDataScenarios() map[string]scenario {
	project := withBackup(migratedProject(), "db", "{last: 9}")
	migrate := deployOf(composeKeys{"services.web.image": "web:2", "services.migrate.image": "migrate:2"})
	restore := step{action: "restore", service: "db"}
	ofFiles := project.with(composeKeys{"services.db.x-backup.engine": "files"})
	return map[string]scenario{
		"older data after a long pause": inTurn(1, project.with(composeKeys{"services.web." + keyUpdate + "failure_action": "pause"}),
			deployOf(webImage("web:1-crash")), step{action: "idle", lasts: 3 * day}, migrate, step{action: "rollback-with-data"}),
		"older data from a dump":     inTurn(1, project, migrate, restore, step{action: "run-job", service: "migrate"}),
		"older data from files":      inTurn(1, ofFiles, migrate, restore, step{action: "rollback"}),
		"older data from a recovery": inTurn(3, project, migrate, step{action: "recover", service: "db"}),
	}
}

// allowRunsAfterRecovery expects the runs that a recovery reports. The caller must hold the guard.
func (w *world) allowRunsAfterRecovery(after state.Cluster, cmd state.Command) {
	finish, ok := cmd.(state.FinishTask)
	if !ok {
		return
	}
	if result, _ := after.TaskResultOf(finish.ID); result.Kind == state.TaskRecover {
		for _, name := range result.Jobs {
			run := w.completed[name]
			run.rerun = true
			w.completed[name] = run
		}
	}
}
