package commands

import (
	"maps"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/supervisord/supervisord/internal/state"
)

// cmdPool acts as the host pool of the fake daemon.
func cmdPool(ts *testscript.TestScript, _ bool, args []string) {
	d := ts.Value(daemonKey{}).(*fakeDaemon)
	b := d.backend
	rehearsing := func(m state.Machine) bool { return m.Rehearsal && m.Phase == state.MachineRequested }
	switch args[0] {
	case "add":
		joined, requested := b.AddPool()
		ts.Setenv("JOINED", joined)
		ts.Setenv("REQUESTED", requested)
	case "add-service":
		c, _ := b.Current()
		c.Spec.Hash, c.Spec.Services = args[1], maps.Clone(c.Spec.Services)
		c.Spec.Services[args[1]] = state.Service{Name: args[1], Hash: "h1", Replicas: 1}
		b.Must(state.SetSpec{Host: "alpha", Spec: c.Spec, Base: c.Spec.Revision})
	case "copied":
		b.Must(state.ClaimPool{Host: "alpha", Fingerprint: "a"}, state.ClaimPool{Host: "alpha", Fingerprint: "b"})
	case "fails":
		d.onMachine(rehearsing, func(name string) { b.Must(state.DeleteMachine{Name: name, Reason: args[1], Failed: true}) })
	case "works", "cannot-delete":
		d.onMachine(rehearsing, func(name string) {
			b.JoinMachine(name)
			c, _ := b.Current()
			for _, check := range state.MachineChecks(c) {
				b.Advance(time.Second)
				b.Must(state.PassMachineCheck{Name: name, Check: check})
			}
			if m, _ := c.Machines.Get(name); m.Keep {
				b.Must(state.KeepMachine{Name: name})
				return
			}
			b.Must(state.DeleteMachine{Name: name, Reason: "it is drained"})
			if b.Advance(5 * time.Second); args[0] == "works" {
				b.Must(state.ForgetMachine{Name: name})
			} else {
				b.Must(state.RemoveHost{Name: name, Force: true})
			}
		})
	case "forgets-kept":
		c, _ := b.Current()
		for m := range c.Machines.Values() {
			if m.Kept() {
				b.Must(state.DeleteMachine{Name: m.Name}, state.ForgetMachine{Name: m.Name})
			}
		}
	case "deletes-drained":
		d.onMachine(func(m state.Machine) bool { return m.Manual }, func(name string) { b.Must(state.DeleteMachine{Name: name}) })
	default:
		ts.Fatalf("unknown: pool %s", args[0])
	}
}

// onMachine calls act in the background for the first machine that matches.
func (d *fakeDaemon) onMachine(matches func(state.Machine) bool, act func(name string)) {
	d.serving.Go(func() {
		for {
			c, changed := d.backend.Current()
			for m := range c.Machines.Values() {
				if matches(m) {
					act(m.Name)
					return
				}
			}
			select {
			case <-changed:
			case <-d.ctx.Done():
				return
			}
		}
	})
}
