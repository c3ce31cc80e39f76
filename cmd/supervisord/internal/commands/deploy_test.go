package commands

import (
	"io"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
)

// A host reports a failed instance's last log lines when it removes the
// container, which may be after the rollback completes. The command waits for
// them.
func TestAFailedDeployPrintsTheLastLogLines(t *testing.T) {
	d := &fakeDaemon{backend: apitest.Example(), ctx: t.Context(), socket: filepath.Join(t.TempDir(), "s.sock")}
	if err := d.start(nil); err != nil {
		t.Fatal(err)
	}
	reader, writer := io.Pipe()
	done := make(chan int, 1)
	go func() {
		done <- Program{
			Args:  []string{"deploy", "--image", "backend=acme/backend:1.5", "--socket", d.socket},
			Stdin: strings.NewReader(""), Stdout: io.Discard, Stderr: writer,
		}.Run(t.Context())
		writer.Close()
	}()
	seen := &lines{t: t, from: reader}
	seen.until("revision 2: ")

	c, _ := d.backend.Current()
	const slot = 9
	d.backend.Must(state.Place{Service: "backend", Slot: slot, Host: "alpha", Revision: c.Spec.Services["backend"].Hash, Why: "a new definition"})
	c, _ = d.backend.Current()
	id := state.InstanceID("backend", slot, c.Index)
	d.backend.Must(state.Fail{ID: id, Reason: "exited with code 1"})
	d.backend.Must(state.RollBack{Revision: 2, To: 1, Failed: true, Why: "backend-9 failed"})
	d.backend.Must(state.FinishRollout{Revision: 3})
	seen.until("revision 3, which restores revision 1, is healthy")
	select {
	case code := <-done:
		t.Fatalf("it ended with %d before the last log lines came", code)
	case <-time.After(10 * time.Millisecond):
	}
	d.backend.Must(state.Note{Event: state.Event{Kind: state.EventInstanceLog, Service: "backend", Message: "last log lines of backend-9: no such key"}})
	d.backend.Must(state.Gone{ID: id})
	seen.until("last log lines of backend-9: no such key")
	seen.until("revision 2 failed and was rolled back: backend-9 failed")
	seen.until("\n")
	go io.Copy(io.Discard, reader)
	if code := wait.Receive(t, "the command exits", done); code != 1 {
		t.Errorf("exit code %d, want 1", code)
	}
	if err := d.end(); err != nil {
		t.Error(err)
	}
}

// Redeploying the active revision still reports whether it is serving.
func TestTheSameDeployAgainFollowsTheRelease(t *testing.T) {
	d := &fakeDaemon{backend: apitest.Example(), ctx: t.Context(), socket: filepath.Join(t.TempDir(), "s.sock")}
	if err := d.start(nil); err != nil {
		t.Fatal(err)
	}
	deploy := func(flags ...string) (string, int) {
		var said strings.Builder
		code := Program{
			Args:  append([]string{"deploy", "--image", "backend=acme/backend:1.5", "--socket", d.socket}, flags...),
			Stdin: strings.NewReader(""), Stdout: &said, Stderr: &said,
		}.Run(t.Context())
		return said.String(), code
	}
	deploy("--detach")
	d.backend.Must(state.PauseRollout{Revision: 2, Why: "backend-1 failed"})
	if said, code := deploy(); code != 1 || !strings.Contains(said, "revision 2 is paused: backend-1 failed") {
		t.Errorf("where it is paused, it ends with %d and says %s", code, said)
	}
	d.backend.Must(state.FinishRollout{Revision: 2})
	if said, code := deploy(); code != 0 || !strings.Contains(said, "nothing to deploy: revision 2 is up to date") {
		t.Errorf("where it is healthy, it ends with %d and says %s", code, said)
	}
	if err := d.end(); err != nil {
		t.Error(err)
	}
}
