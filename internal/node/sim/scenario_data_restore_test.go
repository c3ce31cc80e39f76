package sim

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// TestSimDataRestores pins the scenarios in which a restore or a recovery once lost data or hung.
func TestSimDataRestores(t *testing.T) {
	on := func(action, service string) step { return step{action: action, service: service} }
	ofFiles := composeKeys{"services.files.x-backup.engine": "files"}
	around := func(files, db string) scenario {
		project := dataProject(map[string]string{"files": "[" + files + ":/data]", "db": "[" + db + ":" + postgresDirectory + "]"})
		project = withBackup(withBackup(project, "files", "{last: 5}"), "db", "{last: 5}").with(ofFiles)
		project = project.with(composeKeys{"services.files.deploy": "", "services.db.deploy": ""})
		return inTurn(3, project, on("backup", "files"), on("backup", "db"), on("recover", "db"))
	}
	db := withBackup(dataProject(map[string]string{"db": "[data:" + postgresDirectory + "]"}), "db", "{last: 9}")
	image := func(tag string) step { return deployOf(composeKeys{"services.db.image": "postgres:" + tag}) }
	anywhere := dataProject(map[string]string{"files": "[{type: bind, source: /mnt/nfs/files, target: /data, x-shared: any}]"})
	anywhere = withBackup(anywhere, "files", "{last: 5}").with(ofFiles).with(composeKeys{"services.files.deploy.replicas": "3"})
	for name, c := range map[string]struct {
		scenario
		event   state.EventKind
		reached bool
	}{
		"database inside a backup of files":   {around("/srv/files", "/srv/files/postgres"), state.EventDataRecovered, true},
		"volume of a database in two backups": {around("data", "data"), state.EventDataRecovered, true},
		// A rollback takes no backup, so the only one after revision 2 is from before revision 4.
		"only a later backup": {inTurn(1, db, image("16-2"), step{action: "rollback"},
			step{action: "unmount-forget", service: "db", lasts: time.Minute}, image("16-3"),
			step{action: "rollback-with-data", n: 2}), state.EventRestored, false},
		"instance on a lost host": {inTurn(3, anywhere, on("backup", "files"), step{action: "lose-host", host: 1},
			step{action: "restore", service: "files", after: time.Minute}), state.EventRestored, true},
	} {
		t.Run(name, func(t *testing.T) {
			inParallel(t)
			o := play(t, c.scenario, func(string) bool { return true })
			for _, v := range o.violations {
				t.Errorf("%s%s", v, v.history())
			}
			if got := o.reached[eventReached(c.event)]; got != c.reached {
				t.Errorf("the run has reached %s: %v, want %v", c.event, got, c.reached)
			}
		})
	}
}
