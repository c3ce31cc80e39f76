package plan_test

import (
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/decide/plan"
	"github.com/supervisord/supervisord/internal/state"
)

// keepMachine rehearses with --keep, and returns the machine's name. If it joins, its Docker is down.
func (w *poolWorld) keepMachine() string {
	w.must(state.RequestMachine{Rehearsal: true, Keep: true})
	name := w.firstMachine().Name
	w.edit = func(v *plan.View) { v.NoEngine = map[string]string{name: "down"} }
	w.run(15)
	w.must(state.KeepMachine{Name: name})
	return name
}

func TestKeptMachineWithoutDockerDelaysNoRequest(t *testing.T) {
	w := newPoolWorld(t, state.HostPool{Max: 2, Billing: time.Hour}, poolService("web", 4, 1))
	w.Pool.Losses, w.Pool.LostAt = 1, w.now
	w.keepMachine()
	w.run(90)
	w.load["web"] = 3.6
	w.run(60)
	w.expect(plan.PoolNeeded, 2, "request cpu")
}

func TestMainProjectDoesNotWaitForAKeptMachine(t *testing.T) {
	w := newPoolWorld(t, state.HostPool{Max: 2, Billing: time.Hour}, poolService("web", 1, 4))
	w.deployIn("staging", state.ProjectOptions{}, poolService("web", 2, 2))
	w.boot = time.Hour
	w.keepMachine()
	later := []time.Time{w.now.Add(time.Hour), w.now.Add(time.Hour)}
	w.Pool.Paid, w.Pool.Spares = later, later
	w.deploy(poolService("web", 2, 4))
	w.run(30)
	w.expectServing("web", 2, 0)
}
