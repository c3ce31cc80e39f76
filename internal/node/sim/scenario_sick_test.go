package sim

import "time"

// sickScenarios returns the directed scenarios in which an instance fails its requests but not its health check.
func sickScenarios(on func(int, int, composeKeys, ...step) scenario, web func(...string) composeKeys) map[string]scenario {
	const soon = 5 * time.Second
	all := map[string]scenario{}
	for name, next := range map[string]step{
		"nothing":       {action: "wait", after: soon},
		"an election":   {action: "kill-leader", after: soon, lasts: soon},
		"a release":     {action: "deploy", after: soon, edit: web("image", "web:2")},
		"a lost host":   {action: "lose-host", after: soon, host: 2},
		"a full disk":   {action: "fill-disk", after: soon, n: 1, lasts: time.Minute},
		"a wrong clock": {action: "clocks", after: soon, n: -86400, lasts: time.Minute},
	} {
		sick := step{action: "fall-sick", service: "web", lasts: 4 * time.Minute}
		all["sick instance meets "+name] = on(3, 30, web(keyReplicas, "4"), sick, next)
	}
	return all
}

// fallSick makes one instance fail all requests. By the end of the step, it must have been avoided and replaced.
func (w *world) fallSick(st step) {
	for _, b := range w.running(st.service, 1) {
		var before float64
		begin := func() {
			b.sick = true
			before = b.served
			w.harmed = time.Now()
		}
		end := func() {
			// Without Lua, the instance keeps its share for about two seconds, and each host then tests it.
			if hurt := b.served - before; b.running || hurt > 4*float64(w.rate) {
				w.fail("sick-instance-is-avoided", "%s has failed %.0f requests; running: %t", b.instance, hurt, b.running)
			}
		}
		w.disturb(st.lasts, func() { w.locked(begin) }, func() { w.locked(end) })
	}
}
