package commands

import (
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
)

func TestDeployPrintsOnlyItsReleaseWithoutEscapeSequences(t *testing.T) {
	d := &fakeDaemon{backend: apitest.Example(), ctx: t.Context(), socket: filepath.Join(t.TempDir(), "s.sock")}
	if err := d.start(nil); err != nil {
		t.Fatal(err)
	}
	reader, writer := io.Pipe()
	go func() {
		Program{Args: []string{"deploy", "--image", "backend=acme/backend:1.5", "--socket", d.socket}, Stdout: writer, Stderr: writer}.Run(t.Context())
		writer.Close()
	}()
	var printed strings.Builder
	all := io.TeeReader(reader, &printed)
	(&lines{t: t, from: all}).until("revision 2: ")
	for _, e := range []state.Event{
		{Kind: state.EventInstanceLog, Service: "worker", Instance: "worker-1", Detail: "unrelated crash"},
		{Kind: state.EventScaledOut, Service: "worker", Message: "unrelated scaling"},
		{Kind: state.EventTokenCreated, Message: "unrelated token"},
		{Kind: state.EventInstanceLog, Service: "backend", Instance: "backend-9", Detail: "\x1b[31mno such key\x1b[0m\x1b[2J"},
	} {
		d.backend.Must(state.Note{Event: e})
	}
	d.backend.Must(state.PauseRollout{Revision: 2, Why: "backend-9 \x1b[1mfailed"})
	if _, err := io.Copy(io.Discard, all); err != nil {
		t.Fatal(err)
	}
	text := printed.String()
	if strings.Contains(text, "unrelated") || strings.Contains(text, "\x1b") || !strings.Contains(text, "no such key") || !strings.Contains(text, "is paused: backend-9 failed") {
		t.Errorf("printed %q", text)
	}
	if err := d.end(); err != nil {
		t.Error(err)
	}
}
