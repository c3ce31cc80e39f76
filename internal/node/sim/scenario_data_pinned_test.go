package sim

import (
	"slices"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// dataProject returns a project with a service for each list of volumes.
func dataProject(volumes map[string]string) composeKeys {
	k := composeKeys{"volumes.data": "{}"}
	for name, mounts := range volumes {
		image := name + ":1"
		if name == "db" {
			image = "postgres:16"
		}
		addService(k, name, image)
		k.set(name, "volumes", mounts)
	}
	return k
}

// inTurn returns a scenario in which each step waits for the cluster to settle, unless it has a delay.
func inTurn(hosts int, project composeKeys, steps ...step) scenario {
	for n := range steps {
		steps[n].settled = steps[n].after == 0
	}
	return scenario{hosts: slices.Repeat([]hostSize{roomyHost()}, hosts), project: project, steps: steps}
}

func deployOf(edit composeKeys) step { return step{action: "deploy", edit: edit} }

// withBackup returns a project in which a service has backups, which are taken before each deploy.
func withBackup(project composeKeys, service, keep string) composeKeys {
	k := composeKeys{}
	k.set(service, "x-backup.to", `["s3://backups/sim"]`)
	k.set(service, "x-backup.schedule", `"@daily"`)
	k.set(service, "x-backup.keep", keep)
	k.set(service, "x-backup.before_deploy", "true")
	return project.with(k)
}

// unmountedWithoutLeader returns a scenario in which a service loses its disk while its host is
// alone. n is as in the step "unmount".
func unmountedWithoutLeader(project composeKeys, service string, n int) scenario {
	return inTurn(3, project,
		step{action: "kill-daemon", host: 1, lasts: time.Minute},
		step{action: "kill-daemon", host: 2, after: time.Second, lasts: time.Minute},
		step{action: "unmount", service: service, n: n, after: 15 * time.Second, lasts: 30 * time.Second})
}

// TestSimDataOperations takes each operation on data to its end, where it must have had its effect
// and violated no invariant.
func TestSimDataOperations(t *testing.T) {
	db := withBackup(dataProject(map[string]string{"db": "[data:" + postgresDirectory + "]"}), "db", "{last: 9}")
	files := db.with(composeKeys{"services.db.x-backup.engine": "files"})
	paired := db.with(composeKeys{"services.db.x-database.standby": "true"})
	byDefault := withBackup(migratedProject(), "db", "").with(composeKeys{"services.db.x-backup.before_deploy": "", "services.db.x-backup.schedule": ""})
	migration := composeKeys{"services.migrate.image": "migrate:2"}
	whileStopped := []step{{action: "stop", service: "db", lasts: time.Minute}, {action: "edit", after: 20 * time.Second, edit: migration}}
	on := func(action string) step { return step{action: action, service: "db"} }
	regret := step{action: "regret", service: "db", edit: composeKeys{"services.db.image": "postgres:16-2"}}
	daily, shorter := db.with(composeKeys{"services.db.x-backup.keep": "{daily: 7}"}), composeKeys{"services.db.x-backup.keep": "{last: 1}"}
	crashing := composeKeys{"services.db.image": "postgres:16-2-" + string(crashes)}
	backUps, hotfixed := step{action: "backup", service: "db", n: 2}, step{action: "regret", service: "db", edit: regret.edit, n: 1}
	unmounted := func(action string) step { return step{action: action, service: "db", lasts: 40 * time.Second} }
	migrated := paired.with(composeKeys{
		"services.migrate.image": "migrate:1", "services.migrate.restart": `"no"`, "services.migrate.environment.RUNS_FOR": "1m",
		"services.migrate.depends_on.db.condition": "service_healthy",
	})
	midMigration := step{action: "failover", service: "db", n: 1, after: 10 * time.Second, lasts: 25 * time.Second}
	for name, c := range map[string]struct {
		scenario
		// want is the event or the command kind that shows the effect.
		want string
	}{
		"restore of a dump":                {inTurn(1, db, on("backup"), on("restore")), eventReached(state.EventRestored)},
		"restore of missing files":         {inTurn(1, files, on("backup"), unmounted("unmount-restore")), eventReached(state.EventRestored)},
		"backup of missing files":          {inTurn(1, files, step{action: "unmount-backup", service: "db", n: 1, lasts: time.Minute}), "report_storage"},
		"missing disk without a leader":    {unmountedWithoutLeader(db, "db", 1), "record_storage"},
		"rollback with data":               {inTurn(1, db, regret), eventReached(state.EventRestored)},
		"rollback past a hotfix":           {inTurn(1, daily, on("backup"), hotfixed), eventReached(state.EventRestored)},
		"failed release with shorter keep": {inTurn(1, db, backUps, deployOf(shorter.with(crashing))), eventReached(state.EventRolledBack)},
		"prune after shorter keep":         {inTurn(1, db, backUps, deployOf(shorter), on("prune")), "prune_now"},
		"forget":                           {inTurn(1, db, unmounted("unmount-forget")), eventReached(state.EventStorageForgotten)},
		"acknowledge":                      {inTurn(1, db, on("start-over")), "acknowledge_drop"},
		"edit while stopped":               {inTurn(1, db, step{action: "stop", service: "db"}, step{action: "edit", edit: regret.edit}), "skip_release_backup"},
		"migration":                        {inTurn(1, byDefault, deployOf(migration)), eventReached(state.EventBackupDone)},
		"migration while stopped":          {inTurn(1, byDefault, whileStopped...), eventReached(state.EventBackupDone)},
		"move":                             {inTurn(3, db, on("move")), eventReached(state.EventDataMoved)},
		"recover":                          {inTurn(3, db, on("backup"), on("recover")), eventReached(state.EventDataRecovered)},
		"switch":                           {inTurn(3, paired, on("switch")), eventReached(state.EventPrimarySwitched)},
		"failover":                         {inTurn(3, paired, unmounted("failover")), eventReached(state.EventPrimarySwitched)},
		"failover during a migration":      {inTurn(3, migrated, deployOf(regret.edit), midMigration), eventReached(state.EventPrimarySwitched)},
	} {
		t.Run(name, func(t *testing.T) {
			inParallel(t)
			o := play(t, c.scenario, func(string) bool { return true })
			for _, v := range o.violations {
				t.Errorf("%s%s", v, v.history())
			}
			if !o.reached[c.want] {
				t.Errorf("the run has not reached %s", c.want)
			}
		})
	}
}
