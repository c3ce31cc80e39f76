package sim

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
	"github.com/supervisord/supervisord/internal/state/wording"
	"github.com/supervisord/supervisord/internal/testkit/testenv"
)

// disturbedRestore migrates a large database, starts an action that restores it, and takes more steps.
func disturbedRestore(action string, steps ...step) scenario {
	project := withBackup(migratedProject(), "db", "{last: 9}")
	first := []step{deployOf(composeKeys{"services.web.image": "web:2", "services.migrate.image": "migrate:2"})}
	if action == "restore" {
		first = append(first, step{action: "backup", service: "db"})
	}
	first = append(first, step{action: action, service: "db"})
	return withLargeData(inTurn(3, project, append(first, steps...)...))
}

func faultDuring(fault, phase string) step {
	return step{action: fault, service: "db", during: phase, after: 100 * time.Millisecond, lasts: time.Minute, n: 1}
}

// restoreFaultScenarios returns the directed scenarios of restores that are disturbed.
func restoreFaultScenarios() map[string]scenario {
	loading := string(state.TaskRestore)
	stopped := inTurn(1, withBackup(migratedProject(), "db", "{last: 9}"), deployOf(webImage("web:2")),
		step{action: "stop", service: "db", lasts: 12 * time.Minute},
		step{action: "rollback-with-data", after: time.Minute},
		step{action: "wait", after: 12 * time.Minute})
	return map[string]scenario{
		"partition during a restore":               disturbedRestore("restore", faultDuring("partition", loading)),
		"daemon killed during a rollback's load":   disturbedRestore("rollback-with-data", faultDuring("kill-daemon", loading)),
		"rollback with data of a stopped database": stopped,
	}
}

// TestSimRestoreFaults checks which faults a restore outlasts. The others must change nothing.
func TestSimRestoreFaults(t *testing.T) {
	testenv.CI(t)
	for fault, outlasted := range map[string]bool{"kill-daemon": true, "reboot": true, "partition": true, "fill-disk": false} {
		for _, action := range []string{"restore", "rollback-with-data"} {
			t.Run(action+"/"+fault, func(t *testing.T) {
				inParallel(t)
				o := play(t, disturbedRestore(action, faultDuring(fault, string(state.TaskRestore))), func(string) bool { return true })
				for _, v := range o.violations {
					t.Errorf("%s%s", v, v.history())
				}
				restored, rolledBack := o.reached[eventReached(state.EventRestored)], o.reached[eventReached(state.EventRolledBack)]
				if restored != outlasted || rolledBack != (outlasted && action != "restore") {
					for _, e := range o.events {
						t.Log(e.At.Format(time.TimeOnly), wording.Event(e))
					}
					t.Errorf("restored: %v, rolled back: %v", restored, rolledBack)
				}
			})
		}
	}
}
