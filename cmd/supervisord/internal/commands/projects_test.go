package commands

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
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

// An older daemon ignores the project, so it must not get any change.
func TestProjectCommandsLeaveOlderDaemonAlone(t *testing.T) {
	older := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			t.Errorf("the daemon got %s %s", r.Method, r.URL)
		}
		http.Error(w, `{"error": "no such endpoint: /v1/projects"}`, http.StatusNotFound)
	}))
	defer older.Close()
	for _, line := range []string{"down --yes", "rollback", "stop web", "deploy --image web=web:2", "exec web true"} {
		var out strings.Builder
		args := append([]string{"--url", older.URL, "--project", "staging"}, strings.Fields(line)...)
		code := Program{Args: args, Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out}.Run(t.Context())
		if code != 4 || !strings.Contains(out.String(), "does not support side projects") {
			t.Errorf("%s: exit code %d: %s", line, code, &out)
		}
	}
}
