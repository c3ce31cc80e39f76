package plan_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

func TestSleepReleasesPoolMachineAndWakeGetsOne(t *testing.T) {
	site := idleSite("v1")
	site.Container.Resources, site.Idle = state.Resources{CPULimit: 1, MemoryLimit: 4 << 30}, time.Minute
	parking, awake := site, site
	parking.Parking, awake.Idle = &state.Parking{For: time.Hour}, 0
	for name, test := range map[string]struct {
		project string
		site    state.Service
	}{"min 0": {"", site}, "parking": {"", parking}, "side project": {"staging", awake}} {
		t.Run(name, func(t *testing.T) {
			w := newPoolWorld(t, state.HostPool{Max: 1}, statefulService("db", 6))
			if w.run(10); test.project == "" {
				w.deploy(test.site)
			} else {
				w.deployIn(test.project, state.ProjectOptions{Idle: new(time.Minute)}, test.site)
			}
			web := state.Qualify(test.project, "web")
			for range 2 {
				w.run(60)
				w.expectServing(web, 1, 1)
				quiet := map[string]time.Time{web: w.now}
				w.edit = func(v *plan.View) { v.QuietSince = quiet }
				if w.run(600); !w.Asleep(web) || w.Machines.Len() > 0 {
					t.Fatalf("%s is asleep: %t, with %d machines: %+v", web, w.Asleep(web), w.Machines.Len(), w.last.Pool)
				}
				w.edit = nil
				w.must(state.WakeService{Service: web, Why: "a request"})
			}
		})
	}
}
