package commands

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/supervisord/supervisord/cmd/supervisord/internal/cli"
	"github.com/supervisord/supervisord/internal/base/wait"
	"github.com/supervisord/supervisord/internal/server/apitest"
	"github.com/supervisord/supervisord/internal/state"
)

// Following events reconnects after a daemon restart, without missing or
// repeating an event.
func TestEventsAreFollowedAcrossARestart(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	d := &fakeDaemon{backend: apitest.New(), ctx: ctx, socket: filepath.Join(t.TempDir(), "s.sock")}
	if err := d.start(nil); err != nil {
		t.Fatal(err)
	}
	note := func(text string) {
		d.backend.Must(state.Note{Event: state.Event{Kind: state.EventOrphanRemoved, Message: text}})
	}
	note("before")
	reader, writer := io.Pipe()
	done := make(chan int, 1)
	var complaints strings.Builder
	go func() {
		done <- Program{
			Args: []string{"events", "-f", "--socket", d.socket}, Stdin: strings.NewReader(""), Stdout: writer, Stderr: &complaints,
		}.Run(ctx)
		writer.Close()
	}()
	seen := &lines{t: t, from: reader}
	seen.until("before")
	// Events after the first page arrive over the stream, which proves that it
	// is open.
	note("live")
	seen.until("live")
	if err := d.end(); err != nil {
		t.Fatal(err)
	}
	note("meanwhile")
	if err := d.start(nil); err != nil {
		t.Fatal(err)
	}
	seen.until("meanwhile")
	note("after")
	seen.until("after")
	cancel()
	if code := wait.Receive(t, "the command exits", done); code != cli.ExitOK {
		t.Errorf("exit code %d", code)
	}
	if err := d.end(); err != nil {
		t.Error(err)
	}
	if n := strings.Count(seen.text.String(), "orphan_removed"); n != 4 {
		t.Errorf("%d events instead of 4:\n%s", n, &seen.text)
	}
	if !strings.Contains(complaints.String(), "; reconnecting\n") {
		t.Errorf("stderr: %s", &complaints)
	}
}

// lines reads a command's output.
type lines struct {
	t    *testing.T
	from io.Reader
	text strings.Builder
}

func (l *lines) until(want string) {
	l.t.Helper()
	part := make([]byte, 4096)
	wait.Until(l.t, "read "+strconv.Quote(want), func(context.Context) error {
		if strings.Contains(l.text.String(), want) {
			return nil
		}
		n, err := l.from.Read(part)
		if l.text.Write(part[:n]); err != nil {
			return wait.Stop(fmt.Errorf("%w; read\n%s", err, &l.text))
		}
		return fmt.Errorf("read\n%s", &l.text)
	}, wait.Every(0))
}
