package sim

import (
	"context"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/ctxtime"
	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// rebuild models a recovery from another cluster's backup, which holds no write of this run.
func (r backupRunner) rebuild(ctx context.Context, c state.Cluster, t state.Task) error {
	if err := r.reserve(t, plan.RecoveredStorage(c, t.Service, r.name)); err != nil {
		return err
	}
	return ctxtime.Sleep(ctx, 20*time.Second)
}

// TestSimRebuild interrupts a rebuild, which must finish and violate no invariant.
func TestSimRebuild(t *testing.T) {
	project := withBackup(dataProject(map[string]string{"db": "[data:" + postgresDirectory + "]"}), "db", "{last: 9}")
	project.set("db", "x-database.standby", "true")
	addService(project, "web", "web:1")
	project.set("migrate", "image", "migrate:1")
	project.set("migrate", "depends_on.db.condition", "service_started")
	project.set("web", "depends_on.migrate.condition", "service_completed_successfully")
	const during = 5 * time.Second
	everyHost := func(action string) (steps []step) {
		for n := range 3 {
			steps = append(steps, step{action: action, host: n, after: time.Second, lasts: 3 * time.Second})
		}
		return steps
	}
	for name, steps := range map[string][]step{
		"undisturbed":    nil,
		"election":       {{action: "kill-leader", after: during, lasts: 8 * time.Second}},
		"killed daemons": everyHost("kill-daemon"),
		"power loss":     everyHost("reboot"),
		"second deploy":  {{action: "deploy", after: during, edit: composeKeys{"services.web.image": "web:2"}}},
	} {
		t.Run(name, func(t *testing.T) {
			inParallel(t)
			sc := inTurn(3, project, steps...)
			sc.rebuilt = true
			o := play(t, sc, func(string) bool { return true })
			for _, v := range o.violations {
				t.Errorf("%s%s", v, v.history())
			}
			if !o.reached["finish_rebuild"] || !o.reached[eventReached(state.EventDataRecovered)] {
				t.Error("the rebuild has not finished")
			}
		})
	}
}
