package plan_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/state"
)

// An up starts the services only once its release is healthy.
func TestUpAfterDownBacksUpAndMigratesBeforeNewCodeStarts(t *testing.T) {
	for name, tc := range map[string]struct {
		db        state.Service
		migration string
		want      string
	}{
		"no backup":        {unguarded(), "v2", "[db migrate app]"},
		"default backup":   {database(nil), "v2", "[db backup migrate app]"},
		"before_deploy":    {database(func(b *state.Backup) { b.BeforeDeploy = true }), "v2", "[db backup migrate app]"},
		"an unchanged job": {database(nil), "v1", "[db backup migrate app]"},
	} {
		t.Run(name, func(t *testing.T) {
			services := func(job, code string) []state.Service {
				site := app(code)
				site.Name, site.Replicas = "app", 1
				return []state.Service{tc.db, needing(migration(job, 1), "db"), site}
			}
			w := migrated(t, services("v1", "v1")...)
			for name := range w.Spec.Services {
				w.must(state.StopService{Service: name, By: "ann", Down: true})
			}
			w.runWithFailingBackups(3)
			w.release(services(tc.migration, "v2")...)
			if w.runWithFailingBackups(3); w.Rollout.Active() {
				t.Fatalf("the release has not finished: %+v", w.Rollout)
			}

			for _, name := range w.Down() {
				w.must(state.StartService{Service: name, By: "ann"})
			}
			var order []string
			seen := map[string]bool{}
			for range 10 {
				w.round()
				for i := range w.Instances.Values() {
					if i.Active() && !seen[i.ID] {
						seen[i.ID], order = true, append(order, i.Service)
					}
				}
				if task, running := w.Tasks.Get("db"); running {
					order = append(order, string(task.Kind))
					w.finish("")
				}
				w.complete("migrate")
				w.ready()
				w.gone()
				w.now = w.now.Add(time.Second)
			}
			if fmt.Sprint(order) != tc.want {
				t.Errorf("got %v, want %s", order, tc.want)
			}
			w.wantServing("app", "v2")
		})
	}
}
