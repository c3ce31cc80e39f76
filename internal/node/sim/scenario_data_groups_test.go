package sim

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// TestSimDataGroups checks that services that share storage see the same data through placements,
// moves, recoveries and missing disks.
func TestSimDataGroups(t *testing.T) {
	files := func(mounts string) composeKeys { return dataProject(map[string]string{"files": mounts}) }
	thumbs := func(mounts string) composeKeys { return dataProject(map[string]string{"thumbs": mounts}) }
	on := func(action string) step { return step{action: action, service: "files"} }
	writers, reader := files("[data:/data]").with(thumbs("[data:/in]")), files("[data:/data]").with(thumbs(`["data:/in:ro"]`))
	nested := files("[/srv/files:/data]").with(thumbs("[/srv/files/thumbs:/in]"))
	backedUp := func(project composeKeys) composeKeys {
		return withBackup(project, "files", "{last: 5}").with(composeKeys{"services.files.x-backup.engine": "files"})
	}
	dumped := withBackup(files("[data:/data, /srv/uploads:/uploads]"), "files", "{last: 5}")
	for key, value := range commandBackup() {
		dumped.set("files", key, value)
	}
	job := composeKeys{
		"services.report.image": "report:1", "services.report.x-schedule.cron": `"@daily"`,
		"services.report.volumes": "[data:/in]", "services.report.environment.RUNS_FOR": "1m",
	}
	moved, recovered := eventReached(state.EventDataMoved), eventReached(state.EventDataRecovered)
	for name, c := range map[string]struct {
		scenario
		// want is the event or the command kind that shows that the scenario has had its effect.
		want string
	}{
		"writers move together":  {inTurn(3, writers, on("move")), moved},
		"a new reader follows":   {inTurn(3, files("[data:/data]"), deployOf(thumbs(`["data:/in:ro"]`)), on("move")), moved},
		"a new subdirectory":     {inTurn(3, files("[/srv/files:/data]"), deployOf(thumbs("[/srv/files/thumbs:/in]")), on("move")), moved},
		"recovery of writers":    {inTurn(3, backedUp(writers), on("backup"), on("recover")), recovered},
		"recovery with a reader": {inTurn(3, backedUp(reader), on("backup"), on("recover")), recovered},
		"missing subdirectory":   {inTurn(3, nested, step{action: "unmount", service: "thumbs", lasts: time.Minute}), "report_storage"},
		"move of missing storage": {
			inTurn(3, files("[data:/data]"), step{action: "unmount-move", service: "files", lasts: time.Minute}), "report_storage",
		},
		"move during a job": {
			inTurn(3, files("[data:/data]").with(job),
				step{action: "run-job", service: "report"}, step{action: "move", service: "files", after: 5 * time.Second}),
			moved,
		},
		"source lost during a move": {
			inTurn(3, files("[data:/data]").with(composeKeys{"services.files.environment.STOPS_IN": "50s"}),
				on("move"), step{action: "failover", service: "files", after: 30 * time.Second, lasts: time.Minute}),
			eventReached(state.EventDataStays),
		},
		"empty mount point in a subdirectory": {
			inTurn(1, dataProject(map[string]string{"files": "[/srv/files:/data]", "db": "[/srv/files/db:" + postgresDirectory + "]"}),
				step{action: "unmount", service: "db", n: 1, lasts: time.Minute}), "report_storage",
		},
		"missing directory without a leader": {unmountedWithoutLeader(files("[/srv/files:/data]"), "files", 0), "record_storage"},
		"volume outside a dump":              {inTurn(1, dumped, on("backup")), eventReached(state.EventBackupDone)},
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
