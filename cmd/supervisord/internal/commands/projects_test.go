package commands

import (
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/supervisord/supervisord/internal/state"
)

// cmdProject changes a side project of the fake daemon: project ACTION NAME
func cmdProject(ts *testscript.TestScript, _ bool, args []string) {
	d := ts.Value(daemonKey{}).(*fakeDaemon)
	b, name := d.backend, args[1]
	switch args[0] {
	case "add":
		b.AddProject(name, state.ProjectOptions{Idle: new(time.Minute)})
	case "declares":
		c, _ := b.Current()
		spec := c.Spec
		spec.Hash, spec.Previews = "declares", &state.Previews{Names: name, Domain: "preview.test", Expire: time.Hour}
		b.Must(state.SetSpec{Spec: spec, Base: c.Spec.Revision})
	case "sleeps":
		b.Advance(2 * time.Minute)
		b.Must(state.SleepService{Service: name + ".web", Project: true, Why: "1m without requests"})
	case "loses-host":
		b.Must(state.RegisterHost{Name: name, Server: "s2", Address: "10.0.0.2", Version: "1.0.0", Format: state.Format})
		b.Must(state.LoseHost{Name: name, Why: "no heartbeat"})
	case "alpha-confirms":
		d.serving.Go(func() {
			for d.ctx.Err() == nil {
				c, changed := b.Current()
				if p, _ := c.Projects.Get(name); p.Removing() {
					b.Must(state.ConfirmRemoval{Project: name, Host: "alpha", Index: p.Removal.Index})
					return
				}
				select {
				case <-changed:
				case <-d.ctx.Done():
				}
			}
		})
	default:
		ts.Fatalf("unknown: project %s", args[0])
	}
}
